"""A state that z3 found, for people: as small as possible, and with names."""

import itertools

import z3

from logic import sort, symbol

SIZE_MAX, EFFORT = 6, 2_000_000


def at_most(size, kind):
    """There are no more things of this kind."""
    thing, *things = (z3.Const(f"{kind} {number}", sort(kind)) for number in range(size + 1))
    return z3.ForAll([thing], z3.Or(*(thing == one for one in things)))


def smallest(protocol, solver):
    """A model of what the solver has just found satisfiable, with as few things of each kind, and as many empty
    relations, as z3 finds soon."""
    model = solver.model()
    solver.set("rlimit", EFFORT)

    def also(formula):
        """Adds this, if there is a model of it."""
        nonlocal model
        solver.push()
        solver.add(formula)
        if solver.check() == z3.sat:
            model = solver.model()
            return True
        solver.pop()
        return False

    for kind in dict.fromkeys(protocol.kind_of.values()):
        any(also(at_most(size, kind)) for size in range(1, SIZE_MAX + 1))
    for name, kinds in protocol.state.items():
        things = [z3.Const(f"thing {at}", sort(kind)) for at, kind in enumerate(kinds)]
        also(z3.ForAll(things, z3.Not(symbol(name, kinds)(*things))))
    return model


def told(protocol, model, step, witnesses):
    """The state, the step, and for which things the property is false behind it."""
    return "\n".join(Told(protocol, model).lines(step, witnesses))


class Told:
    def __init__(self, protocol, model):
        self.protocol, self.model = protocol, model
        self.things = {kind: list(model.get_universe(sort(kind)) or []) for kind in protocol.kind_of.values()}
        self.orders = {}  # by kind: the constant that orders it
        for name, (kinds, gives) in protocol.constants.items():
            if gives is None and len(kinds) == 2 and kinds[0] == kinds[1]:
                self.orders[kinds[0]] = name
                things = self.things[kinds[0]]
                self.things[kinds[0]] = sorted(
                    things, key=lambda thing: sum(self.holds(name, kinds, one, thing) for one in things))
        self.names = {str(thing): f"{kind} {'ABCDEFGH'[at] if kind == 'server' else at}"
                      for kind, things in self.things.items() for at, thing in enumerate(things)}

    def holds(self, name, kinds, *things):
        return z3.is_true(self.model.eval(symbol(name, kinds)(*things), True))

    def name(self, value):
        value = self.model.eval(value, True)
        return self.names.get(str(value), str(value))

    def lines(self, step, witnesses):
        if step:
            rule, parameters = step
            yield f"  step     {rule}: " + self.values(parameters)
        if witnesses:
            yield "  false    for " + self.values(witnesses)
        yield "  from a state in which all invariants hold:"
        for name, (kinds, gives) in self.protocol.constants.items():
            if gives and not kinds:
                yield from self.line(name, [self.name(symbol(name, kinds, gives)())])
            elif gives:
                value = lambda thing: self.name(symbol(name, kinds, gives)(thing))
                yield from self.line(name, (f"{self.name(thing)}: {value(thing)}" for thing in self.things[kinds[0]]))
            elif gives is None and not self.is_total(name, kinds):
                yield from self.relation(name, kinds)
        for name, kinds in self.protocol.state.items():
            yield from self.relation(name, kinds)

    def values(self, constants):
        return ", ".join(f"{str(constant).split()[-1]} = {self.name(constant)}" for constant in constants)

    def is_total(self, name, kinds):
        """Orders of all things of a kind need no line: things are numbered in that order."""
        things = self.things[kinds[0]]
        return self.orders.get(kinds[0]) == name and all(
            self.holds(name, kinds, a, b) or self.holds(name, kinds, b, a)
            for a, b in itertools.combinations(things, 2))

    def relation(self, name, kinds):
        tuples = itertools.product(*(self.things[kind] for kind in kinds))
        # That each thing is a prefix of itself need not be printed.
        least = 2 if name == self.orders.get(kinds[0]) else 1
        held = (things for things in tuples if self.holds(name, kinds, *things) and len({*map(str, things)}) >= least)
        return self.line(name, (", ".join(map(self.name, things)) for things in held))

    @staticmethod
    def line(name, values):
        text = "; ".join(values)
        if text:
            yield f"    {name:8} {text}"
