"""The hand-over between PBFT's epochs, for any number of epochs, members and entries.

A *charter* is what an epoch certificate says, without the signatures: where the epoch before ended,
and the next members. All that is signed in an epoch names its charter. Liars make up any charters,
with any members; that each epoch has only one that is believed is proved, not assumed.

A server is a key or a verifying client. An entry stands for the log that ends with it, from the
genesis on. A state includes the client table. Servers may act on any log and on any state that they
ever had, which covers restarts and view changes, and need not fall silent in an old epoch. Here
f + 1 old members certify an end. Every real certificate has their signatures, so the proof holds
for it too. docs/verify/proof.md lists the assumptions.
"""

from itertools import combinations

from logic import And, Implies, Not, Or, Protocol, anything
from witness import Example, Facts, Formula, State, Step, Thing

protocol = Protocol(
    server="n m", quorum="q", weak="w", roster="r", epoch="t u v", charter="c d g h", entry="e f x y z", state="a b"
)
ForAll, Exists = protocol.ForAll, protocol.Exists

honest = protocol.constant("honest", "server")  # for ever, also when the key is retired
member = protocol.constant("member", "server", "quorum")
among = protocol.constant("among", "server", "weak")
quorum_of = protocol.constant("quorum_of", "quorum", "roster")
weak_of = protocol.constant("weak_of", "weak", "roster")
sound = protocol.constant("sound", "roster")  # at most f of these members lie
before = protocol.constant("before", "epoch", "epoch")
upto = protocol.constant("upto", "entry", "entry")
parent = protocol.constant("parent", "entry", "entry")  # parent(e, f): f is e and one entry more
makes = protocol.constant("makes", "state", "entry", "state")  # makes(a, f, b): executing f turns a into b
right = protocol.constant("right", "entry", gives="state")  # what executing the whole log gives
# A charter.
genesis = protocol.constant("genesis", gives="charter")
under = protocol.constant("under", "charter", "charter")  # under(c, d): d has the hash of c, and the next number
opens = protocol.constant("opens", "charter", gives="epoch")
base = protocol.constant("base", "charter", gives="entry")
members = protocol.constant("members", "charter", gives="roster")
# A change.
is_change = protocol.constant("is_change", "entry")
wants = protocol.constant("wants", "entry", gives="roster")

protocol.relation("approved", "server", "charter", "roster")  # at some time; it may be withdrawn
protocol.relation("released", "server", "charter", "roster")
protocol.relation("prepared", "server", "charter", "entry")  # in any view
protocol.relation("committed", "charter", "entry")
protocol.relation("trusts", "server", "charter")
protocol.relation("at", "server", "charter", "entry", "state")  # it has or had this state, or accepted this result
protocol.relation("signed", "server", "charter")  # a part of an epoch certificate
protocol.relation("vouched", "server", "charter", "entry", "state")  # a signed checkpoint or result
protocol.relation("chain", "charter")  # somebody trusts it. No rule asks for this


def axioms() -> list[Formula]:
    return [
        ForAll(lambda t, u, v: Implies(And(before(t, u), before(u, v)), before(t, v))),
        ForAll(lambda t, u: And(Not(before(t, t)), Or(before(t, u), t == u, before(u, t)))),
        ForAll(lambda x, y: And(upto(x, y), upto(y, x)) == (x == y)),
        ForAll(lambda x, y, z: Implies(And(upto(x, y), upto(y, z)), upto(x, z))),
        ForAll(lambda x, y, z: Implies(And(upto(x, z), upto(y, z)), one_log(x, y))),
        ForAll(lambda e, f, x: Implies(parent(e, f), upto(x, e) == shorter(x, f))),
        # Execution is deterministic.
        ForAll(lambda e, f, b: Implies(And(parent(e, f), makes(right(e), f, b)), b == right(f))),
        # Nothing is known of members that are not sound.
        ForAll(lambda q, r: Implies(And(sound(r), quorum_of(q, r)), Exists(lambda n: And(member(n, q), honest(n))))),
        ForAll(lambda w, r: Implies(And(sound(r), weak_of(w, r)), Exists(lambda n: And(among(n, w), honest(n))))),
        sound(members(genesis())),
        # A charter follows one other, and is nothing but its fields.
        ForAll(lambda c, d: Implies(under(c, d), before(opens(c), opens(d)))),
        ForAll(lambda c, g, d: Implies(And(under(c, d), under(g, d)), c == g)),
        ForAll(lambda c, d, g: Implies(And(under(c, d), under(c, g), say_the_same(d, g)), d == g)),
    ]


def one_log(x: Thing, y: Thing) -> Formula:
    return Or(upto(x, y), upto(y, x))


def shorter(x: Thing, y: Thing) -> Formula:
    return And(upto(x, y), x != y)


def say_the_same(d: Thing, g: Thing) -> Formula:
    return And(base(d) == base(g), members(d) == members(g))


def a_quorum(c: Thing, holds: Formula) -> Formula:
    return Exists(lambda q: And(quorum_of(q, members(c)), ForAll(lambda n: Implies(member(n, q), holds(n)))))


def ends(c: Thing, e: Thing) -> Formula:
    return And(shorter(base(c), e), is_change(e))


def no_change_between(c: Thing, e: Thing, f: Thing) -> Formula:
    return ForAll(lambda y: Implies(And(shorter(e, y), shorter(y, f)), Not(ends(c, y))))


def is_valid(s: State, c: Thing, e: Thing) -> Formula:
    return a_quorum(c, lambda m: s.released(m, c, wants(e)))


def is_decided(s: State, c: Thing, e: Thing) -> Formula:
    return Or(upto(e, base(c)), s.committed(c, e))


def certified(s: State, c: Thing, d: Thing, w: Thing) -> Formula:
    return And(under(c, d), weak_of(w, members(c)), ForAll(lambda m: Implies(among(m, w), s.signed(m, d))))


def initial(s: State) -> list[Formula]:
    return [
        ForAll(lambda n, c: And(s.trusts(n, c) == (c == genesis()), s.chain(c) == (c == genesis()))),
        ForAll(lambda n, c, r, e: Not(Or(s.approved(n, c, r), s.released(n, c, r), s.prepared(n, c, e)))),
        ForAll(lambda n, c, e, a: Not(Or(s.committed(c, e), s.signed(n, c), s.at(n, c, e, a), s.vouched(n, c, e, a)))),
    ]


def approve(s: State, n: Thing, c: Thing, r: Thing) -> Step:
    """An operator may approve several changes of one epoch."""
    return {
        "honest operators choose sound members": Implies(honest(n), sound(r)),
    }, {"approved": s.approved.add(n, c, r)}


def release(s: State, n: Thing, c: Thing, r: Thing) -> Step:
    """`Rules::releases`, without waiting for newcomers."""
    return {"its operator approved": s.approved(n, c, r)}, {"released": s.released.add(n, c, r)}


def prepare(s: State, n: Thing, c: Thing, x: Thing, a: Thing, f: Thing) -> Step:
    """n accepts a batch that ends with f. It sees only the entries behind its state, at x."""
    return {
        "n has that state": And(s.at(n, c, x, a), upto(x, f)),
        "the log has the base": upto(base(c), f),
        "nothing follows a change": no_change_between(c, x, f),
        "a change is valid": Implies(ends(c, f), is_valid(s, c, f)),
    }, {"prepared": s.prepared.add(n, c, f)}


def fetch(s: State, n: Thing, c: Thing, e: Thing) -> Step:
    """n signs for a fetched log, or for the beginning of a view, and does not look at it."""
    return {
        "it is certified": Or(e == base(c), a_quorum(c, lambda m: s.prepared(m, c, e))),
    }, {"prepared": s.prepared.add(n, c, e)}


def commit(s: State, c: Thing, e: Thing) -> Step:
    """All of pbft.py, once for each charter. Members that are not sound commit anything."""
    return {
        "the theorem of pbft.py": ForAll(lambda x: Implies(And(sound(members(c)), s.committed(c, x)), one_log(x, e))),
        "a quorum prepared e in this epoch": a_quorum(c, lambda n: s.prepared(n, c, e)),
    }, {"committed": s.committed.add(c, lambda x: upto(x, e))}


def start(s: State, n: Thing) -> Step:
    """A founder or a newcomer begins with the genesis."""
    return {}, {"at": s.at.add(n, genesis(), base(genesis()), right(base(genesis())))}


def carry(s: State, n: Thing, c: Thing, d: Thing, e: Thing, a: Thing) -> Step:
    """n takes its state into the next epoch, however far behind it is."""
    return {
        "n has a": s.at(n, c, e, a),
        "n holds the certificate": And(under(c, d), s.trusts(n, d)),
    }, {"at": s.at.add(n, d, e, a)}


def execute(s: State, n: Thing, c: Thing, e: Thing, a: Thing, f: Thing, b: Thing) -> Step:
    return {
        "n is just before f": And(s.at(n, c, e, a), parent(e, f)),
        "a change is left to the next epoch": Not(ends(c, f)),
        "f is committed": is_decided(s, c, f),
        "f turns a into b": makes(a, f, b),
    }, {"at": s.at.add(n, c, f, b)}


def sign_end(s: State, n: Thing, c: Thing, d: Thing) -> Step:
    return {
        "the change is committed": s.committed(c, base(d)),
        "the epoch ends there": And(under(c, d), ends(c, base(d))),
        "d has the members of the change": members(d) == wants(base(d)),
    }, {"signed": s.signed.add(n, d)}


def vouch(s: State, n: Thing, c: Thing, e: Thing, a: Thing) -> Step:
    return {"n has a behind e": s.at(n, c, e, a)}, {"vouched": s.vouched.add(n, c, e, a)}


def lie(s: State, n: Thing) -> Step:
    """n signs everything. No rule asks that a signature is missing."""
    return {
        "n lies": Not(honest(n)),
    }, {
        "approved": s.approved.add(n, anything, anything),
        "released": s.released.add(n, anything, anything),
        "prepared": s.prepared.add(n, anything, anything),
        "signed": s.signed.add(n, anything),
        "vouched": s.vouched.add(n, anything, anything, anything),
    }


def follow(s: State, n: Thing, c: Thing, d: Thing, w: Thing) -> Step:
    """A member or client checks one link of the chain."""
    return {
        "n trusts the charter before": s.trusts(n, c),
        "its members signed d": certified(s, c, d, w),
    }, {"trusts": s.trusts.add(n, d), "chain": s.chain.add(d)}


def accept(s: State, n: Thing, c: Thing, e: Thing, a: Thing, w: Thing) -> Step:
    """A member installs a checkpoint, or a client accepts a result."""
    return {
        "n trusts c": s.trusts(n, c),
        "w is of that epoch": weak_of(w, members(c)),
        "all of w signed": ForAll(lambda m: Implies(among(m, w), s.vouched(m, c, e, a))),
    }, {"at": s.at.add(n, c, e, a)}


rules = [approve, release, prepare, fetch, commit, start, carry, execute, sign_end, vouch, lie, follow, accept]


def within(s: State, c: Thing, e: Thing) -> Formula:
    return And(is_decided(s, c, e), Not(ends(c, e)))


def is_allowed(s: State, c: Thing, e: Thing) -> Formula:
    """The log fits the base. A change of this epoch is its last entry, and valid."""
    return And(one_log(base(c), e), no_change_between(c, base(c), e), Implies(ends(c, e), is_valid(s, c, e)))


def is_last(s: State, c: Thing, e: Thing) -> Formula:
    return And(s.committed(c, e), ends(c, e))


def succeeds(s: State, c: Thing, d: Thing) -> Formula:
    return And(under(c, d), is_last(s, c, base(d)), members(d) == wants(base(d)))


def safety(s: State) -> Facts:
    def counts(c: Thing, d: Thing) -> Formula:
        return Exists(lambda n, w: And(s.trusts(n, c), certified(s, c, d, w)))

    return {
        "I-E2 an epoch commits nothing behind a change": ForAll(
            lambda n, c, e, f: Implies(And(s.trusts(n, c), is_last(s, c, e), s.committed(c, f)), upto(f, e))
        ),
        "I-E2 an epoch has at most one certificate": ForAll(
            lambda c, d, g, h: Implies(And(counts(c, d), counts(g, h), opens(c) == opens(g)), d == h)
        ),
        "I-E2 it names the committed change and its members": ForAll(
            lambda c, d: Implies(counts(c, d), succeeds(s, c, d))
        ),
        "I-E1 a quorum approved these members for this epoch": ForAll(
            lambda c, d: Implies(counts(c, d), a_quorum(c, lambda n: s.approved(n, c, members(d))))
        ),
        "I-E2 members and clients follow one history": ForAll(
            lambda n, m, c, d, e, f, a, b: Implies(And(s.at(n, c, e, a), s.at(m, d, f, b)), one_log(e, f))
        ),
        "their states are right": ForAll(lambda n, c, e, a: Implies(s.at(n, c, e, a), a == right(e))),
    }


def invariants(s: State) -> Facts:
    def earlier(c: Thing, d: Thing) -> Formula:
        return And(s.chain(c), s.chain(d), before(opens(c), opens(d)))

    return {
        "honest approvals are of sound members": ForAll(
            lambda n, c, r: Implies(And(honest(n), s.approved(n, c, r)), sound(r))
        ),
        "what is released was approved": ForAll(lambda n, c, r: Implies(s.released(n, c, r), s.approved(n, c, r))),
        "prepared logs are allowed": ForAll(
            lambda n, c, e: Implies(And(sound(members(c)), honest(n), s.prepared(n, c, e)), is_allowed(s, c, e))
        ),
        "committed logs are allowed": ForAll(
            lambda c, e: Implies(And(sound(members(c)), s.committed(c, e)), is_allowed(s, c, e))
        ),
        "sound members commit one log": ForAll(
            lambda c, e, f: Implies(And(sound(members(c)), s.committed(c, e), s.committed(c, f)), one_log(e, f))
        ),
        "the chain has the genesis": s.chain(genesis()),
        "what is trusted is of the chain": ForAll(lambda n, c: Implies(s.trusts(n, c), s.chain(c))),
        "the chain has sound members": ForAll(lambda c: Implies(s.chain(c), sound(members(c)))),
        "states are right and within their epoch": ForAll(
            lambda n, c, e, a: Implies(s.at(n, c, e, a), And(s.chain(c), within(s, c, e), a == right(e)))
        ),
        "who signs a state had it": ForAll(
            lambda n, c, e, a: Implies(And(honest(n), s.vouched(n, c, e, a)), s.at(n, c, e, a))
        ),
        "who signs an end signs the right one": ForAll(
            lambda n, c, d: Implies(And(honest(n), s.signed(n, d), under(c, d)), succeeds(s, c, d))
        ),
        "an epoch has one charter": ForAll(
            lambda c, d: Implies(And(s.chain(c), s.chain(d), opens(c) == opens(d)), c == d)
        ),
        "later epochs begin behind the end": ForAll(
            lambda c, d: Implies(earlier(c, d), Exists(lambda e: And(is_last(s, c, e), upto(e, base(d)))))
        ),
        "the chain has no gap or branch": ForAll(
            lambda c, d, g: Implies(And(earlier(c, g), succeeds(s, c, d)), s.chain(d))
        ),
    }


def example() -> Example:
    """D replaces A, then A replaces B; X lies throughout. In a log, a digit is a change."""
    rosters, bases, logs = ["ABCX", "BCDX", "ACDX"], ["", "0", "01"], ["", "0", "0p", "01"]
    quorums, weak = (["".join(some) for some in combinations("ABCDX", size)] for size in (3, 2))
    return Example(
        things={
            "server": "ABCDX",
            "quorum": quorums,
            "weak": weak,
            "roster": rosters,
            "epoch": range(3),
            "charter": range(3),
            "entry": logs,
            "state": logs,
        },
        constants={
            "honest": lambda n: n != "X",
            "member": lambda n, q: n in q,
            "among": lambda n, w: n in w,
            "quorum_of": lambda q, r: set(q) <= set(r),
            "weak_of": lambda w, r: set(w) <= set(r),
            "sound": anything,
            "before": lambda t, u: t < u,
            "upto": lambda e, f: f.startswith(e),
            "parent": lambda e, f: e != f and e == f[:-1],
            "makes": lambda a, f, b: b == a + f[-1:],
            "right": lambda e: e,
            "genesis": lambda: 0,
            "under": lambda c, d: d == c + 1,
            "opens": lambda c: c,
            "base": lambda c: bases[c],
            "members": lambda c: rosters[c],
            "is_change": lambda e: e[-1:].isdigit(),
            "wants": lambda e: rosters[len(e)],
        },
        first={"trusts": (anything, 0), "chain": (0,)},
        steps=[
            (lie, "X"),
            *[(rule, n, c, rosters[c + 1]) for rule in (approve, release) for n in "BC" for c in (0, 1)],
            *[(start, n) for n in "BCD"],
            *[(prepare, n, 0, "", "", "0") for n in "BC"],
            (fetch, "A", 0, "0"),
            (commit, 0, "0"),
            (sign_end, "B", 0, 1),
            *[(follow, n, 0, 1, "BX") for n in "CD"],
            *[(carry, n, 0, 1, "", "") for n in "CD"],
            *[(execute, n, 1, "", "", "0", "0") for n in "CD"],
            *[(prepare, n, 1, "0", "0", "01") for n in "CD"],
            (commit, 1, "01"),
            (sign_end, "D", 1, 2),
            (follow, "D", 1, 2, "DX"),
            (carry, "D", 1, 2, "0", "0"),
            (execute, "D", 2, "0", "0", "01", "01"),
            (vouch, "D", 2, "01", "01"),
            (follow, "A", 0, 1, "BX"),
            (follow, "A", 1, 2, "DX"),
            (accept, "A", 2, "01", "01", "DX"),
        ],
    )
