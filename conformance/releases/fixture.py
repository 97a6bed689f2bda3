"""Makes the fixture of a release with that release's own program.

    python3 conformance/releases/fixture.py RELEASE [PROGRAM]

Without PROGRAM, the release is built from its commit.
It writes impl/tests/released/data/RELEASE.tar.gz: the folders of a cluster that was ended by kill -9, backups, and in
`answers.json` questions with what the release answered. Node 3 misses the second half of the writes, so whoever opens
the fixture applies those commands anew, and must come to the same bytes as the release did.
"""

import base64
import hashlib
import json
import shutil
import subprocess
import sys
import tempfile
from functools import partial
from pathlib import Path
from typing import Any

from archive import pack
from build import RELEASES, ROOT, program
from cluster import Cluster, until

SNAPSHOT, COMPACTED, PLAIN, REMOVED, SECOND_LIFE, LARGE = 1, 2, 3, 5, 6, 7
REPLACED, WITH_LEARNER, RECOVERED, ETCD, ORDERS, PBFT = 8, 9, 10, 11, 12, 13
SERVICES = {
    20: ("contract", "raft"),
    21: ("contract", "pbft"),
    22: ("utxo", "raft"),
    23: ("utxo", "pbft"),
    24: ("ledger", "raft"),
    25: ("ledger", "pbft"),
}
TABLES = "[limits]\nsnapshot_keep_entries = 2\n"
DEFAULT_GROUP = f"[etcd]\ndefault_group = {ETCD}\n"
# Releases 0.2 to 0.4 store these keys in a second group. Later ones refuse this table.
ROUTE = f'[[route]]\nprefix = "/orders/"\ngroup = {ORDERS}\n'
# What in etcd's answers depends on who answers, and when.
PASSING = {"raft_term", "member_id", "TTL"}
ROOT_USER = {"name": "root", "password": "root's password"}
ANN = {"name": "ann", "password": "ann's password"}


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def lasting(answer: Any) -> Any:
    if isinstance(answer, dict):
        return {name: lasting(it) for name, it in answer.items() if name not in PASSING}
    return [lasting(it) for it in answer] if isinstance(answer, list) else answer


class Fixture:
    """What release 0.1 can store."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.run = cluster, cluster.run
        self.kv = [SNAPSHOT, COMPACTED, PLAIN, SECOND_LIFE]
        self.groups: list[int] = []
        self.questions: list[dict[str, Any]] = []

    def add(self, group: int, members: str = "1,2,3", protocol: str = "raft", *more: object) -> None:
        self.run("group", "add", group, "--members", members, "--consensus-protocol", protocol, *more)
        self.groups.append(group)

    def found(self) -> None:
        for group in (SNAPSHOT, COMPACTED, PLAIN, REMOVED, SECOND_LIFE):
            self.add(group)
        for group in (REMOVED, SECOND_LIFE):
            self.run("kv", "put", "gone", "with its group", "--group", group, "--timeout", 20)
            self.run("group", "remove", group, "--yes")
            self.groups.remove(group)
        self.add(SECOND_LIFE, "1,2,3", "raft", "--generation", 2)
        # More than a memtable or a log segment holds, so that both databases have several files.
        self.add(LARGE, "1")
        for number in range(36):
            self.run("kv", "put", f"{number // 6}/{number}", "--group", LARGE, stdin=chr(65 + number) * (1 << 20))

    def write(self, turn: int) -> None:
        for group in self.kv:
            puts = [{"put": {"key": f"k/{turn * 5 + at}/é", "value": f"{group}.{turn} " * at}} for at in range(8)]
            self.run("kv", "txn", "--group", group, stdin=json.dumps({"success": puts}))
            for words in (
                ("put", "again", f"turn {turn}"),
                ("put", f"00ff0{turn}", "0001fe", "--hex"),
                ("put", "deleted", "soon"),
                ("del", "deleted"),
                ("del", f"k/{turn * 5}", "--prefix"),
            ):
                self.run("kv", *words, "--group", group)
        self.run("kv", "compact", 4 * turn, "--group", COMPACTED)

    def snapshots(self) -> list[int]:
        return [SNAPSHOT]

    def change_members(self) -> None:
        """Release 0.1 cannot."""

    def answered(self, *words: object, only: tuple[str, ...] = ()) -> dict[str, Any]:
        """A command with its exit code and its lines of JSON, or `only` some fields of them."""
        ended = self.cluster.attempt(*words, "--json")
        lines = [json.loads(line) for line in ended.stdout.splitlines()]
        answer = [{name: line[name] for name in only} for line in lines] if only else lines
        return {"run": [*map(str, words), "--json"], "code": ended.returncode, "answer": answer}

    def ask(self, *words: object, only: tuple[str, ...] = ()) -> None:
        self.questions.append(self.answered(*words, only=only))

    def record(self) -> None:
        for group in self.kv:
            newest = json.loads(self.run("kv", "range", "--group", group, "--json"))["revision"]
            # Since 0.5, `group recover` skips 10⁹ revisions. No other group gets as far as 50.
            for revision in range(max(1, newest - 50), newest + 2):
                self.ask("kv", "range", "--hex", "--rev", revision, "--group", group)
        for prefix in range(6):
            words = ["kv", "get", f"{prefix}/", "--prefix", "--group", str(LARGE)]
            digest = hashlib.sha256(f"{self.run(*words)}\n".encode()).hexdigest()
            self.questions.append({"run": words, "code": 0, "sha256": digest})

    def make(self) -> None:
        cluster = self.cluster
        cluster.start_all()
        self.found()
        cluster.kill(3)
        cluster.settle()
        self.write(1)
        for group in self.snapshots():
            for node in (1, 2):
                cluster.http(node, f"/v1/groups/{group}/snapshot", {})
        cluster.start(3)
        cluster.settle()
        self.change_members()
        cluster.kill(3)
        self.finish()
        self.record()
        index = {"groups": self.groups, "kv": self.kv, "removed": [REMOVED], "questions": self.questions}
        (cluster.folder / "answers.json").write_text(json.dumps(index | self.backups(), indent=1))

    def finish(self) -> None:
        self.cluster.settle()
        self.write(2)
        self.cluster.settle()

    def backups(self) -> dict[str, Any]:
        return {"backups": []}


class FullFixture(Fixture):
    """What releases since 0.2 can store besides."""

    token = ""
    turn_of_users = 1

    def etcd(self, path: str, body: object) -> Any:
        return self.cluster.http(1, f"/v3/{path}", body, self.token)

    def found(self) -> None:
        super().found()
        for group in (REPLACED, WITH_LEARNER, ETCD, ORDERS):
            self.add(group)
        self.add(PBFT, "1,2,3,4", "pbft")
        self.kv += [REPLACED, WITH_LEARNER, PBFT]
        folder = self.cluster.folder
        shutil.copy(ROOT / "docs/examples/services/Token.json", folder)
        self.owner = self.run("contract", "keys", "contract.key", "--new")
        self.alice, self.bob = (self.run("utxo", "keys", f"{name}.key", "--new") for name in ("alice", "bob"))
        chain = 'chain_id = 7400\nhard_fork = "osaka"\ntimestamp = 1700000000\n'
        (folder / "contract.toml").write_text(f'{chain}[balances]\n"{self.owner}" = "{10**24}"\n')
        (folder / "utxo.toml").write_text(f'[balances]\n"{self.alice}" = 1000000\n')
        for group, (service, protocol) in SERVICES.items():
            genesis = [] if service == "ledger" else ["--genesis", f"{service}.toml"]
            self.add(group, "1,2,3" if protocol == "raft" else "1,2,3,4", protocol, "--service", service, *genesis)
        self.reads: list[tuple[object, ...]] = []

    def write(self, turn: int) -> None:
        super().write(turn)
        self.write_etcd(turn)
        for group, (service, _) in SERVICES.items():
            at = ("--group", group, "--timeout", 30)
            if service == "contract":
                signed: tuple[object, ...] = ("--from", "contract.key", *at)
                token = self.run("contract", "deploy", "Token.json", "Gold", 1000, *signed)
                sent = self.run("contract", "send", token, "transfer(address,uint256)", token, 25, *signed)
                self.reads.append(("contract", "receipt", sent, *at))
                self.reads.append(("contract", "call", token, "balanceOf(address)(uint256)", self.owner, *at))
                continue
            signed = ("--from", "alice.key", *at)
            if service == "ledger":
                signed += ("--asset", self.run("ledger", "create", f"ship {turn}", "--amount", 100, *signed))
            self.run(service, "transfer", f"{self.bob}={turn}0", "--metadata", "sold", *signed)
            if turn == 2:
                self.reads += [(service, "list", *at), *((service, "wallet", it, *at) for it in (self.alice, self.bob))]

    def write_etcd(self, turn: int) -> None:
        for lease in (turn, 10 + turn):
            self.etcd("lease/grant", {"ID": lease, "TTL": 1_000_000})
            for key in (f"/shared/{lease}", f"/orders/{lease}"):
                self.etcd("kv/put", {"key": b64(key), "value": b64("leased"), "lease": lease})
        self.etcd("lease/revoke", {"ID": 10 + turn})
        user = (ROOT_USER, ANN)[turn - 1]
        self.etcd("auth/role/add", {"name": user["name"]})
        self.etcd("auth/user/add", user)
        self.etcd("auth/user/grant", {"user": user["name"], "role": user["name"]})
        if turn == self.turn_of_users:
            self.etcd("auth/enable", {})
            self.token = self.etcd("auth/authenticate", ROOT_USER)["token"]
        if user == ANN:
            shared = {"permType": "READ", "key": b64("/shared/"), "range_end": b64("/shared0")}
            self.etcd("auth/role/grant", {"name": "ann", "perm": shared})

    def snapshots(self) -> list[int]:
        return [SNAPSHOT, ETCD, PBFT, 20, 23, 24]

    def change_members(self) -> None:
        self.run("group", "members", REPLACED, "replace", 2, 4, "--wait")
        self.run("group", "members", WITH_LEARNER, "add", 4, "--learner", "--wait")
        self.add(RECOVERED, "1,3")
        self.kv.append(RECOVERED)
        self.run("kv", "put", "before", "the loss", "--group", RECOVERED, "--timeout", 20)
        # Nothing listens on the port of the discard service.
        self.run("node", "address", 9, "127.0.0.1:9")

    def finish(self) -> None:
        until("the recovery", lambda: self.run("group", "recover", RECOVERED, "--lost", 3, "--yes"))
        for group in self.kv:
            until(f"group {group}", partial(self.run, "kv", "put", "without", "3", "--group", group))
        until("the leases", lambda: self.etcd("lease/grant", {"ID": 99, "TTL": 1_000_000}))
        self.write(2)

    def ask_etcd(self, path: str, body: object, user: dict[str, str] = ROOT_USER) -> None:
        token = self.etcd("auth/authenticate", user)["token"]
        answer = lasting(self.cluster.http(1, f"/v3/{path}", body, token))
        self.questions.append({"post": f"/v3/{path}", "body": body, "user": user, "answer": answer})

    def record(self) -> None:
        super().record()
        for words in self.reads:
            self.ask(*words)
        for group in (REPLACED, WITH_LEARNER, RECOVERED):
            self.ask("group", "members", group, only=("generation", "incarnation", "configuration"))
        self.ask("kv", "range", "--group", ETCD)
        self.ask_etcd("kv/range", {"key": b64("/shared/"), "range_end": b64("/shared0")}, ANN)
        self.ask_etcd("kv/range", {"key": b64("/orders/"), "range_end": b64("/orders0")})
        self.ask_etcd("lease/leases", {})
        for lease in (1, 2):
            self.ask_etcd("lease/timetolive", {"ID": lease, "keys": True})
        self.ask_etcd("auth/user/list", {})
        self.ask_etcd("auth/role/get", {"role": "ann"})

    def backups(self) -> dict[str, Any]:
        self.run("kv", "save", "plain.backup", "--group", PLAIN)
        root = f"{ROOT_USER['name']}:{ROOT_USER['password']}"
        etcdctl = ["etcdctl", "--endpoints", self.cluster.addresses[1], "--user", root]
        subprocess.run(
            [*etcdctl, "snapshot", "save", "etcd.backup"], cwd=self.cluster.folder, capture_output=True, check=True
        )
        questions = [it for it in self.questions if "post" in it]
        ask_plain = self.answered("kv", "range", "--hex", "--group", PLAIN)
        return {
            "backups": [
                {"restore": ["plain.backup", "--group", str(PLAIN)], "groups": [PLAIN], "questions": [ask_plain]},
                {"restore": ["etcd.backup"], "groups": [ETCD, ORDERS], "questions": questions},
            ]
        }


class EpochFixture(FullFixture):
    """What releases since 0.3 can store besides: PBFT groups whose members have changed."""

    # Once users are on, only root may operate the cluster.
    turn_of_users = 2

    def change_members(self) -> None:
        """Node 4 comes back on an old copy of its folder, and so with a derived key."""
        cluster = self.cluster
        data, copy = cluster.home(4) / "data", cluster.home(4) / "copy"
        cluster.kill(4)
        subprocess.run(["cp", "-a", "--sparse=always", data, copy], check=True)
        cluster.start(4)
        self.run("kv", "put", "after", "the copy", "--group", PBFT, "--timeout", 20)
        cluster.settle()
        cluster.kill(4)
        shutil.rmtree(data)
        copy.rename(data)
        cluster.start(4)
        until("the new key", lambda: "votes with" in self.run("node", "rekey", 4))
        super().change_members()

    def record(self) -> None:
        super().record()
        self.ask("group", "members", PBFT, only=("members", "configuration"))


class CatalogFixture(EpochFixture):
    """Since 0.5 a cluster has a catalog and no routes, and each group owns its users."""

    def write_etcd(self, turn: int) -> None:
        if turn == self.turn_of_users:
            # With users in the default group, the other groups serve only operators unless they are public.
            until("public groups", lambda: self.cluster.attempt("group", "set", "1..99", "--public").returncode == 0)
        super().write_etcd(turn)


def main(release: str, binary: Path) -> None:
    series = ".".join(release.split(".")[:2])
    kinds = {"0.1": Fixture, "0.2": FullFixture, "0.3": EpochFixture, "0.4": EpochFixture}
    kind = kinds.get(series, CatalogFixture)
    is_first, has_catalog = kind is Fixture, kind is CatalogFixture
    with tempfile.TemporaryDirectory() as name:
        with Cluster(binary, Path(name), 3 if is_first else 4) as cluster:
            if has_catalog:
                cluster.use_lasting_addresses()
            etcd = DEFAULT_GROUP if has_catalog else DEFAULT_GROUP + ROUTE
            cluster.configure(TABLES if is_first else TABLES + etcd, keys=not is_first)
            kind(cluster).make()
        pack(cluster, release)


if __name__ == "__main__":
    match sys.argv[1:]:
        case [known] if known in RELEASES:
            main(known, program(known))
        case [named, path]:
            main(named, Path(path).resolve())
        case _:
            sys.exit(f"name one release of {', '.join(RELEASES)}; or any release, and its program")
