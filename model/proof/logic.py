"""First-order formulas with two meanings.

A protocol file states its rules once, with the words of this module: And, Or, Not, Implies, ForAll, Exists, == and
relations. To prove, they build formulas for z3, about any number of servers, terms and entries. To check a run, they
are evaluated on its states, which are finite. So what is proved and what runs are checked against is the same text.
"""

import inspect
import itertools

try:
    import z3
except ImportError:  # checking runs needs no z3
    z3 = None


def And(*formulas):
    if all(type(formula) is bool for formula in formulas):
        return all(formulas)
    return z3.And(*formulas)


def Or(*formulas):
    if all(type(formula) is bool for formula in formulas):
        return any(formulas)
    return z3.Or(*formulas)


def Not(formula):
    return not formula if type(formula) is bool else z3.Not(formula)


def Implies(condition, consequence):
    return Or(Not(condition), consequence)


class Universe:
    """What formulas range over: for z3 nothing is known of it but the axioms, for runs it is a list for each kind."""

    def __init__(self):
        self.members = None  # by kind, while a run is checked
        self.constants = None  # by name, likewise


class Protocol:
    """What a protocol file declares before its rules: kinds of things, names of variables, and relations.

    The first letter of a variable says what it ranges over: with `server="n m"`, `ForAll(lambda n, m: ...)` is about
    all pairs of servers.
    """

    def __init__(self, **variables):
        self.kind_of = {letter: kind for kind, letters in variables.items() for letter in letters.split()}
        self.universe = Universe()
        self.constants = {}
        self.state = {}

    def variables(self, function):
        """The kind of each parameter."""
        return [self.kind_of[name[0]] for name in parameters(function) if name != "s"]

    def constant(self, name, *kinds, gives=None):
        """A relation that no step changes; or a function, if it gives something."""
        self.constants[name] = kinds, gives
        universe = self.universe

        def holds(*arguments):
            if universe.members is not None:
                return universe.constants[name](*arguments)
            return symbol(name, kinds, gives)(*arguments)

        return holds

    def relation(self, name, *kinds):
        """A relation that steps change: a part of the state."""
        self.state[name] = kinds

    def ForAll(self, formula):
        return self.quantified(formula, all, "ForAll")

    def Exists(self, formula):
        return self.quantified(formula, any, "Exists")

    def quantified(self, formula, finite, infinite):
        kinds = self.variables(formula)
        if self.universe.members is not None:
            return finite(formula(*values) for values in itertools.product(*map(self.universe.members.get, kinds)))
        variables = [z3.Const(name, sort(kind)) for name, kind in zip(parameters(formula), kinds)]
        return getattr(z3, infinite)(variables, truth(formula(*variables)))


def parameters(function):
    return function.__code__.co_varnames[:function.__code__.co_argcount]


def sort(kind):
    return z3.DeclareSort(kind)


def symbol(name, kinds, gives=None):
    return z3.Function(name, *map(sort, kinds), sort(gives) if gives else z3.BoolSort())


def truth(formula):
    """A formula for z3, also where Python knew the answer."""
    return z3.BoolVal(formula) if type(formula) is bool else formula


def anything(_):
    return True


class State:
    """A state of a protocol: a relation for each name."""

    def __init__(self, relations):
        self.__dict__.update(relations)

    def after(self, changes):
        """The next state: what a rule does not mention stays as it is."""
        return State({**self.__dict__, **changes})


class Symbolic:
    """A relation of which nothing is known but what formulas say.

    `add` and `remove` take a place for each argument: a value, or a condition for what stands there.
    """

    def __init__(self, holds):
        self.holds = holds

    def __call__(self, *arguments):
        return self.holds(*arguments)

    def add(self, *places):
        return Symbolic(lambda *arguments: Or(self.holds(*arguments), fits(places, arguments)))

    def remove(self, *places):
        return Symbolic(lambda *arguments: And(self.holds(*arguments), Not(fits(places, arguments))))


def fits(places, arguments):
    return And(*(place(argument) if inspect.isfunction(place) else argument == place
                 for place, argument in zip(places, arguments, strict=True)))


class Finite(frozenset):
    """A relation of a run: the set of what it holds for."""

    def __new__(cls, tuples=(), columns=()):
        relation = super().__new__(cls, tuples)
        relation.columns = columns
        return relation

    def __call__(self, *arguments):
        return arguments in self

    def add(self, *places):
        choices = [filter(place, column) if inspect.isfunction(place) else (place,)
                   for place, column in zip(places, self.columns, strict=True)]
        return Finite(self.union(itertools.product(*choices)), self.columns)

    def remove(self, *places):
        return Finite((arguments for arguments in self if not fits(places, arguments)), self.columns)


def symbolic_state(protocol):
    return State({name: Symbolic(symbol(name, kinds)) for name, kinds in protocol.state.items()})


def finite_state(protocol, members, constants):
    """The state in which no relation holds, of a run with these things: formulas are about them from now on."""
    protocol.universe.members, protocol.universe.constants = members, constants
    return State({name: Finite((), [members[kind] for kind in kinds]) for name, kinds in protocol.state.items()})
