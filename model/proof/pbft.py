"""Agreement of a PBFT over one growing log, for any number of members, views and entries, some members of which lie.

`spec::pbft` implements it. It differs from Castro and Liskov, "Practical Byzantine Fault Tolerance" (1999),
in that members agree on the ends of one log, not on numbered slots:

- The primary of a view proposes a longer log. Members sign PREPARE for its end, and go on.
- A quorum of PREPAREs for the same end in the same view is a *certificate*. Who has one locks it: it signs COMMIT.
- A quorum of COMMITs commits that end, and the log before it.
- To change the view, members sign VIEW-CHANGE with their highest lock. The next view begins with the highest lock of a
  quorum, by view first, then by index.
- Within a view, a certificate replaces entries that contradict it: a lying primary may have sent them.

An entry stands for the log that ends with it, as in raft.py. Liars sign anything; nobody can sign for others. Of
quorums it is known that any two share a member that does not lie, which n members have if at most (n - 1) / 3 lie and a
quorum is more than (n + liars) / 2.
"""

from logic import And, Implies, Not, Or, Protocol, anything

protocol = Protocol(server="n m", quorum="q r", view="t u v w", entry="b e f g x y z", index="i j k")
ForAll, Exists = protocol.ForAll, protocol.Exists

member = protocol.constant("member", "server", "quorum")
honest = protocol.constant("honest", "server")
before = protocol.constant("before", "view", "view")
first = protocol.constant("first", gives="view")  # nobody takes part in it
below = protocol.constant("below", "index", "index")
upto = protocol.constant("upto", "entry", "entry")
empty = protocol.constant("empty", gives="entry")
index = protocol.constant("index", "entry", gives="index")

protocol.relation("left", "server", "view")  # left(n, v): n promised a view later than v
protocol.relation("entered", "server", "view")  # entered(n, v): n took part in v
protocol.relation("end", "server", "view", "entry")  # end(n, v, e): in view v the log of n ends with e
protocol.relation("prepare", "server", "view", "entry")  # signed and sent
protocol.relation("commit", "server", "view", "entry")  # likewise: a lock
protocol.relation("change", "server", "view")  # change(n, v): n signed VIEW-CHANGE for v, with its highest lock
protocol.relation("certificate", "view", "entry")  # a quorum signed PREPARE for this end in this view
protocol.relation("begins", "view", "entry")  # the primary can show that v begins with e. A liar may show several
# No rule asks for these.
protocol.relation("begun", "view")  # there is a NEW-VIEW for this view
protocol.relation("refuted", "view", "entry")  # a certificate of this view contradicts this end
protocol.relation("held", "server", "view", "entry")  # held(n, v, e): n signed for a certificate that refuted e


def axioms():
    return [
        ForAll(lambda t, u, v: Implies(And(before(t, u), before(u, v)), before(t, v))),
        ForAll(lambda t: And(Not(before(t, t)), Not(before(t, first())))),
        ForAll(lambda t, u: Or(before(t, u), t == u, before(u, t))),
        ForAll(lambda i, j, k: Implies(And(below(i, j), below(j, k)), below(i, k))),
        ForAll(lambda i: Not(below(i, i))),
        ForAll(lambda i, j: Or(below(i, j), i == j, below(j, i))),
        ForAll(lambda e: And(upto(e, e), upto(empty(), e))),
        ForAll(lambda x, y, z: Implies(And(upto(x, y), upto(y, z)), upto(x, z))),
        ForAll(lambda x, y: Implies(And(upto(x, y), upto(y, x)), x == y)),
        ForAll(lambda x, y, z: Implies(And(upto(x, z), upto(y, z)), one_log(x, y))),
        ForAll(lambda x, y: Implies(upto(x, y), Or(x == y, below(index(x), index(y))))),
        # All that is known of quorums.
        ForAll(lambda q, r: Exists(lambda n: And(honest(n), member(n, q), member(n, r)))),
    ]


def one_log(x, y):
    return Or(upto(x, y), upto(y, x))


def initial(s):
    return [
        ForAll(lambda v, e: s.certificate(v, e) == And(v == first(), e == empty())),
        ForAll(lambda n, v: Not(Or(s.left(n, v), s.entered(n, v), s.change(n, v)))),
        ForAll(lambda n, v, e: Not(Or(s.end(n, v, e), s.prepare(n, v, e), s.commit(n, v, e), s.held(n, v, e)))),
        ForAll(lambda v, e: Not(Or(s.begins(v, e), s.begun(v), s.refuted(v, e)))),
    ]


def enters(s, n, v):
    return s.left.add(n, lambda u: before(u, v))


def takes(s, n, v, e):
    """In view v the log of n ends with e from now on, and n signs PREPARE for it."""
    return {"end": s.end.remove(n, v, anything).add(n, v, e), "prepare": s.prepare.add(n, v, e)}


def lie_prepare(s, n, v, e):
    return {"n lies": Not(honest(n))}, {"prepare": s.prepare.add(n, v, e)}


def lie_commit(s, n, v, e):
    return {"n lies": Not(honest(n))}, {"commit": s.commit.add(n, v, e)}


def leave(s, n, v):
    """n leaves all views before v, and signs VIEW-CHANGE with its highest lock."""
    return {
        "n has not left v": Not(s.left(n, v)),
    }, {"left": enters(s, n, v), "change": s.change.add(n, v)}


def certify(s, v, e, q):
    """Somebody has collected a quorum of PREPAREs for one end."""
    return {
        "members take part in v": before(first(), v),
        "all of q signed PREPARE for e in v": ForAll(lambda n: Implies(member(n, q), s.prepare(n, v, e))),
    }, {
        "certificate": s.certificate.add(v, e),
        "refuted": s.refuted.add(v, lambda x: Not(one_log(e, x))),
        "held": s.held.add(lambda n: s.prepare(n, v, e), v, lambda x: Not(one_log(e, x))),
    }


def new_view(s, v, q, w, b):
    """View v can begin with b, the highest lock that q told; it is of view w. A liar tells a certificate, too."""

    def is_lower(t, e):
        return Or(before(t, w), And(t == w, Not(below(index(b), index(e)))))

    return {
        "b has a certificate of an earlier view": And(s.certificate(w, b), before(w, v)),
        "all of q signed VIEW-CHANGE for v": ForAll(
            lambda n: Implies(And(member(n, q), honest(n)), s.change(n, v))),
        "no lock of q is higher": ForAll(lambda n, t, e: Implies(
            And(member(n, q), honest(n), before(t, v), s.commit(n, t, e)), is_lower(t, e))),
    }, {"begins": s.begins.add(v, b), "begun": s.begun.add(v)}


def enter(s, n, v, b):
    """n begins to take part in v."""
    return {
        "n does not lie": honest(n),
        "v can begin with b": s.begins(v, b),
        "n has not left v": Not(s.left(n, v)),
        "n has not entered v": Not(s.entered(n, v)),
    }, {"left": enters(s, n, v), "entered": s.entered.add(n, v)} | takes(s, n, v, b)


def follow(s, n, v, e, f):
    """The log of n grows from e to f, whoever proposed that."""
    return {
        "n does not lie": honest(n),
        "the log of n ends with e": s.end(n, v, e),
        "n has not left v": Not(s.left(n, v)),
        "f is e and more": upto(e, f),
    }, takes(s, n, v, f)


def switch(s, n, v, e, g):
    """A certificate of this view replaces what contradicts it in the log of n."""
    return {
        "n does not lie": honest(n),
        "the log of n ends with e": s.end(n, v, e),
        "n has not left v": Not(s.left(n, v)),
        "g has a certificate of v": s.certificate(v, g),
        "g contradicts e": Not(one_log(e, g)),
    }, takes(s, n, v, g)


def lock(s, n, v, e):
    """n locks a certificate of this view, and signs COMMIT."""
    return {
        "n does not lie": honest(n),
        "members take part in v": before(first(), v),
        "e has a certificate of v": s.certificate(v, e),
        "n has not left v": Not(s.left(n, v)),
    }, {"commit": s.commit.add(n, v, e)}


rules = [lie_prepare, lie_commit, leave, certify, new_view, enter, follow, switch, lock]


def safety(s):
    def committed(v, e, q):
        return ForAll(lambda n: Implies(member(n, q), s.commit(n, v, e)))

    return {
        "certificates of a view are of one log": ForAll(
            lambda v, e, f: Implies(And(s.certificate(v, e), s.certificate(v, f)), one_log(e, f))),
        "all that is committed is of one log": ForAll(
            lambda v, u, e, f, q, r: Implies(And(committed(v, e, q), committed(u, f, r)), one_log(e, f))),
    }


def invariants(s):
    """Why that is so: each step keeps all of this, and the safety properties follow from it."""

    def may_yet(v, e, q):
        """q may have committed e in v, or may do so later: nobody honest in it has left v without a lock of e there."""
        return ForAll(lambda n: Implies(And(member(n, q), honest(n), s.left(n, v)), s.commit(n, v, e)))

    return {
        "views only rise": ForAll(lambda n, t, u: Implies(And(s.left(n, u), before(t, u)), s.left(n, t))),
        "who is in a view left those before": ForAll(
            lambda n, t, u: Implies(And(Or(s.entered(n, u), s.change(n, u)), before(t, u)), s.left(n, t))),
        "who has an end in a view entered it": ForAll(lambda n, v, e: Implies(s.end(n, v, e), s.entered(n, v))),
        "nobody takes part in the first view": ForAll(
            lambda n, e: And(Not(s.entered(n, first())), Implies(honest(n), Not(s.commit(n, first(), e))))),
        "the first view never begins": ForAll(lambda b: Not(s.begins(first(), b))),
        "a member has one end in a view": ForAll(
            lambda n, v, e, f: Implies(And(s.end(n, v, e), s.end(n, v, f)), e == f)),
        "who signs PREPARE entered the view": ForAll(
            lambda n, v, e: Implies(And(honest(n), s.prepare(n, v, e)), s.entered(n, v))),
        # Certificates of a view are of one log.
        "certificates refute what contradicts them": ForAll(
            lambda v, e, f: Implies(And(s.certificate(v, e), Not(one_log(e, f))), s.refuted(v, f))),
        "what is refuted has no certificate": ForAll(lambda v, e: Implies(s.refuted(v, e), Not(s.certificate(v, e)))),
        "and gets no quorum": ForAll(lambda v, e, q: Implies(s.refuted(v, e), Exists(
            lambda n: And(member(n, q), honest(n), Not(s.prepare(n, v, e)), s.held(n, v, e))))),
        "who signed for an end has it, or it was refuted": ForAll(lambda n, v, e, f: Implies(
            And(honest(n), s.prepare(n, v, e), s.end(n, v, f)), Or(upto(e, f), s.refuted(v, e)))),
        "who signed for two logs saw one refuted": ForAll(lambda n, v, e, f: Implies(
            And(honest(n), s.prepare(n, v, e), s.prepare(n, v, f)),
            Or(one_log(e, f), s.refuted(v, e), s.refuted(v, f)))),
        "who refuted an end has another log": ForAll(lambda n, v, e, f: Implies(
            And(honest(n), s.held(n, v, e), s.end(n, v, f)), Not(one_log(e, f)))),
        "and keeps to it": ForAll(lambda n, v, e, f, g: Implies(
            And(honest(n), s.held(n, v, e), s.end(n, v, f), Not(s.refuted(v, g)), Not(one_log(f, g))),
            Not(one_log(e, g)))),
        "who refuted an end is in the view": ForAll(
            lambda n, v, e: Implies(And(honest(n), s.held(n, v, e)), s.entered(n, v))),
        # Certificates and views.
        "certificates have their signatures": ForAll(
            lambda v, e: Implies(And(s.certificate(v, e), before(first(), v)), Exists(
                lambda q: ForAll(lambda n: Implies(member(n, q), s.prepare(n, v, e)))))),
        "the first view has the empty log": ForAll(lambda e: Implies(s.certificate(first(), e), e == empty())),
        "locks are certificates": ForAll(
            lambda n, v, e: Implies(And(honest(n), s.commit(n, v, e)), s.certificate(v, e))),
        "who is in a view was shown its beginning": ForAll(lambda n, v, b: And(
            Implies(s.begins(v, b), s.begun(v)), Implies(And(honest(n), s.entered(n, v)), s.begun(v)))),
        "a quorum changed to a view that has begun": ForAll(lambda v: Implies(s.begun(v), Exists(
            lambda q: ForAll(lambda n: Implies(And(member(n, q), honest(n)), s.change(n, v)))))),
        # The heart of it: what may be committed is in all that later views do.
        "later views begin with it": ForAll(lambda v, u, e, b, q: Implies(
            And(may_yet(v, e, q), before(v, u), s.begins(u, b)), upto(e, b))),
        "later votes are for it": ForAll(lambda v, u, e, f, q, n: Implies(
            And(may_yet(v, e, q), before(v, u), honest(n), s.prepare(n, u, f)), upto(e, f))),
        "later certificates are for it": ForAll(lambda v, u, e, f, q: Implies(
            And(may_yet(v, e, q), before(v, u), s.certificate(u, f)), upto(e, f))),
        "later logs have it": ForAll(lambda v, u, e, f, q, n: Implies(
            And(may_yet(v, e, q), before(v, u), honest(n), s.end(n, u, f)), upto(e, f))),
    }
