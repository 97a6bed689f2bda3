"""PBFT's checkpoints (I-B7), for any number of members, entries and checkpoints, some members of which lie.

The rule `commit` stands for all of pbft.py: it may commit whatever that file's theorem allows. An entry stands for the
log that ends with it, and a state for its digest. A weak quorum is f + 1 members. A member may sign wherever it is,
which covers ordered checkpoints and those of idle members.
"""

from logic import And, Implies, Not, Or, Protocol, anything
from witness import Example, Facts, Formula, State, Step, Thing

protocol = Protocol(server="n m", quorum="q", weak="w", entry="e f x y z", state="a b")
ForAll, Exists = protocol.ForAll, protocol.Exists

honest = protocol.constant("honest", "server")
member = protocol.constant("member", "server", "quorum")
among = protocol.constant("among", "server", "weak")
upto = protocol.constant("upto", "entry", "entry")
empty = protocol.constant("empty", gives="entry")
parent = protocol.constant("parent", "entry", "entry")  # parent(e, f): f is e and one entry more
makes = protocol.constant("makes", "state", "entry", "state")  # makes(a, f, b): executing f turns a into b
right = protocol.constant("right", "entry", gives="state")  # what executing the whole log gives

protocol.relation("committed", "entry")
protocol.relation("at", "server", "entry", "state")  # at(n, e, a): n has a, as the state behind e
protocol.relation("reached", "server", "entry", "state")  # it has or had that
protocol.relation("signed", "server", "entry", "state")
protocol.relation("stable", "entry", "state")


def axioms() -> list[Formula]:
    return [
        ForAll(lambda e: And(upto(e, e), upto(empty(), e))),
        ForAll(lambda x, y, z: Implies(And(upto(x, y), upto(y, z)), upto(x, z))),
        ForAll(lambda x, y, z: Implies(And(upto(x, z), upto(y, z)), one_log(x, y))),
        # Execution is deterministic.
        ForAll(lambda e, f, b: Implies(And(parent(e, f), makes(right(e), f, b)), b == right(f))),
        # At most f lie, and a quorum has at least 2f + 1 members.
        ForAll(lambda w: Exists(lambda n: And(among(n, w), honest(n)))),
        ForAll(lambda q: enough_honest(lambda n: member(n, q))),
    ]


def one_log(x: Thing, y: Thing) -> Formula:
    return Or(upto(x, y), upto(y, x))


def enough_honest(holds: Formula) -> Formula:
    """This holds for f + 1 members that do not lie."""
    return Exists(lambda w: ForAll(lambda n: Implies(among(n, w), And(honest(n), holds(n)))))


def initial(s: State) -> list[Formula]:
    return [
        ForAll(lambda e: s.committed(e) == (e == empty())),
        ForAll(lambda n, e, a: s.at(n, e, a) == And(e == empty(), a == right(e))),
        ForAll(lambda n, e, a: s.reached(n, e, a) == s.at(n, e, a)),
        ForAll(lambda n, e, a: Not(Or(s.signed(n, e, a), s.stable(e, a)))),
    ]


def moves(s: State, n: Thing, e: Thing, a: Thing) -> Facts:
    return {"at": s.at.remove(n, anything, anything).add(n, e, a), "reached": s.reached.add(n, e, a)}


def commit(s: State, e: Thing) -> Step:
    return {
        "the theorem of pbft.py": ForAll(lambda x: Implies(s.committed(x), one_log(x, e))),
    }, {"committed": s.committed.add(lambda x: upto(x, e))}


def execute(s: State, n: Thing, e: Thing, a: Thing, f: Thing, b: Thing) -> Step:
    return {
        "n is just before f": And(s.at(n, e, a), parent(e, f)),
        "f is committed": s.committed(f),
        "f turns a into b": makes(a, f, b),
    }, moves(s, n, f, b)


def sign(s: State, n: Thing, e: Thing, a: Thing) -> Step:
    """A digest takes time, so n may have gone on."""
    return {"n had a behind e": s.reached(n, e, a)}, {"signed": s.signed.add(n, e, a)}


def lie(s: State, n: Thing, e: Thing, a: Thing) -> Step:
    return {"n lies": Not(honest(n))}, {"signed": s.signed.add(n, e, a)}


def stabilize(s: State, e: Thing, a: Thing, q: Thing) -> Step:
    return {
        "all of q signed": ForAll(lambda m: Implies(member(m, q), s.signed(m, e, a))),
    }, {"stable": s.stable.add(e, a)}


def install(s: State, n: Thing, e: Thing, a: Thing, w: Thing) -> Step:
    return {
        "all of w signed": ForAll(lambda m: Implies(among(m, w), s.signed(m, e, a))),
    }, moves(s, n, e, a)


def restart(s: State, n: Thing, e: Thing, a: Thing) -> Step:
    """The disk has some earlier state, with its position."""
    return {"n was there": s.reached(n, e, a)}, moves(s, n, e, a)


rules = [commit, execute, sign, lie, stabilize, install, restart]


def is_right(s: State, e: Thing, a: Thing) -> Formula:
    return And(s.committed(e), a == right(e))


def safety(s: State) -> Facts:
    return {
        "I-B7 stable states are right": ForAll(lambda e, a: Implies(s.stable(e, a), is_right(s, e, a))),
        "I-B7 executed and installed states are right": ForAll(
            lambda n, e, a: Implies(s.at(n, e, a), is_right(s, e, a))
        ),
        "I-B7 f + 1 honest members have reached a stable state": ForAll(
            lambda e, a: Implies(s.stable(e, a), enough_honest(lambda n: s.reached(n, e, a)))
        ),
        "all states are of one log": ForAll(
            lambda n, m, e, f, a, b: Implies(And(s.at(n, e, a), s.at(m, f, b)), one_log(e, f))
        ),
    }


def invariants(s: State) -> Facts:
    return {
        "commits are of one log": ForAll(lambda e, f: Implies(And(s.committed(e), s.committed(f)), one_log(e, f))),
        "who has a state reached it": ForAll(lambda n, e, a: Implies(s.at(n, e, a), s.reached(n, e, a))),
        "reached states are right": ForAll(lambda n, e, a: Implies(s.reached(n, e, a), is_right(s, e, a))),
        "who signs a state reached it": ForAll(
            lambda n, e, a: Implies(And(honest(n), s.signed(n, e, a)), s.reached(n, e, a))
        ),
        "f + 1 honest members signed a stable state": ForAll(
            lambda e, a: Implies(s.stable(e, a), enough_honest(lambda n: s.signed(n, e, a)))
        ),
    }


def example() -> Example:
    """Four members, of which X lies. A state is the text of its log."""
    logs = ["", "p", "q"]
    return Example(
        things={
            "server": "ABCX",
            "quorum": ["ABC", "ABX", "ACX", "BCX"],
            "weak": ["AB", "AC", "AX", "BC", "BX", "CX"],
            "entry": logs,
            "state": logs,
        },
        constants={
            "honest": lambda n: n != "X",
            "member": lambda n, q: n in q,
            "among": lambda n, w: n in w,
            "upto": lambda e, f: f.startswith(e),
            "empty": lambda: "",
            "parent": lambda e, f: e != f and e == f[:-1],
            "makes": lambda a, f, b: b == a + f[-1:],
            "right": lambda e: e,
        },
        first={"committed": ("",), "at": (anything, "", ""), "reached": (anything, "", "")},
        steps=[
            (commit, "p"),
            *[(execute, n, "", "", "p", "p") for n in "AB"],
            *[(sign, n, "p", "p") for n in "AB"],
            *[(lie, "X", "p", a) for a in "pq"],
            (stabilize, "p", "p", "ABX"),
            (install, "C", "p", "p", "AX"),
            (restart, "A", "", ""),
        ],
    )
