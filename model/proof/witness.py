"""Shows that a proof is about something: its axioms have a model, in which one run takes every rule.

That z3 finds no contradiction is less, since it may have given up. Here the formulas are evaluated, without z3.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from logic import finite_state

# Terms of z3 in a proof, and Python's values in a run.
Thing = Any
Formula = Any
State = Any
Facts = dict[str, Formula]
Step = tuple[Facts, dict[str, Any]]


@dataclass
class Example:
    """A finite world, and a run in it."""

    things: dict[str, Sequence[Thing]]  # by kind
    constants: dict[str, Callable[..., Thing]]
    first: dict[str, tuple[Thing, ...]]  # for what each relation holds at first
    steps: list[tuple[Any, ...]]  # a rule and its arguments


def faults(module: Any) -> Iterator[str]:
    """What is wrong with the example of a protocol. Afterwards the module is of no use to z3."""
    example = module.example()
    state = finite_state(module.protocol, example.things, example.constants)
    state = state.after({name: getattr(state, name).add(*places) for name, places in example.first.items()})
    yield from (f"axiom {at} is false" for at, holds in enumerate(module.axioms(), 1) if not holds)
    if not all(module.initial(state)):
        yield "its first state is not initial"
    for at, (rule, *arguments) in enumerate(example.steps, 1):
        conditions, changes = rule(state, *arguments)
        yield from (f'"{name}" is false in step {at}' for name, holds in conditions.items() if not holds)
        state = state.after(changes)
    taken = {step[0] for step in example.steps}
    yield from (f'it never takes "{rule.__name__}"' for rule in module.rules if rule not in taken)


def answers(name: str) -> Iterator[Any]:
    """The answer about the example of this protocol, if it has one."""
    from induction import Answer, Failure, load

    begin, module = time.process_time(), load(name)
    if hasattr(module, "example"):
        wrong = "; ".join(faults(module))
        failure = Failure(f"the example is wrong: {wrong}") if wrong else None
        yield Answer("the axioms have a model, and a run in it takes every rule", time.process_time() - begin, failure)
