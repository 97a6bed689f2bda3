"""Finds rules of pbft.py that explain what was seen of a group.

Nobody says which rule was followed. What is seen are the disks of members that do not lie, what they sign, and what
they take for committed (`model/src/pbft/steps.rs`). Members that lie have signed everything.
"""

from collections import Counter, defaultdict
from itertools import combinations, product

import pbft
from judge import Refused
from logic import finite_state


def is_prefix(x, y):
    return y[:len(x)] == x


def is_log(log):
    """Each entry is a byte: the view that made it, and a number. Views only rise."""
    return all(one >> 4 <= other >> 4 for one, other in zip(log, log[1:]))


class Judge:
    """Finds rules for what was seen. States are values: the same one may be gone on from several times."""

    protocol = pbft

    def __init__(self, members, liars, quorum, views, length):
        self.taken, self.quorums = Counter(), [frozenset(q) for q in combinations(members, quorum)]
        made = [view << 4 | number for view in range(1, views + 1) for number in (1, 2)]
        logs = [log for size in range(length + 1) for log in product(made, repeat=size) if is_log(log)]
        self.things = {"server": members, "quorum": self.quorums, "view": list(range(views + 1)), "entry": logs,
                       "index": list(range(length + 1))}
        s = finite_state(pbft.protocol, self.things, {
            "member": lambda server, quorum: server in quorum,
            "honest": lambda server: server not in liars,
            "before": int.__lt__,
            "first": lambda: 0,
            "below": int.__lt__,
            "upto": is_prefix,
            "empty": lambda: (),
            "index": len,
        })
        s = s.after({"certificate": s.certificate.add(0, ())})
        for formula in [*pbft.axioms(), *pbft.initial(s), *pbft.invariants(s).values()]:
            assert formula
        # Members that lie sign everything, and the others know that view 1 begins with the empty log.
        for n, v, e in product(liars, self.things["view"], logs):
            s = self.take(self.take(s, pbft.lie_prepare, (n, v, e)), pbft.lie_commit, (n, v, e))
        honest = [n for n in members if n not in liars]
        for n in honest:
            s = self.take(s, pbft.leave, (n, 1))
        for n in honest:
            s = self.enter(s, n, 1, ())
        self.start = self.certify(s)

    def see(self, s, kind, *values):
        """The state behind something that was seen."""
        return getattr(self, kind)(s, *values)

    def take(self, s, rule, *choices):
        """The state behind a step by a rule, with the first parameters that it allows."""
        refused = []
        for parameters in choices:
            conditions, changes = rule(s, *parameters)
            refused = [condition for condition, holds in conditions.items() if not holds]
            if not refused:
                self.taken[rule.__name__] += 1
                return s.after(changes)
        why = f"not true: {'; '.join(refused)}" if refused else "nothing fits"
        raise Refused(f'"{rule.__name__}" is not allowed: {why}')

    def certify(self, s):
        """Whatever has a quorum of signatures has a certificate."""
        signers = defaultdict(set)
        for n, v, e in s.prepare:
            signers[v, e].add(n)
        for (v, e), members in sorted(signers.items()):
            q = next((q for q in self.quorums if q <= members), None)
            if q and v > 0 and not s.certificate(v, e):
                s = self.take(s, pbft.certify, (v, e, q))
        return s

    def enter(self, s, n, v, b):
        if not s.begins(v, b):
            shown = sorted((w for w, e in s.certificate if e == b and w < v), reverse=True)
            s = self.take(s, pbft.new_view, *((v, q, w, b) for w in shown for q in self.quorums))
        return self.take(s, pbft.enter, (n, v, b))

    def disk_of(self, s, n):
        """View, whether it takes part in it, lock and log: the last one is not known before it takes part."""
        view = max(v for m, v in s.left if m == n) + 1
        lock = max(((v, e) for m, v, e in s.commit if m == n), key=lambda lock: (lock[0], len(lock[1])), default=(0, ()))
        return view, s.entered(n, view), lock, next((e for m, v, e in s.end if (m, v) == (n, view)), None)

    # What can be seen.

    def disk(self, s, n, view, entered, lock, log):
        """Writes became durable."""
        lock, log = (lock[0], tuple(lock[1])), tuple(log)
        before, was_in, locked, end = self.disk_of(s, n)
        if view > before and not entered:
            s = self.take(s, pbft.leave, (n, view))
        elif entered and not (was_in and view == before):
            s = self.enter(s, n, view, log)
        elif entered and log != end:
            s = self.take(s, pbft.follow if is_prefix(end, log) else pbft.switch, (n, view, end, log))
        s = self.certify(s)
        if lock != locked:
            s = self.take(s, pbft.lock, (n, *lock))
        by_rules = self.disk_of(s, n)
        if by_rules != (view, entered, lock, log if entered else None):
            raise Refused(f"its disk has view {view}, lock {lock}, {log}; by the rules {by_rules}")
        return s

    def prepares(self, s, n, view, log):
        if not s.prepare(n, view, tuple(log)):
            raise Refused(f"it signs PREPARE for {log} in view {view}, and its disk does not have that")
        return s

    def commits(self, s, n, view, log):
        if not s.commit(n, view, tuple(log)):
            raise Refused(f"it signs COMMIT for {log} in view {view}, and its disk has no such lock")
        return s

    def changes(self, s, n, view, lock):
        highest = self.disk_of(s, n)[2]
        if not s.change(n, view) or highest != (lock[0], tuple(lock[1])):
            raise Refused(f"it signs VIEW-CHANGE for {view} with lock {lock}; its disk has {highest}")
        return s

    def decides(self, s, n, log):
        """It takes a log for committed. No rule says so: it follows from what others signed."""
        log = tuple(log)
        if not any(all(s.commit(m, v, log) for m in q) for v in self.things["view"][1:] for q in self.quorums):
            raise Refused(f"it takes {log} for committed, and no quorum does")
        return s
