"""Whether z3 can answer for certain.

It can if "for every A there is a B" never leads in a circle back to A: then only finitely many things matter (the
formulas are *effectively propositional*). If it does, z3 may give up. The cure is to give the fact a relation of its
own, which the rules keep: see `refuted` in pbft.py.
"""

import itertools

import z3

from logic import And, parameters, symbolic_state, sort, truth


def circular_kinds(module):
    """The kinds that are on a circle."""
    protocol, state = module.protocol, symbolic_state(module.protocol)
    leads = {(kind, gives) for kinds, gives in protocol.constants.values() if gives for kind in kinds}
    for formula in [*module.axioms(), *module.initial(state), *module.invariants(state).values()]:
        collect(truth(formula), True, leads)
    for formula in module.safety(state).values():
        collect(truth(formula), False, leads)
    for rule in module.rules:
        values = [z3.Const(name, sort(protocol.kind_of[name[0]])) for name in parameters(rule)[1:]]
        conditions, changes = rule(state, *values)
        collect(truth(And(*conditions.values())), True, leads)
        for formula in module.invariants(state.after(changes)).values():
            collect(truth(formula), False, leads)
    while more := {(a, d) for a, b in leads for c, d in leads if b == c} - leads:
        leads |= more
    return sorted({a for a, b in leads if a == b})


def collect(formula, holds, leads, outside=()):
    """Adds which kind leads to which. `holds`: whether the formula is assumed, or its opposite; `outside`: for each
    variable that is bound around it, the kinds that its value may depend on."""
    if z3.is_quantifier(formula):
        kinds = [formula.var_sort(at).name() for at in reversed(range(formula.num_vars()))]
        depends = frozenset().union(*(outside[at] for at in free_variables(formula)))
        is_given = formula.is_forall() == holds
        if not is_given:
            leads.update(itertools.product(depends, kinds))
        bound = tuple(frozenset([kind]) if is_given else depends for kind in kinds)
        return collect(formula.body(), holds, leads, (*bound, *outside))
    kind = formula.decl().kind() if z3.is_app(formula) else None
    for at, part in enumerate(formula.children()):
        is_turned = kind == z3.Z3_OP_NOT or (kind == z3.Z3_OP_IMPLIES and at == 0)
        for way in {holds != is_turned} if kind not in (z3.Z3_OP_EQ, z3.Z3_OP_ITE) else {True, False}:
            collect(part, way, leads, outside)


def free_variables(formula, depth=0):
    """The variables that are bound outside, counted from the innermost."""
    if z3.is_var(formula):
        return {z3.get_var_index(formula) - depth} if z3.get_var_index(formula) >= depth else set()
    if z3.is_quantifier(formula):
        return free_variables(formula.body(), depth + formula.num_vars())
    return set().union(*(free_variables(part, depth) for part in formula.children()))
