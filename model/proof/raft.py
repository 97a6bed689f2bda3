"""Raft's safety, for any number of servers, terms and entries.

The state is what is on disks, and what leaders have in memory. A write happens when it is durable, so a crash changes
nothing. Messages are not modelled: who may receive something sees what its sender once had.

**An entry stands for the whole log that ends with it.** So a log is its last entry, `upto(a, b)` says that the log a is
a prefix of the log b, and lists disappear. What the axioms say of entries is true of lists by definition. That two
entries with equal term and index are the same entry (Log Matching) is not among them: it is proved.

Sources: *paper* is Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm (Extended Version)";
*dissertation* is Ongaro, "Consensus: Bridging Theory and Practice".
"""

from logic import And, Implies, Not, Or, Protocol

protocol = Protocol(server="n m c d", quorum="q r", term="t u v", entry="e f g x y z", index="i j k", read="p o")
ForAll, Exists = protocol.ForAll, protocol.Exists

member = protocol.constant("member", "server", "quorum")
before = protocol.constant("before", "term", "term")
first = protocol.constant("first", gives="term")  # nobody leads it
below = protocol.constant("below", "index", "index")
upto = protocol.constant("upto", "entry", "entry")
empty = protocol.constant("empty", gives="entry")  # the empty log
term = protocol.constant("term", "entry", gives="term")
index = protocol.constant("index", "entry", gives="index")

protocol.relation("left", "server", "term")  # left(n, t): the term of server n is higher than t
protocol.relation("vote", "server", "term", "server")  # vote(n, t, c): n voted for c in term t
protocol.relation("asked", "server", "term", "entry")  # asked(c, t, e): c asked for votes in t, with log e
protocol.relation("won", "server", "term", "quorum")  # won(c, t, q): the votes of q made c the leader of t
protocol.relation("led", "term", "entry")  # led(t, e): the log of the leader of t has e
protocol.relation("has", "server", "entry")  # has(n, e): the log of n has e
protocol.relation("ack", "server", "term", "entry")  # ack(n, t, e): n told the leader of t that it has e
protocol.relation("counted", "term", "entry")  # counted(t, e): the leader of t counted a quorum that has e
protocol.relation("applied", "server", "entry", "entry")  # applied(n, x, e): n applied x; e was counted and has x
protocol.relation("reads", "read", "term", "entry")  # reads(p, t, e): the leader of t answers read p with what e has
protocol.relation("heard", "read", "server")  # heard(p, n): n confirmed the leader of read p
protocol.relation("served", "read")  # served(p): the client has its answer
protocol.relation("due", "read", "entry")  # due(p, e): e was counted somewhere when p began. No rule asks for it


def axioms():
    return [
        # Terms and indices are ordered.
        ForAll(lambda t, u, v: Implies(And(before(t, u), before(u, v)), before(t, v))),
        ForAll(lambda t: And(Not(before(t, t)), Not(before(t, first())))),
        ForAll(lambda t, u: Or(before(t, u), t == u, before(u, t))),
        ForAll(lambda i, j, k: Implies(And(below(i, j), below(j, k)), below(i, k))),
        ForAll(lambda i: Not(below(i, i))),
        ForAll(lambda i, j: Or(below(i, j), i == j, below(j, i))),
        # Prefixes. Two prefixes of one log are prefixes of each other.
        ForAll(lambda e: And(upto(e, e), upto(empty(), e))),
        ForAll(lambda x, y, z: Implies(And(upto(x, y), upto(y, z)), upto(x, z))),
        ForAll(lambda x, y: Implies(And(upto(x, y), upto(y, x)), x == y)),
        ForAll(lambda x, y, z: Implies(And(upto(x, z), upto(y, z)), one_log(x, y))),
        ForAll(lambda x, y: Implies(upto(x, y), Or(x == y, below(index(x), index(y))))),
        term(empty()) == first(),
        # All that is known of quorums.
        ForAll(lambda q, r: Exists(lambda n: And(member(n, q), member(n, r)))),
    ]


def one_log(x, y):
    return Or(upto(x, y), upto(y, x))


def initial(s):
    return [
        ForAll(lambda t, e: s.led(t, e) == And(t == first(), e == empty())),
        ForAll(lambda n, e: s.has(n, e) == (e == empty())),
        ForAll(lambda n, t, c: Not(Or(s.left(n, t), s.vote(n, t, c)))),
        ForAll(lambda n, t, e: Not(Or(s.asked(n, t, e), s.ack(n, t, e), s.counted(t, e)))),
        ForAll(lambda c, t, q: Not(s.won(c, t, q))),
        ForAll(lambda n, x, e: Not(s.applied(n, x, e))),
        ForAll(lambda p, t, e, n: Not(Or(s.reads(p, t, e), s.due(p, e), s.heard(p, n), s.served(p)))),
    ]


# The rules. Each says when a step may happen, condition by condition, and what it changes.


def restart(s, n):
    """A crash and the start behind it: everything in this state is on disks."""
    return {}, {}


def learn_term(s, n, t):
    """Somebody in term t was heard. Paper, section 5.1."""
    return {}, {"left": enters(s, n, t)}


def enters(s, n, t):
    return s.left.add(n, lambda u: before(u, t))


def ask(s, c, t, e):
    """c, whose log is e, begins term t, votes for itself, and asks for votes. Paper, section 5.2."""
    return {
        "t can be led": before(first(), t),
        "c has not left t": Not(s.left(c, t)),
        "c has not voted in t": ForAll(lambda d: Not(s.vote(c, t, d))),
        "the log of c is e": ends(s, c, e),
    }, {
        "left": enters(s, c, t),
        "vote": s.vote.add(c, t, c),
        "asked": s.asked.add(c, t, e),
    }


def ends(s, n, e):
    return And(s.has(n, e), ForAll(lambda x: Implies(s.has(n, x), upto(x, e))))


def grant(s, n, t, c, e, f):
    """n, whose log is f, votes for c, whose log is e. Paper, sections 5.2 and 5.4.1."""
    return {
        "c asked for votes in t with log e": s.asked(c, t, e),
        "n has not left t": Not(s.left(n, t)),
        "n voted for nobody else in t": ForAll(lambda d: Implies(s.vote(n, t, d), d == c)),
        "the log of n is f": ends(s, n, f),
        "e is at least as up-to-date as f": up_to_date(e, f),
    }, {
        "left": enters(s, n, t),
        "vote": s.vote.add(n, t, c),
    }


def up_to_date(e, f):
    return Or(before(term(f), term(e)), And(term(e) == term(f), Not(below(index(e), index(f)))))


def win(s, c, t, q, e):
    """The votes of quorum q make c the leader of t. Paper, section 5.2."""
    return {
        "c asked for votes in t with log e": s.asked(c, t, e),
        "all of q voted for c in t": ForAll(lambda n: Implies(member(n, q), s.vote(n, t, c))),
        "c does not lead t yet": ForAll(lambda r: Not(s.won(c, t, r))),
    }, {
        "won": s.won.add(c, t, q),
        "led": s.led.add(t, lambda x: upto(x, e)),
    }


def propose(s, c, t, q, e, f):
    """The leader of t appends e to its log f. Paper, section 5.3."""
    return {
        "c leads t": s.won(c, t, q),
        "the log of the leader is f": And(s.led(t, f), ForAll(lambda x: Implies(s.led(t, x), upto(x, f)))),
        "e is an entry of term t": term(e) == t,
        "e is f and one entry more": And(e != f, ForAll(lambda x: upto(x, e) == Or(upto(x, f), x == e))),
    }, {
        "led": s.led.add(t, e),
    }


def store(s, n, t, e):
    """n has what the leader of t sent: its log up to e. What n had behind e stays if n had e; otherwise it goes.

    The log of a snapshot, of which only the last entry is known, is stored like this, too. Paper, section 5.3 and 7.
    """
    return {
        "the log of the leader of t has e": And(before(first(), t), s.led(t, e)),
        "n has not left t": Not(s.left(n, t)),
    }, {
        "left": enters(s, n, t),
        "has": s.has.remove(n, lambda x: Not(s.has(n, e))).add(n, lambda x: upto(x, e)),
    }


def acknowledge(s, n, t, e):
    """n tells the leader of t that it has e, on its disk. Paper, section 5.3; dissertation, section 3.8."""
    return {
        "the log of the leader of t has e": And(before(first(), t), s.led(t, e)),
        "n has not left t": Not(s.left(n, t)),
        "the log of n has e": s.has(n, e),
    }, {
        "left": enters(s, n, t),
        "ack": s.ack.add(n, t, lambda x: upto(x, e)),
    }


def commit(s, t, e, q):
    """The leader of t finds e on a quorum, itself perhaps included. Paper, section 5.4.2."""
    return {
        "the log of the leader of t has e": And(before(first(), t), s.led(t, e)),
        "e is an entry of term t": term(e) == t,
        "all of q have e": ForAll(lambda n: Implies(member(n, q), s.ack(n, t, e))),
    }, {
        "counted": s.counted.add(t, e),
    }


def apply(s, n, t, x, y, u, e):
    """n applies its log up to y: the leader of t said that x is committed. Paper, figure 2, AppendEntries 5."""
    return {
        "x is committed: the leader of u counted e": And(s.counted(u, e), upto(x, e)),
        "the log of the leader of t has x": s.led(t, x),
        "the log of the leader of t has y": s.led(t, y),
        "the log of n has y": s.has(n, y),
        "y is not behind x": Not(below(index(x), index(y))),
    }, {
        "applied": s.applied.add(n, y, e),
    }


def read(s, p, t, e):
    """Read p begins at the leader of t, which notes what must be applied to answer. Dissertation, section 6.4."""
    return {
        "the log of the leader of t has e": And(before(first(), t), s.led(t, e)),
        "e is an entry of term t": term(e) == t,
        "e covers what the leader has committed": ForAll(lambda x: Implies(s.counted(t, x), upto(x, e))),
        "p has not begun": ForAll(lambda u, x: Not(s.reads(p, u, x))),
        "no confirmation is from before": ForAll(lambda n: Not(s.heard(p, n))),
    }, {
        "reads": s.reads.add(p, t, e),
        "due": s.due.add(p, lambda x: s.counted(term(x), x)),
    }


def confirm(s, p, t, e, n):
    """n answers the leader of t, after p has begun. This waits for no disk, and promises nothing."""
    return {
        "p has begun": s.reads(p, t, e),
        "n has not left t": Not(s.left(n, t)),
    }, {
        "heard": s.heard.add(p, n),
    }


def serve(s, p, t, e, f, q):
    """The leader of t answers p."""
    return {
        "p has begun": s.reads(p, t, e),
        "e is committed": And(s.counted(t, f), upto(e, f)),
        "all of q confirmed the leader": ForAll(lambda n: Implies(member(n, q), s.heard(p, n))),
    }, {
        "served": s.served.add(p),
    }


rules = [restart, learn_term, ask, grant, win, propose, store, acknowledge, commit, apply, read, confirm, serve]


def safety(s):
    """What users rely on, under the ids of docs/verify/invariants.md."""
    return {
        "I-R1 one leader per term": ForAll(
            lambda c, d, t, q, r: Implies(And(s.won(c, t, q), s.won(d, t, r)), c == d)),
        "I-R3 equal term and index: equal logs up to there": ForAll(
            lambda n, m, e, f: Implies(
                And(s.has(n, e), s.has(m, f), term(e) == term(f), index(e) == index(f)), e == f)),
        "I-R4 later leaders have what was committed": ForAll(
            lambda t, u, e, c, q: Implies(And(s.counted(t, e), before(t, u), s.won(c, u, q)), s.led(u, e))),
        "I-R5 nobody applies something else at the same index": ForAll(
            lambda n, m, x, y, e, f: Implies(
                And(s.applied(n, x, e), s.applied(m, y, f), index(x) == index(y)), x == y)),
        "I-R6 what was committed is on a quorum of disks": ForAll(
            lambda t, e: Implies(s.counted(t, e), Exists(lambda q: ForAll(
                lambda n: Implies(member(n, q), s.has(n, e)))))),
        "I-R10 one vote per term": ForAll(
            lambda n, t, c, d: Implies(And(s.vote(n, t, c), s.vote(n, t, d)), c == d)),
        "I-R12 what a leader was told is on the disk, or its term is over there": ForAll(
            lambda n, t, e: Implies(s.ack(n, t, e), Or(s.has(n, e), s.left(n, t)))),
        "I-R16 terms never decrease along a log": ForAll(
            lambda n, e, x: Implies(And(s.has(n, e), upto(x, e)), Not(before(term(e), term(x))))),
        "I-L2 a read sees all that was committed when it began": ForAll(
            lambda p, t, e, f: Implies(And(s.served(p), s.reads(p, t, e), s.due(p, f)), upto(f, e))),
    }


def invariants(s):
    """Why that is so: each step keeps all of this, and the safety properties follow from it."""

    def may_yet(t, e, q):
        """The leader of t may have counted q for e, or may do so later: nobody in q has left t without e."""
        return ForAll(lambda n: Implies(And(member(n, q), s.left(n, t)), s.ack(n, t, e)))

    return {
        # Terms and votes.
        "terms only rise": ForAll(lambda n, t, u: Implies(And(s.left(n, u), before(t, u)), s.left(n, t))),
        "who votes left the terms before": ForAll(
            lambda n, t, u, c: Implies(And(s.vote(n, u, c), before(t, u)), s.left(n, t))),
        "who acknowledges left the terms before": ForAll(
            lambda n, t, u, e: Implies(And(s.ack(n, u, e), before(t, u)), s.left(n, t))),
        "one vote per term": ForAll(lambda n, t, c, d: Implies(And(s.vote(n, t, c), s.vote(n, t, d)), c == d)),
        "who asks votes for itself": ForAll(
            lambda c, t, e: Implies(s.asked(c, t, e), And(s.vote(c, t, c), before(first(), t)))),
        "votes are for who asked": ForAll(lambda n, t, c: Implies(s.vote(n, t, c), s.vote(c, t, c))),
        "who asks has one log": ForAll(lambda c, t, e, f: Implies(And(s.asked(c, t, e), s.asked(c, t, f)), e == f)),
        "leaders have their votes": ForAll(
            lambda c, t, q, n: Implies(And(s.won(c, t, q), member(n, q)), s.vote(n, t, c))),
        "leaders begin with the log that they asked with": ForAll(
            lambda c, t, q, e: Implies(And(s.won(c, t, q), s.asked(c, t, e)), s.led(t, e))),
        "the log of a leader has a leader": ForAll(
            lambda t, e: Implies(And(s.led(t, e), before(first(), t)), Exists(lambda c, q: s.won(c, t, q)))),
        "nobody votes or leads in the first term": ForAll(
            lambda n, c, q, e: And(Not(s.vote(n, first(), c)), Not(s.won(c, first(), q)),
                                   Implies(s.led(first(), e), e == empty()))),
        # Logs are logs.
        "all logs begin with the empty one": ForAll(
            lambda n, t, q: And(s.has(n, empty()), Implies(s.won(n, t, q), s.led(t, empty())))),
        "logs have their prefixes": ForAll(lambda n, e, x: Implies(And(s.has(n, e), upto(x, e)), s.has(n, x))),
        "a server has one log": ForAll(lambda n, e, f: Implies(And(s.has(n, e), s.has(n, f)), one_log(e, f))),
        "logs of leaders have their prefixes": ForAll(
            lambda t, e, x: Implies(And(s.led(t, e), upto(x, e)), s.led(t, x))),
        "a leader has one log": ForAll(lambda t, e, f: Implies(And(s.led(t, e), s.led(t, f)), one_log(e, f))),
        # Whose entries they are.
        "entries come from the leader of their term": ForAll(lambda n, e: Implies(s.has(n, e), s.led(term(e), e))),
        "leaders have theirs from there, too": ForAll(lambda t, e: Implies(s.led(t, e), s.led(term(e), e))),
        "no leader has entries of later terms": ForAll(lambda t, e: Implies(s.led(t, e), Not(before(t, term(e))))),
        "terms never decrease along logs of leaders": ForAll(
            lambda t, e, x: Implies(And(s.led(t, e), upto(x, e)), Not(before(term(e), term(x))))),
        "who has an entry is in its term": ForAll(
            lambda n, e, t: Implies(And(s.has(n, e), before(t, term(e))), s.left(n, t))),
        "who asks has a log that was led": ForAll(
            lambda c, t, e: Implies(s.asked(c, t, e), And(s.led(term(e), e), Not(before(t, term(e)))))),
        "what is acknowledged is the log of the leader": ForAll(lambda n, t, e: Implies(s.ack(n, t, e), s.led(t, e))),
        "what is acknowledged is there, or the term is over": ForAll(
            lambda n, t, e: Implies(s.ack(n, t, e), Or(s.has(n, e), s.left(n, t)))),
        # Commit.
        "leaders count entries of their own term": ForAll(
            lambda t, e: Implies(s.counted(t, e), And(term(e) == t, s.led(t, e)))),
        "a quorum acknowledged what was counted": ForAll(
            lambda t, e: Implies(s.counted(t, e), Exists(lambda q: ForAll(
                lambda n: Implies(member(n, q), s.ack(n, t, e)))))),
        "what is applied was counted": ForAll(
            lambda n, x, e: Implies(s.applied(n, x, e), And(upto(x, e), s.counted(term(e), e)))),
        # The heart of it: an entry that a leader may have counted, or may yet count, is safe already.
        "who acknowledged what may be committed keeps it": ForAll(
            lambda n, t, e, q: Implies(And(s.ack(n, t, e), term(e) == t, may_yet(t, e, q)), s.has(n, e))),
        "and votes only for who has it": ForAll(
            lambda n, t, u, e, q, c, f: Implies(
                And(s.ack(n, t, e), term(e) == t, may_yet(t, e, q), before(t, u), s.vote(n, u, c), s.asked(c, u, f)),
                upto(e, f))),
        "so later leaders have it": ForAll(
            lambda t, u, e, q, c, r: Implies(
                And(term(e) == t, may_yet(t, e, q), before(t, u), s.won(c, u, r)), s.led(u, e))),
        # Reads.
        "a read begins once": ForAll(
            lambda p, t, u, e, f: Implies(And(s.reads(p, t, e), s.reads(p, u, f)), And(t == u, e == f))),
        "what is due was counted": ForAll(lambda p, e: Implies(s.due(p, e), s.counted(term(e), e))),
        "a read covers its own term and those before": ForAll(
            lambda p, t, e, f: Implies(And(s.reads(p, t, e), s.due(p, f), Not(before(t, term(f)))), upto(f, e))),
        "if a later term had committed, a quorum never confirms": ForAll(
            lambda p, t, e, f: Implies(And(s.reads(p, t, e), s.due(p, f), before(t, term(f))), Exists(
                lambda q: ForAll(lambda n: Implies(member(n, q), And(s.left(n, t), Not(s.heard(p, n)))))))),
        "who was answered had a quorum": ForAll(
            lambda p: Implies(s.served(p), Exists(lambda q: ForAll(lambda n: Implies(member(n, q), s.heard(p, n)))))),
    }
