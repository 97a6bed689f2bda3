"""Whether runs of the code are runs of raft.py or pbft.py: reads what was seen of them, and lets the judge find the rules.

All steps of a model come as a graph, whose states are numbered. Many runs lead to each of them, and the state of the
proof may differ: every one is followed. A recorded run is one line after the other.
"""

import json
import time
from collections import defaultdict, deque

import pbft_judge
from judge import Judge, Refused
from logic import Finite

# Observations after which a run's judge looks what it can forget.
FORGETS_EVERY = 64


class Run:
    """A recorded run: what was seen, in order."""

    def __init__(self, name, members):
        self.name, self.judge, self.refused = name, Judge(members), ""
        self.states, self.steps, self.begin = 0, 0, time.process_time()
        self.state = self.judge.start

    def hear(self, value):
        if self.refused:
            return
        self.steps += 1
        try:
            self.state = self.judge.see(self.state, *value)
        except Refused as refused:
            self.refused = f"step {self.steps}, {json.dumps(value)}: {refused}"
        if self.steps % FORGETS_EVERY == 0:
            self.state = self.judge.forget(self.state)

    def finish(self):
        """All was checked on the way."""


class Model:
    """The steps of a model, and for each of its states those of the proof that runs may reach it with."""

    def __init__(self, name, judge):
        self.name, self.judge, self.refused = name, judge, ""
        self.states, self.steps, self.begin = 0, 0, time.process_time()
        self.observations, self.graph = [], defaultdict(list)
        self.known = {}  # states of the proof, so that equal ones are the same object
        self.behind = {}  # by state and what was seen: the state behind it

    def hear(self, value):
        if isinstance(value[0], str):
            self.observations.append(value)
        else:
            at, to, seen, names = value
            self.graph[at].append((to, tuple(seen), tuple(names)))

    def finish(self):
        try:
            self.follow()
        except Refused as refused:
            self.refused = str(refused)

    def follow(self):
        """Takes every run."""
        start = 0, self.one(self.judge.start)
        reached, open_ = {start}, deque([start])
        while open_:
            at, state = open_.popleft()
            for to, seen, names in self.graph[at]:
                self.steps += 1
                after = state
                for number in seen:
                    after = self.see(at, after, number)
                place = to, self.rename(after, names)
                if to is not None and place not in reached:
                    reached.add(place)
                    open_.append(place)
        self.states = len(reached)

    def one(self, state):
        return self.known.setdefault(tuple(state.__dict__.values()), state)

    def see(self, at, state, number):
        after = self.behind.get((state, number))
        if after is None:
            observation = self.observations[number]
            try:
                after = self.one(self.judge.see(state, *observation))
            except Refused as refused:
                raise Refused(f"from state {at}, {json.dumps(observation)}: {refused}") from None
            self.behind[state, number] = after
        return after

    def rename(self, state, names):
        """The same state with other names for its members: those that the model's state knows them by."""
        if all(name == at for at, name in enumerate(names, 1)):
            return state
        after = self.behind.get((state, names))
        if after is None:
            new = {
                "server": lambda n: names[n - 1],
                "quorum": lambda quorum: next(q for q in self.judge.quorums if q == {names[n - 1] for n in quorum}),
                "read": lambda read: self.judge.read((names[read[0] - 1], *read[1:])),
            }
            after = state.after({
                name: renamed(getattr(state, name), [new.get(kind) for kind in kinds])
                for name, kinds in self.judge.protocol.protocol.state.items() if new.keys() & set(kinds)
            })
            after = self.behind[state, names] = self.one(after)
        return after


def renamed(relation, new):
    """The relation with new names in some of its places."""
    return Finite((tuple(name(thing) if name else thing for name, thing in zip(new, things)) for things in relation),
                  relation.columns)


def read(lines):
    """Runs and models, each heard to its end but not finished."""
    heard = None
    for line in lines:
        value = json.loads(line)
        if isinstance(value, list) and heard:
            heard.hear(value)
            continue
        if not isinstance(value, dict):
            raise ValueError("the first line must say which run or model it is, as `roadstead-model steps` writes it")
        if heard:
            yield heard
        if "run" in value:
            heard = Run(value["run"], value["members"])
        else:
            name, is_pbft = value.pop("model"), "liars" in value
            heard = Model(name, (pbft_judge.Judge if is_pbft else Judge)(**value))
    if heard:
        yield heard
