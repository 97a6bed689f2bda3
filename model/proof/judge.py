"""Finds rules of raft.py that explain what was seen of a group.

Nobody says which rule was followed. What is seen are disks, messages that leave, what clients hear, and the logs that
leaders have in memory (`model/src/raft/observation.rs`). So whoever relies on something that is not on a disk yet is
refused.
"""

from collections import Counter
from itertools import combinations
from typing import NamedTuple

import raft
from logic import Finite, anything, finite_state


class Refused(Exception):
    """No rule explains what was seen."""


class Log(NamedTuple):
    """A log, of which only the terms are known: how long it is, and where each term begins."""

    length: int = 0
    runs: tuple = ()

    @property
    def term(self):
        return self.runs[-1][0] if self.runs else 0

    def upto(self, length):
        return Log(length, tuple(run for run in self.runs if run[1] <= length))

    def append(self, term):
        length = self.length + 1
        return Log(length, self.runs if term == self.term else (*self.runs, (term, length)))

    def __repr__(self):
        return f"entry {self.length} of term {self.term}" if self.runs else "the empty log"


def is_prefix(x, y):
    return x.length <= y.length and y.upto(x.length) == x


def longest(logs):
    return max(logs, key=lambda log: log.length, default=None)


class Judge:
    """Finds rules for what was seen. States are values: the same one may be gone on from several times."""

    protocol = raft

    def __init__(self, members):
        self.is_alone, self.taken, empty = len(members) == 1, Counter(), Log()
        self.quorums = [frozenset(quorum) for quorum in combinations(members, len(members) // 2 + 1)]
        self.things = {
            "server": members, "quorum": self.quorums, "term": [0], "entry": [empty], "index": [0], "read": []}
        self.met = {empty}  # what things["entry"] has
        state = finite_state(raft.protocol, self.things, {
            "member": lambda server, quorum: server in quorum,
            "before": int.__lt__,
            "first": lambda: 0,
            "below": int.__lt__,
            "upto": is_prefix,
            "empty": lambda: empty,
            "term": lambda log: log.term,
            "index": lambda log: log.length,
        })
        self.start = state.after({"led": state.led.add(0, empty), "has": state.has.add(anything, empty)})
        for formula in [*raft.axioms(), *raft.initial(self.start), *raft.invariants(self.start).values()]:
            assert formula

    def see(self, s, kind, *values):
        """The state behind something that was seen."""
        return getattr(self, kind)(s, *values)

    def take(self, s, rule, *choices):
        """The state behind a step by a rule, with the first parameters that it allows."""
        refused = []
        for parameters in choices:
            for log in parameters:
                if isinstance(log, Log) and log not in self.met:
                    s = self.meet(s, log)
            conditions, changes = rule(s, *parameters)
            refused = [condition for condition, holds in conditions.items() if not holds]
            if not refused:
                self.taken[rule.__name__] += 1
                return s.after(changes) if changes else s
        why = f"not true: {'; '.join(refused)}" if refused else "nothing fits"
        raise Refused(f'"{rule.__name__}" is not allowed: {why}')

    # Things that are met for the first time, or again.

    def term(self, term):
        self.things["term"].extend(range(self.things["term"][-1] + 1, term + 1))
        return term

    def read(self, read):
        if read not in self.things["read"]:
            self.things["read"].append(read)
        return read

    def meet(self, s, log):
        """The same state with an entry of which nothing was said so far: whoever has a longer log has it."""
        self.met.add(log)
        self.things["entry"].append(log)

        def with_it(relation):
            new = ((*others, log) for *others, e in relation if is_prefix(log, e))
            return Finite(relation.union(new), relation.columns)

        return s.after({"has": with_it(s.has), "led": with_it(s.led), "ack": with_it(s.ack)})

    def forget(self, s):
        """The same state with only those entries that are the end of something.

        Whoever has the end of a log has all of it, so the others can be met again. Terms that all have left are over;
        only the last one that had a leader may still be named.
        """
        servers = self.things["server"]
        lowest = min(self.disk_of(s, n)[0] for n in servers)
        led = {t: self.led(s, t) for t, _ in s.led}
        last = max((t for t in led if t < lowest), default=0)
        waiting = {p for p, t, _ in s.reads if t >= lowest and not s.served(p)}
        kept = {
            "left": [(n, t) for n, t in s.left if t >= lowest - 1],
            "vote": [(n, t, c) for n, t, c in s.vote if t >= lowest],
            "asked": [(c, t, e) for c, t, e in s.asked if t >= lowest],
            "won": [(c, t, q) for c, t, q in s.won if t >= lowest],
            "led": [(t, e) for t, e in led.items() if t >= last],
            "has": [(n, self.disk_of(s, n)[2]) for n in servers],
            "ack": [(n, t, longest(e for m, u, e in s.ack if (m, u) == (n, t)))
                    for n, t in {(n, t) for n, t, _ in s.ack} if t >= lowest],
            "counted": [(t, longest(e for u, e in s.counted if u == t))
                        for t in {t for t, _ in s.counted} if t >= last],
            "reads": [(p, t, e) for p, t, e in s.reads if p in waiting],
            "heard": [(p, n) for p, n in s.heard if p in waiting],
            "served": [], "applied": [], "due": [],  # no rule asks for these
        }
        ends = {things[-1] for name in ("asked", "led", "has", "ack", "counted", "reads") for things in kept[name]}
        self.met = {Log()}
        self.things["entry"][:] = [Log()]
        self.things["term"][:] = [t for t in self.things["term"] if t >= lowest - 1]
        self.things["read"][:] = [p for p in self.things["read"] if p in waiting]
        s = s.after({name: Finite(tuples, getattr(s, name).columns) for name, tuples in kept.items()})
        for end in ends - self.met:
            s = self.meet(s, end)
        return s

    def log(self, s, base, runs, last):
        """A log of which only the last entry of its snapshot is known, and what comes behind."""
        term, index = base
        longer = (e.upto(index) for _, e in s.led if e.length >= index)
        log = next((log for log in longer if log.term == term), None)
        if log is None:
            raise Refused(f"a snapshot ends with entry {index} of term {term}, which no leader had")
        runs = [(term, first) for term, first in runs if term != log.term]
        return Log(last, (*log.runs, *runs))

    # What relations say, in other words.

    def disk_of(self, s, n):
        """Term, vote and log."""
        term = max((t for m, t in s.left if m == n), default=-1) + 1
        vote = next((c for m, t, c in s.vote if (m, t) == (n, term)), None)
        return term, vote, longest(e for m, e in s.has if m == n)

    def led(self, s, term):
        """The log of a leader; None if there is none."""
        return longest(e for t, e in s.led if t == term)

    def entry(self, s, term, index):
        log = self.led(s, term)
        if log is None or log.length < index:
            raise Refused(f"the leader of term {term} has no entry {index}")
        return log.upto(index)

    # What can be seen.

    def disk(self, s, n, term, vote, shape):
        """A write became durable."""
        log = self.log(s, *shape)
        before, voted, held = self.disk_of(s, n)
        if self.term(term) > before:
            # What it told the leader of its term may still be on its way to the network.
            s, voted = self.tell(s, n, before, held), None
        if vote not in (None, voted) and vote == n:
            s = self.take(s, raft.ask, (n, term, held))
        elif vote not in (None, voted):
            s = self.take(s, raft.grant, *((n, term, vote, e, held) for c, t, e in s.asked if (c, t) == (vote, term)))
        elif term > before:
            s = self.take(s, raft.learn_term, (n, term))
        if log != held:
            if self.is_alone:
                s = self.lead(s, n, term, log)
            s = self.take(s, raft.store, (n, term, log))
        if self.disk_of(s, n) != (term, vote, log):
            raise Refused(f"its disk has term {term}, vote {vote}, {log}; by the rules {self.disk_of(s, n)}")
        return s

    def tell(self, s, n, term, log):
        """n acknowledges what it has of the log of a leader."""
        led = self.led(s, term) if term else None
        if led is None:
            return s
        while not is_prefix(log, led):
            log = log.upto(log.length - 1)
        if s.ack(n, term, log):
            return s
        return self.take(s, raft.acknowledge, (n, term, log))

    def leads(self, s, n, term, shape):
        # Whoever is alone leads as far as its disk: nobody else knows, and a crash takes back what is not there.
        return s if self.is_alone else self.lead(s, n, term, self.log(s, *shape))

    def lead(self, s, n, term, log):
        asked = [e for c, t, e in s.asked if (c, t) == (n, term)]
        if not any((c, t) == (n, term) for c, t, _ in s.won):
            s = self.take(s, raft.win, *((n, term, q, e) for q in self.quorums for e in asked))
        last = self.led(s, term)
        if not is_prefix(last, log):
            raise Refused(f"the leader of term {term} had {last}, and has it no more")
        while last != log:
            longer = log.upto(last.length + 1)
            s = self.take(s, raft.propose, *((c, t, q, longer, last) for c, t, q in s.won if (c, t) == (n, term)))
            last = longer
        return s

    def commits(self, s, n, term, index):
        e = self.entry(s, term, index)
        s = self.tell(s, n, term, self.disk_of(s, n)[2])
        return self.take(s, raft.commit, *((term, e, q) for q in self.quorums))

    def applies(self, s, n, index):
        log = self.disk_of(s, n)[2]
        if log.length < index:
            raise Refused(f"it applies entry {index}, which its disk lacks")
        y = log.upto(index)
        leaders = sorted((t for t in {t for t, _ in s.led} if is_prefix(y, self.led(s, t))), reverse=True)
        counted = sorted((e.length, u, e) for u, e in s.counted if is_prefix(y, e))
        return self.take(s, raft.apply, *((n, t, y, y, u, e) for t in leaders[:1] for _, u, e in counted))

    def asks(self, s, n, term, last):
        if not any((c, t) == (n, term) and [e.term, e.length] == last for c, t, e in s.asked):
            raise Refused(f"it asks for votes in term {term}, and its own vote is not on its disk")
        return s

    def votes(self, s, n, term, candidate):
        if not s.vote(n, term, candidate):
            raise Refused(f"it votes for {candidate} in term {term}, and its disk does not know")
        return s

    def acknowledges(self, s, n, term, index):
        e = self.entry(s, term, index)
        return s if s.ack(n, term, e) else self.take(s, raft.acknowledge, (n, term, e))

    def starts(self, s, n, term, vote, shape):
        if self.disk_of(s, n) != (term, vote, self.log(s, *shape)):
            raise Refused(f"it starts with term {term}, vote {vote}; its disk has {self.disk_of(s, n)}")
        return self.take(s, raft.restart, (n,))

    def reads(self, s, n, term, read, round):
        if self.is_alone:
            return s  # it begins when it is served: nobody else can have written meanwhile
        return self.begin(s, n, term, (*read, round))

    def begin(self, s, n, term, p):
        self.read(p)
        counted = [e for t, e in s.counted if t == term]
        own = self.led(s, term)
        e = longest(counted) or own.upto(own.runs[-1][1])
        return self.take(self.take(s, raft.read, (p, term, e)), raft.confirm, (p, term, e, n))

    def follows(self, s, n, term, round):
        for p, t, e in s.reads:
            if t == term and p[-1] <= round and not s.heard(p, n):
                s = self.take(s, raft.confirm, (p, term, e, n))
        return s

    def serves(self, s, read, index):
        if self.is_alone:
            s = self.begin(s, 1, self.disk_of(s, 1)[0], (*read, 0))
        p, term, e = next(((p, t, e) for p, t, e in s.reads if list(p[:-1]) == read), (None, 0, None))
        if p is None or index < e.length:
            raise Refused(f"a read is answered with entry {index}, and more was committed when it began")
        return self.take(s, raft.serve, *((p, term, e, f, q) for t, f in s.counted if t == term for q in self.quorums))
