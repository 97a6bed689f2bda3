"""Asks z3 whether each rule of a protocol keeps each invariant.

An *inductive invariant* holds in the first state, and each step keeps it: then it holds in every state of every run.
Each question is about a single step from any state in which all invariants hold. z3 looks for such a step that breaks
one; that there is none is the proof.
"""

import time
import types
from pathlib import Path

import z3

from counterexample import at_most, smallest, told
from fragment import circular_kinds
from logic import And, Not, parameters, symbolic_state, sort, truth

HERE = Path(__file__).resolve().parent
# What z3 may spend on a question, in its own count of work: so answers do not depend on the machine. Luck matters more
# than patience: it is asked briefly, and again in another order.
EFFORT, TRIES = 300_000, 10
# A counterexample is found soonest where there are few things of each kind, and few are enough. So many, one size after
# the other: the same again is another order.
FEW = 3, 4, 4, 4


def load(name, replace=None):
    """The module of a protocol, or one with other lines in the place of these."""
    source = (HERE / f"{name}.py").read_text()
    if replace:
        old, new = replace
        if source.count(old) != 1:
            raise ValueError(f"the lines to replace are in {name}.py {source.count(old)} times, not once")
        source = source.replace(old, new)
    module = types.ModuleType(name)
    exec(compile(source, HERE / f"{name}.py", "exec"), module.__dict__)
    return module


class Answer:
    """What came out of the questions about one property."""

    def __init__(self, name, seconds, failure=None):
        self.name, self.seconds, self.failure = name, seconds, failure


class Failure:
    """A property that is not proved. Without a counterexample, z3 gave up."""

    def __init__(self, what, counterexample=""):
        self.what, self.counterexample = what, counterexample


class Induction:
    """The questions about one protocol, in parts that can be asked in any order: the start, and each rule."""

    def __init__(self, module):
        self.module, self.protocol = module, module.protocol
        # Then E-matching may instantiate quantifiers without end, so some attempts go without it.
        self.is_circular = getattr(module, "is_circular", False)
        self.effort = 6 * EFFORT if self.is_circular else EFFORT
        self.state = symbolic_state(self.protocol)
        self.invariants, self.safety = module.invariants(self.state), module.safety(self.state)

    def start(self):
        """The first state has the invariants, and the safety properties follow from them."""
        initial = self.module.initial(self.state)
        for name, goal in self.invariants.items():
            yield self.ask(name, f'the first state lacks "{name}"', goal, [initial])
        for name, goal in self.safety.items():
            yield self.ask(name, f'"{name}" does not follow from the invariants', goal, [[*self.invariants.values()]])

    def rule(self, rule):
        """A step by this rule keeps the invariants."""
        step, allowed, after = self.step(rule)
        # A lemma follows from the invariants and the conditions of the rule. It is proved first, then assumed.
        lemmas = getattr(self.module, "lemmas", {}).get(rule, lambda *_: {})
        for name, goal in lemmas(self.state, *step[1]).items():
            given = [[*self.invariants.values(), allowed]]
            yield self.ask(name, f'"{name}" does not follow in "{rule.__name__}"', goal, given, step)
            allowed = And(allowed, goal)
        everything = [*self.invariants.values(), *self.safety.values(), allowed]
        yield self.possible(rule.__name__, everything)
        broken = []
        for name, goal in self.module.invariants(after).items():
            # First from little, which is quick; what counts is the answer from everything.
            given = [[self.invariants[name], allowed], [*self.invariants.values(), allowed], everything]
            answer = self.ask(name, f'"{rule.__name__}" breaks "{name}"', goal, given, step)
            broken += [answer] if answer.failure else []
            yield answer
        if broken:
            # Is it only the argument that fails, or a safety property at once? That is the better story.
            for name, goal in self.module.safety(after).items():
                yield self.ask(name, f'"{rule.__name__}" breaks "{name}"', goal, [everything], step)

    def step(self, rule):
        """Any step by this rule: with which parameters, when it is allowed, and the state behind it."""
        names = parameters(rule)[1:]
        values = [z3.Const(f"the {name}", sort(kind)) for name, kind in zip(names, self.protocol.variables(rule))]
        conditions, changes = rule(self.state, *values)
        step = f"{rule.__name__}({', '.join(names)})", values
        return step, truth(And(*conditions.values())), self.state.after(changes)

    def broken_by(self, rule, only=None):
        """An invariant that a step by this rule breaks, if one is found among few things; empty if not."""
        _, allowed, after = self.step(rule)
        goals = {name: negated(truth(goal))[0] for name, goal in self.module.invariants(after).items()
                 if only in (None, name)}
        for attempt in range(len(FEW)):
            for name, wrong in goals.items():
                if self.among_few(attempt, [*self.invariants.values(), allowed, wrong]).check() == z3.sat:
                    return name
        return ""

    def among_few(self, attempt, formulas):
        solver = z3.SimpleSolver()
        solver.set("rlimit", EFFORT * TRIES)
        solver.set("random_seed", attempt)
        if self.is_circular:
            solver.set("ematching", False)
        solver.add(*self.module.axioms(), *formulas)
        solver.add(*(at_most(FEW[attempt], kind) for kind in dict.fromkeys(self.protocol.kind_of.values())))
        return solver

    def possible(self, name, everything):
        """A rule that can never happen keeps everything, and says nothing."""
        begin, solver = time.process_time(), z3.Solver()
        solver.set("rlimit", EFFORT)
        solver.add(*self.module.axioms(), *everything)
        never = solver.check() == z3.unsat
        what = f'"{name}" can never happen: its conditions contradict the invariants'
        return Answer("each rule can happen", time.process_time() - begin, Failure(what) if never else None)

    def ask(self, name, what, goal, given, step=None):
        """`given`: lists of what may be assumed, from little to all. A counterexample counts if all was assumed."""
        begin = time.process_time()
        wrong, witnesses = negated(truth(goal))
        everything, given = given[-1], list(given)

        def failed(solver):
            counterexample = told(self.protocol, smallest(self.protocol, solver), step, witnesses)
            return Answer(name, time.process_time() - begin, Failure(what, counterexample))

        for attempt in range(TRIES):
            for assumptions in list(given):
                solver = z3.SimpleSolver() if attempt % 2 else z3.Solver()
                solver.set("rlimit", self.effort * (attempt + 1))
                solver.set("random_seed", attempt)
                if self.is_circular and attempt % 4 == 1:
                    solver.set("ematching", False)
                solver.add(*self.module.axioms(), *assumptions, wrong)
                answer = solver.check()
                if answer == z3.unsat:
                    return Answer(name, time.process_time() - begin)
                if answer == z3.sat and assumptions is everything:
                    return failed(solver)
                if answer == z3.sat:
                    given.remove(assumptions)
            if attempt < len(FEW):
                solver = self.among_few(attempt, [*everything, wrong])
                if solver.check() == z3.sat:
                    return failed(solver)
        circles = circular_kinds(self.module)
        why = f'; "for every ... there is ..." is circular over {", ".join(circles)}' if circles else ""
        return Answer(name, time.process_time() - begin, Failure(f"{what}: z3 gives up{why}"))


def negated(goal):
    """What z3 is to satisfy, and the things for which the goal is false there."""
    if not (z3.is_quantifier(goal) and goal.is_forall()):
        return z3.Not(goal), []
    witnesses = [z3.Const(f"a {goal.var_name(at)}", goal.var_sort(at)) for at in range(goal.num_vars())]
    return z3.Not(z3.substitute_vars(goal.body(), *reversed(witnesses))), witnesses
