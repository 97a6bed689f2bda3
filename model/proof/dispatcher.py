"""One node's dispatcher, for any number of groups, incarnations, connections and frames.

A *life* is what one start of a group gives: it runs, ends, and never runs again. The rules are the actions of
tla/Dispatcher.tla, under their names there; docs/verify/tla.md says which functions they are. In the code, finding a mailbox,
putting a frame into it and handling it happen in one turn of the event loop. Here anything may come between.
"""

from logic import And, Implies, Not, Or, Protocol, anything

protocol = Protocol(group="g h", incarnation="i j", life="l k", connection="c", frame="f")
ForAll, Exists = protocol.ForAll, protocol.Exists

group = protocol.constant("group", "life", gives="group")
incarnation = protocol.constant("incarnation", "life", gives="incarnation")
to_group = protocol.constant("to_group", "frame", gives="group")
to_incarnation = protocol.constant("to_incarnation", "frame", gives="incarnation")

protocol.relation("runs", "life")
protocol.relation("ran", "life")  # it runs, or has ended
protocol.relation("data", "group", "incarnation")  # the disk has data of this incarnation
protocol.relation("tombstone", "group", "incarnation")  # it was removed permanently
protocol.relation("wiped", "group", "incarnation")  # its data were deleted. No rule asks for it
protocol.relation("removing", "group")  # a removal has begun and is not finished
protocol.relation("stopped", "group")  # likewise, and nothing of the group runs any more
protocol.relation("found", "connection", "frame", "life")  # a connection holds a frame, and found this mailbox for it
protocol.relation("mailbox", "life", "frame")
protocol.relation("handled", "life", "frame")


def axioms():
    return []


def initial(s):
    return [
        ForAll(lambda l: Not(Or(s.runs(l), s.ran(l)))),
        ForAll(lambda g, i: Not(Or(s.data(g, i), s.tombstone(g, i), s.wiped(g, i)))),
        ForAll(lambda g: Not(Or(s.removing(g), s.stopped(g)))),
        ForAll(lambda c, f, l: Not(Or(s.found(c, f, l), s.mailbox(l, f), s.handled(l, f)))),
    ]


def is_for(f, l):
    """Whether the frame names the group and the incarnation of this life."""
    return And(group(l) == to_group(f), incarnation(l) == to_incarnation(f))


def register(s, l):
    """A group is started."""
    return {
        "this life has not run": Not(s.ran(l)),
        "nothing of this group runs": ForAll(lambda k: Implies(s.runs(k), group(k) != group(l))),
        "no removal of this group is under way": Not(s.removing(group(l))),
        "this incarnation was not removed": Not(s.tombstone(group(l), incarnation(l))),
        "no other incarnation has data": ForAll(lambda j: Implies(s.data(group(l), j), incarnation(l) == j)),
    }, {
        "runs": s.runs.add(l),
        "ran": s.ran.add(l),
        "data": s.data.add(group(l), incarnation(l)),
    }


def ends(s, l):
    return {"runs": s.runs.remove(l), "mailbox": s.mailbox.remove(l, anything)}


def deregister(s, l):
    """A group is stopped; it may be started again."""
    return {
        "it runs": s.runs(l),
        "it is not being removed": Not(s.removing(group(l))),
    }, ends(s, l)


def entomb(s, l):
    """The first step of a permanent removal: the tombstone is durable."""
    return {
        "it runs": s.runs(l),
        "it is not being removed": Not(s.removing(group(l))),
    }, {
        "tombstone": s.tombstone.add(group(l), incarnation(l)),
        "removing": s.removing.add(group(l)),
    }


def leave(s, l):
    """The second step: the group is stopped."""
    return {
        "it runs": s.runs(l),
        "it is being removed": s.removing(group(l)),
    }, ends(s, l) | {"stopped": s.stopped.add(group(l))}


def wipe(s, g):
    """The last step: its data are deleted."""
    return {
        "nothing of it runs any more": s.stopped(g),
    }, {
        "wiped": s.wiped.add(g, lambda i: s.data(g, i)),
        "data": s.data.remove(g, anything),
        "removing": s.removing.remove(g),
        "stopped": s.stopped.remove(g),
    }


def crash(s):
    """All that ran is gone. The start goes on with the removals whose tombstones it finds, before the port opens."""

    def is_left(g):
        return Exists(lambda i: And(s.data(g, i), s.tombstone(g, i)))

    return {}, {
        "runs": s.runs.remove(anything),
        "mailbox": s.mailbox.remove(anything, anything),
        "found": s.found.remove(anything, anything, anything),
        "removing": s.removing.remove(anything).add(is_left),
        "stopped": s.stopped.remove(anything).add(is_left),
    }


def lookup(s, c, f, l):
    """A connection finds the mailbox for a frame that it has read."""
    return {
        "it runs": s.runs(l),
        "the frame names its group and incarnation": is_for(f, l),
    }, {"found": s.found.add(c, f, l)}


def put(s, c, f, l):
    """The frame goes into the mailbox. Meanwhile that life may have ended, and another one of its group begun."""
    return {
        "the connection found this mailbox": s.found(c, f, l),
        "it still runs": s.runs(l),
    }, {"mailbox": s.mailbox.add(l, f)}


def deliver(s, l, f):
    """The group handles the frame."""
    return {
        "the frame is in its mailbox": s.mailbox(l, f),
    }, {"handled": s.handled.add(l, f), "mailbox": s.mailbox.remove(l, f)}


rules = [register, deregister, entomb, leave, wipe, crash, lookup, put, deliver]


def safety(s):
    """What users rely on, under the ids of docs/verify/invariants.md."""
    return {
        "I-D1 a group handles only frames that name it and its incarnation": ForAll(
            lambda l, f: Implies(s.handled(l, f), is_for(f, l))),
        "I-D3 of each group at most one life runs": ForAll(
            lambda l, k: Implies(And(s.runs(l), s.runs(k), group(l) == group(k)), l == k)),
        "I-D3 what was wiped never runs again": ForAll(
            lambda l: Implies(s.runs(l), Not(s.wiped(group(l), incarnation(l))))),
        "I-D7 nothing waits for a life that has ended": ForAll(lambda l, f: Implies(s.mailbox(l, f), s.runs(l))),
    }


def invariants(s):
    """Why that is so: each step keeps all of this, and the safety properties follow from it."""
    return safety(s) | {
        "frames find their life": ForAll(
            lambda c, f, l: Implies(Or(s.found(c, f, l), s.mailbox(l, f)), is_for(f, l))),
        "who runs has data": ForAll(lambda l: Implies(s.runs(l), s.data(group(l), incarnation(l)))),
        "data are of one incarnation": ForAll(lambda g, i, j: Implies(And(s.data(g, i), s.data(g, j)), i == j)),
        "what was wiped has a tombstone": ForAll(lambda g, i: Implies(s.wiped(g, i), s.tombstone(g, i))),
        "data with a tombstone are being removed": ForAll(
            lambda g, i: Implies(And(s.data(g, i), s.tombstone(g, i)), s.removing(g))),
        "only data with a tombstone are being removed": ForAll(
            lambda g, i: Implies(And(s.data(g, i), s.removing(g)), s.tombstone(g, i))),
        "who is stopped for good does not run": ForAll(lambda l: Implies(s.stopped(group(l)), Not(s.runs(l)))),
        "who is stopped for good is being removed": ForAll(lambda g: Implies(s.stopped(g), s.removing(g))),
    }
