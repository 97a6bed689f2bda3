"""The scenario of entries that are committed, but not applied, for scenarios.py.

Node 3 gets back an earlier copy of its state database, as after a power cut, and keeps its log. Whoever opens the
fixture applies that log, and must come to the bytes that the release has written on nodes 1 and 2. So the log has
every kind of entry whose effect depends on when it was proposed.

Node 1 starts late. Until it has connected, the groups keep the rules of release 0.2.
"""

import hashlib
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from build import ROOT
from cluster import Cluster, RefusedError, until
from fixture import ANN, ROOT_USER, Fixture, b64, lasting

KV, CONTRACT = 1, 2
TABLES = f"""[etcd]
default_group = {KV}
[[group]]
id = {KV}
members = [1, 2, 3]
consensus_protocol = "raft"
[[group]]
id = {CONTRACT}
members = [1, 2, 3]
consensus_protocol = "raft"
service = "contract"
genesis = "../contract.toml"
"""
# 128 comparisons of these keys are within the limit of 100,000, but not by the count of release 0.2.
COMPARED_KEYS = 760
COMPARISON = {"key": b64("many/"), "range_end": b64("many0"), "target": "VALUE", "value": ""}
COSTLY_TXN = {"compare": [COMPARISON] * 128, "success": [{"request_put": {"key": b64("costly")}}]}


class Writer:
    """Writes through node 2, and notes the index of each kind of entry."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.entries: list[dict[str, Any]] = []

    def call(self, path: str, body: object, user: dict[str, str] | None = None) -> Any:
        token = self.call("auth/authenticate", user)["token"] if user else ""
        return self.cluster.http(2, f"/v3/{path}", body, token)

    def compact(self, revision: int) -> str:
        """As ann. The native protocol leaves the decision to the log, whereas etcd's API refuses her at once."""
        return self.cluster.run("kv", "compact", revision, "--group", KV, "--user", f"ann:{ANN['password']}")

    def is_denied(self, revision: int) -> bool:
        try:
            self.compact(revision)
        except RefusedError as error:
            return "permission denied" in str(error)
        return False

    def note(self, group: int, commands: dict[str, str], write: Callable[[], object]) -> None:
        """`commands` has a name for each entry that must appear, and how `roadstead log show` begins to describe it."""
        start = self.cluster.http(2, f"/v1/groups/{group}")["commit"] + 1
        if write() is False:
            sys.exit(f"not denied: {list(commands)}")

        def described() -> list[dict[str, Any]]:
            log = self.cluster.http(2, f"/v1/groups/{group}/log?from={start}", token=self.operator())["entries"]
            rest, found = iter(log), []
            for kind, text in commands.items():
                entry = next((it for it in rest if it.get("command", "").startswith(text)), None)
                if entry is None:
                    raise RefusedError(f"no entry for {kind}: {log}")
                found.append({"kind": kind, "group": group, "index": entry["index"], "preview": entry["preview"]})
            return found

        self.entries += until("the entries", described)

    def operator(self) -> str:
        return "Basic " + b64(f"{ROOT_USER['name']}:{ROOT_USER['password']}")

    def write_anonymously(self) -> None:
        put = {"key": b64("ann/leased"), "value": b64("plain"), "lease": 7}
        self.call("lease/grant", {"ID": 7, "TTL": 1_000_000})
        self.note(KV, {"a plain write": "put"}, partial(self.call, "kv/put", put))
        keys = [{"request_put": {"key": b64(f"many/{number}")}} for number in range(COMPARED_KEYS)]
        for start in range(0, COMPARED_KEYS, 128):
            self.call("kv/txn", {"success": keys[start : start + 128]})

    def add_users(self) -> None:
        for user in (ROOT_USER, ANN):
            self.call("auth/role/add", {"name": user["name"]})
            self.call("auth/user/add", user)
            self.call("auth/user/grant", {"user": user["name"], "role": user["name"]})
        own = {"permType": "READWRITE", "key": b64("ann/"), "range_end": b64("ann0")}
        self.call("auth/role/grant", {"name": "ann", "perm": own})
        self.call("auth/enable", {})

    def write_leniently(self) -> None:
        put = {"key": b64("ann/key"), "value": b64("lenient")}
        self.note(KV, {"a user's write by lenient rules": "put"}, partial(self.call, "kv/put", put, ANN))
        # The command logs in only after a refusal.
        kinds = {"an anonymous compaction": "compact", "a user's compaction": "compact"}
        self.note(KV, kinds, partial(self.compact, 3))

    def write_strictly(self) -> None:
        put = {"key": b64("ann/key"), "value": b64("strict")}
        self.note(KV, {"a user's write by strict rules": "put"}, partial(self.call, "kv/put", put, ANN))
        kinds = {"an anonymous compaction": "compact", "a user's compaction that is denied": "compact"}
        self.note(KV, kinds, partial(self.is_denied, 5))
        kinds = {"a user's write that the count of 0.2 refuses": "txn", "a user's exact write": "txn"}
        self.note(KV, kinds, partial(self.call, "kv/txn", COSTLY_TXN, ROOT_USER))
        self.call("auth/disable", {}, ROOT_USER)
        kinds = {"a write that the count of 0.2 refuses": "txn", "an exact write": "txn"}
        self.note(KV, kinds, partial(self.call, "kv/txn", COSTLY_TXN))
        self.call("auth/enable", {})

    def questions(self) -> list[dict[str, Any]]:
        own = {"key": b64("ann/"), "range_end": b64("ann0")}
        reads: list[tuple[str, object, dict[str, str]]] = [
            *(("kv/range", own | {"revision": revision}, ANN) for revision in (3, 0)),
            ("kv/range", {"key": b64("costly")}, ROOT_USER),
            ("kv/range", {"key": b64("many/"), "range_end": b64("many0"), "count_only": True}, ROOT_USER),
            ("lease/timetolive", {"ID": 7, "keys": True}, ROOT_USER),
            ("auth/role/get", {"role": "ann"}, ROOT_USER),
        ]
        return [
            {"post": f"/v3/{path}", "body": body, "user": user, "answer": lasting(self.call(path, body, user))}
            for path, body, user in reads
        ]


def unapplied(cluster: Cluster, _release: str) -> Any:
    """Since 0.4."""
    writer, fixture = Writer(cluster), Fixture(cluster)
    state, copy = cluster.home(3) / "data/state", cluster.home(3) / "copy"
    shutil.copy(ROOT / "docs/examples/services/Token.json", cluster.folder)
    owner = cluster.run("contract", "keys", "contract.key", "--new")
    genesis = f'chain_id = 7400\nhard_fork = "osaka"\n[balances]\n"{owner}" = "{10**24}"\n'
    (cluster.folder / "contract.toml").write_text(genesis)
    cluster.configure(f'{TABLES}genesis_sha256 = "{hashlib.sha256(genesis.encode()).hexdigest()}"\n')
    for node in (2, 3):
        cluster.start(node)
    until("a leader", partial(writer.call, "kv/put", {"key": b64("ann/applied")}))
    cluster.settle()
    cluster.stop(3)
    subprocess.run(["cp", "-a", "--sparse=always", state, copy], check=True)
    cluster.start(3)
    cluster.settle()

    signed = ("--from", "contract.key", "--gas", 5_000_000, "--group", CONTRACT, "--timeout", 30)
    token = cluster.run("contract", "deploy", "Token.json", "Gold", 1000, *signed)
    writer.write_anonymously()
    writer.add_users()
    writer.write_leniently()
    writer.note(CONTRACT, {"the upgrade of a contract group": "upgrade"}, partial(cluster.start, 1))
    until("the strict rules", partial(writer.is_denied, 3))
    writer.write_strictly()
    sent = cluster.run("contract", "send", token, "transfer(address,uint256)", token, 25, *signed)
    fixture.ask("contract", "receipt", sent, "--group", CONTRACT)
    fixture.ask("contract", "call", token, "balanceOf(address)(uint256)", owner, "--group", CONTRACT)
    questions = writer.questions() + fixture.questions
    cluster.settle()
    cluster.kill(3)
    shutil.rmtree(state)
    copy.rename(state)
    # These must keep all that they have applied.
    for node in (1, 2):
        cluster.stop(node)
    return {"groups": [KV, CONTRACT], "unapplied": writer.entries, "questions": questions}
