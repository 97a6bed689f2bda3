"""Raft with joint consensus, for any number of servers, terms, entries, membership changes and deletions of data.

As in raft.py, an entry stands for the whole log that ends with it, and a write happens when it is durable. A
configuration is an entry with two sets of voters, old and new; they are equal unless it is joint. The empty log is the
configuration of the founders. Anybody may campaign, vote and store, so learners need no rule.

Source: Ongaro, "Consensus: Bridging Theory and Practice", chapter 4.
"""

from logic import And, Implies, Not, Or, Protocol

protocol = Protocol(server="n c d", quorum="q r", voters="w", term="t u v", entry="e f x y z k l p b")
ForAll, Exists = protocol.ForAll, protocol.Exists

member = protocol.constant("member", "server", "quorum")
majority = protocol.constant("majority", "quorum", "voters")  # majority(q, w): q has more than half of w
before = protocol.constant("before", "term", "term")
first = protocol.constant("first", gives="term")  # nobody leads it
upto = protocol.constant("upto", "entry", "entry")
empty = protocol.constant("empty", gives="entry")  # the empty log
term = protocol.constant("term", "entry", gives="term")
old = protocol.constant("old", "entry", gives="voters")
new = protocol.constant("new", "entry", gives="voters")

protocol.relation("reached", "server", "term")  # reached(n, t): n is or was in term t
protocol.relation("vote", "server", "term", "server")  # vote(n, t, c): n voted for c in term t
protocol.relation("asked", "server", "term", "entry")  # asked(c, t, f): c asked for votes in t, with log f
protocol.relation("won", "server", "term", "quorum")  # won(c, t, q): the votes of q made c the leader of t
protocol.relation("began", "term", "entry")  # began(t, k): the leader of t was elected under configuration k
protocol.relation("led", "term", "entry")  # led(t, e): the log of the leader of t has e
protocol.relation("has", "server", "entry")  # has(n, e): the log of n has e
protocol.relation("held", "server", "entry")  # held(n, e): n had e when it deleted its data
protocol.relation("ack", "server", "entry")  # ack(n, e): n told the leader of the term of e that it has e
protocol.relation("counted", "entry")  # counted(e): the leader of the term of e committed it
protocol.relation("under", "entry", "entry", "quorum")  # under(e, k, q): it counted q for e, under configuration k
protocol.relation("config", "entry")  # config(k): k is a configuration
protocol.relation("follows", "entry", "entry", "entry")  # follows(k, p, b): k replaced p when b was counted


def axioms():
    return [
        # Terms are ordered.
        ForAll(lambda t, u, v: Implies(And(before(t, u), before(u, v)), before(t, v))),
        ForAll(lambda t: And(Not(before(t, t)), Not(before(t, first())))),
        ForAll(lambda t, u: Or(before(t, u), t == u, before(u, t))),
        # Prefixes.
        ForAll(lambda e: And(upto(e, e), upto(empty(), e))),
        ForAll(lambda x, y, z: Implies(And(upto(x, y), upto(y, z)), upto(x, z))),
        ForAll(lambda x, y: Implies(And(upto(x, y), upto(y, x)), x == y)),
        ForAll(lambda x, y, z: Implies(And(upto(x, z), upto(y, z)), one_log(x, y))),
        term(empty()) == first(),
        # All that is known of majorities.
        ForAll(lambda q, r, w: Implies(And(majority(q, w), majority(r, w)), meet(q, r))),
    ]


def one_log(x, y):
    return Or(upto(x, y), upto(y, x))


def shorter(x, y):
    return And(upto(x, y), x != y)


def meet(q, r):
    return Exists(lambda n: And(member(n, q), member(n, r)))


def is_quorum(q, k):
    return And(majority(q, old(k)), majority(q, new(k)))


def initial(s):
    return [
        ForAll(lambda t, e: s.led(t, e) == And(t == first(), e == empty())),
        ForAll(lambda n, e: And(s.has(n, e) == (e == empty()), s.config(e) == (e == empty()))),
        ForAll(lambda n, t: s.reached(n, t) == (t == first())),
        ForAll(lambda n, t, c, q: Not(Or(s.vote(n, t, c), s.won(c, t, q)))),
        ForAll(lambda n, t, e: Not(Or(s.asked(n, t, e), s.began(t, e), s.held(n, e), s.ack(n, e), s.counted(e)))),
        ForAll(lambda k, p, b, q: Not(Or(s.follows(k, p, b), s.under(b, k, q)))),
    ]


# The rules.


def learn_term(s, n, t):
    return {}, {"reached": s.reached.add(n, t)}


def has_not_left(s, n, t):
    return ForAll(lambda u: Implies(s.reached(n, u), Not(before(t, u))))


def up_to_date(f, x):
    """This follows from the comparison of term and index, since a proper prefix has a lower index."""
    return Or(before(term(x), term(f)), And(term(f) == term(x), Not(shorter(f, x))))


def ask(s, c, t, f):
    """c, whose log is f, begins term t, votes for itself, and asks for votes."""
    return {
        "t is a later term": ForAll(lambda u: Implies(s.reached(c, u), before(u, t))),
        "the log of c is f": And(s.has(c, f), ForAll(lambda x: Implies(s.has(c, x), upto(x, f)))),
        "f is as up-to-date as what c deleted": ForAll(lambda x: Implies(s.held(c, x), up_to_date(f, x))),
    }, {
        "reached": s.reached.add(c, t),
        "vote": s.vote.add(c, t, c),
        "asked": s.asked.add(c, t, f),
    }


def grant(s, n, t, c, f):
    """n votes for c, whatever its own configuration is."""
    return {
        "c asked for votes in t with log f": s.asked(c, t, f),
        "n has not left t": has_not_left(s, n, t),
        "n voted for nobody else in t": ForAll(lambda d: Implies(s.vote(n, t, d), d == c)),
        "f is as up-to-date as the log of n": ForAll(lambda x: Implies(s.has(n, x), up_to_date(f, x))),
        "f is as up-to-date as what n deleted": ForAll(lambda x: Implies(s.held(n, x), up_to_date(f, x))),
    }, {
        "reached": s.reached.add(n, t),
        "vote": s.vote.add(n, t, c),
    }


def newest(s, k, among):
    """k is the newest configuration among some entries, committed or not."""
    return And(s.config(k), among(k), ForAll(lambda x: Implies(And(s.config(x), among(x)), upto(x, k))))


def win(s, c, t, q, f, k, z):
    """The votes of q make c the leader of t."""
    return {
        "c asked for votes in t with log f": s.asked(c, t, f),
        "k is the configuration of f": newest(s, k, lambda x: upto(x, f)),
        "the votes are a quorum of k": is_quorum(q, k),
        "all of q voted for c in t": ForAll(lambda n: Implies(member(n, q), s.vote(n, t, c))),
        "c does not lead t yet": ForAll(lambda r: Not(s.won(c, t, r))),
        # For the induction. It forbids no step: a log has finitely many prefixes, so there is such a z.
        "if f misses committed entries, z is a first one": ForAll(
            lambda x: Implies(misses(s, t, f, x), And(misses(s, t, f, z), Not(shorter(x, z))))),
    }, {
        "won": s.won.add(c, t, q),
        "began": s.began.add(t, k),
        "led": s.led.add(t, lambda x: upto(x, f)),
    }


def misses(s, t, f, e):
    return And(s.counted(e), before(term(e), t), Not(upto(e, f)))


def propose(s, t, e):
    """The leader of t appends e."""
    return {
        "t has a leader": And(before(first(), t), s.led(t, empty())),
        "e is an entry of term t": term(e) == t,
        "e is the log of the leader and one entry more": ForAll(lambda x: shorter(x, e) == s.led(t, x)),
    }, {
        "led": s.led.add(t, e),
    }


def change(s, t, k, p, b):
    """The leader of t appends configuration k: a joint one, a final one, or one with other learners."""
    conditions, changes = propose(s, t, k)
    return {
        **conditions,
        "p is the configuration of the leader": newest(s, p, lambda x: s.led(t, x)),
        "the leader has committed b, of its own term": And(s.counted(b), term(b) == t),
        "p is committed": upto(p, b),
        "the old voters of k are the new voters of p": old(k) == new(p),
    }, {
        **changes,
        "config": s.config.add(k),
        "follows": s.follows.add(k, p, b),
    }


def store(s, n, t, e):
    """n has the log of the leader of t up to e, from appends or from a snapshot."""
    return {
        "the log of the leader of t has e": s.led(t, e),
        "n has not left t": has_not_left(s, n, t),
        "n lacks e": Not(s.has(n, e)),
    }, {
        "reached": s.reached.add(n, t),
        "has": s.has.remove(n, lambda x: True).add(n, lambda x: upto(x, e)),
    }


def acknowledge(s, n, e):
    """n tells the leader of the term of e that it has e. No other acknowledgement is ever counted."""
    return {
        "n has not left the term of e": has_not_left(s, n, term(e)),
        "the log of n has e": s.has(n, e),
    }, {
        "reached": s.reached.add(n, term(e)),
        "ack": s.ack.add(n, e),
    }


def commit(s, t, e, q, k, v):
    """The leader of t finds e on a quorum of its newest configuration."""
    return {
        "e is an entry of the leader of t": And(before(first(), t), s.led(t, e), term(e) == t),
        "its commit index rises": ForAll(lambda x: Implies(And(s.counted(x), term(x) == t), shorter(x, e))),
        "k is the configuration of the leader": newest(s, k, lambda x: s.led(t, x)),
        "the copies are a quorum of k": is_quorum(q, k),
        "all of q have e": ForAll(lambda n: Implies(member(n, q), s.ack(n, e))),
        # For the induction. It forbids no step: terms are natural numbers, so there is such a v.
        "if later leaders lack e, v has the first one": ForAll(
            lambda u: Implies(lacks(s, u, e), And(lacks(s, v, e), Not(before(u, v))))),
    }, {
        "counted": s.counted.add(e),
        "under": s.under.add(e, k, q),
    }


def lacks(s, u, e):
    """u is later than the term of e, and has a leader without e."""
    return And(before(term(e), u), s.led(u, empty()), Not(s.led(u, e)))


def delete(s, n):
    """n deletes its log. Its votes stay here; a server that enters the next term first need not remember them."""
    return {}, {
        "held": s.held.add(n, lambda x: s.has(n, x)),
        "has": s.has.remove(n, lambda x: x != empty()),
    }


rules = [learn_term, ask, grant, win, propose, change, store, acknowledge, commit, delete]


def safety(s):
    return {
        "I-R1 one leader per term": ForAll(
            lambda c, d, t, q, r: Implies(And(s.won(c, t, q), s.won(d, t, r)), c == d)),
        "I-R4 later leaders have what was committed": ForAll(
            lambda u, e, c, q: Implies(And(s.counted(e), before(term(e), u), s.won(c, u, q)), s.led(u, e))),
        "all that is committed is of one log": ForAll(
            lambda e, f: Implies(And(s.counted(e), s.counted(f)), one_log(e, f))),
    }


def invariants(s):
    def made(e):
        return s.led(term(e), e)

    return {
        # Terms and votes.
        "who votes is in that term": ForAll(
            lambda n, t, c: Implies(s.vote(n, t, c), And(s.reached(n, t), s.reached(c, t)))),
        "one vote per term": ForAll(lambda n, t, c, d: Implies(And(s.vote(n, t, c), s.vote(n, t, d)), c == d)),
        "who asks has a log of an earlier term": ForAll(
            lambda c, t, f: Implies(s.asked(c, t, f), And(s.reached(c, t), made(f), before(term(f), t)))),
        "who asks has one log": ForAll(lambda c, t, e, f: Implies(And(s.asked(c, t, e), s.asked(c, t, f)), e == f)),
        "leaders have their votes": ForAll(
            lambda c, t, q, n: Implies(And(s.won(c, t, q), member(n, q)), s.vote(n, t, c))),
        "leaders have a log": ForAll(lambda c, t, q: Implies(s.won(c, t, q), s.led(t, empty()))),
        "a term is won once": ForAll(lambda c, d, t, q, r: Implies(And(s.won(c, t, q), s.won(d, t, r)), c == d)),
        "a quorum elected each leader": ForAll(
            lambda t: Implies(And(s.led(t, empty()), before(first(), t)), Exists(
                lambda c, q, k: And(s.won(c, t, q), s.began(t, k), is_quorum(q, k))))),
        # Logs.
        "logs have their prefixes": ForAll(lambda n, e, x: Implies(And(s.has(n, e), upto(x, e)), s.has(n, x))),
        "logs of leaders have their prefixes": ForAll(
            lambda t, e, x: Implies(And(s.led(t, e), upto(x, e)), s.led(t, x))),
        "a leader has one log": ForAll(lambda t, e, f: Implies(And(s.led(t, e), s.led(t, f)), one_log(e, f))),
        "entries come from the leader of their term": ForAll(lambda n, e: Implies(s.has(n, e), made(e))),
        "leaders have theirs from there, and none of later terms": ForAll(
            lambda t, e: Implies(s.led(t, e), And(made(e), Not(before(t, term(e)))))),
        "who has an entry is in its term or a later one": ForAll(
            lambda n, e: Implies(s.has(n, e), Exists(lambda t: And(s.reached(n, t), Not(before(t, term(e))))))),
        "who acknowledges is in that term": ForAll(
            lambda n, e: Implies(s.ack(n, e), And(made(e), s.reached(n, term(e))))),
        # Configurations.
        "configurations and what is counted come from leaders": ForAll(
            lambda e: Implies(Or(s.config(e), s.counted(e)), made(e))),
        "each configuration but the first follows one": ForAll(
            lambda k: Implies(And(s.config(k), k != empty()), Exists(lambda p, b: s.follows(k, p, b)))),
        "the one before was committed, in the same term": ForAll(
            lambda k, p, b: Implies(s.follows(k, p, b), And(
                s.config(k), newest(s, p, lambda x: shorter(x, k)), old(k) == new(p),
                s.counted(b), term(b) == term(k), upto(p, b), shorter(b, k)))),
        "leaders were elected under their newest configuration": ForAll(
            lambda t, k: Implies(s.began(t, k), newest(s, k, lambda x: And(s.led(t, x), before(term(x), t))))),
        "a quorum acknowledged what was counted": ForAll(
            lambda e: Implies(s.counted(e), Exists(lambda k, q: s.under(e, k, q)))),
        "it was one of a configuration no older than the entry": ForAll(
            lambda e, k, q: Implies(s.under(e, k, q), And(
                s.counted(e), s.config(k), s.led(term(e), k), is_quorum(q, k),
                ForAll(lambda n: Implies(member(n, q), s.ack(n, e))),
                ForAll(lambda x: Implies(And(s.config(x), upto(x, e)), upto(x, k)))))),
        "that configuration was appended before the entry was counted": ForAll(
            lambda e, k, q, p, b: Implies(And(s.under(e, k, q), s.follows(k, p, b)), shorter(b, e))),
        # An acknowledged entry is given up only for a leader that lacks it.
        "who acknowledged an entry keeps it, unless a leader lacks it": ForAll(
            lambda n, e: Implies(s.ack(n, e), Or(
                s.has(n, e), s.held(n, e), Exists(lambda v: And(s.reached(n, v), lacks(s, v, e)))))),
        "and votes only for who has it": ForAll(
            lambda n, e, u, c, f: Implies(And(s.ack(n, e), before(term(e), u), s.vote(n, u, c), s.asked(c, u, f)), Or(
                upto(e, f), Exists(lambda v: And(Not(before(u, v)), lacks(s, v, e)))))),
        "so it did not elect the first leader that lacks it": ForAll(
            lambda n, e, u, c, q: Implies(And(s.ack(n, e), s.won(c, u, q), member(n, q), lacks(s, u, e)), Exists(
                lambda v: And(before(v, u), lacks(s, v, e))))),
        "no leader lacks what was counted": ForAll(lambda e, u: Implies(s.counted(e), Not(lacks(s, u, e)))),
    }


def before_a_win(s, c, t, q, f, k, z):
    return {
        "a winner has all that earlier terms committed": Not(misses(s, t, f, z)),
        "the configurations of two winners of a term are of one log": ForAll(
            lambda l: Implies(s.began(t, l), one_log(k, l))),
        "they have a set of voters in common": ForAll(
            lambda l: Implies(s.began(t, l), Or(k == l, old(k) == new(l), old(l) == new(k)))),
        "their quorums share a server": ForAll(lambda l, r: Implies(And(s.began(t, l), is_quorum(r, l)), meet(q, r))),
        "it cannot have voted for both": ForAll(lambda d, r: Implies(s.won(d, t, r), Not(meet(q, r)))),
        "so the term of a winner had no leader": Not(s.led(t, empty())),
    }


lemmas = {win: before_a_win}
is_circular = True  # for every configuration there is an earlier one: see fragment.py
