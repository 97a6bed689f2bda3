"""Upgrades a cluster of each release to a program, node by node, while clients write.

    python3 conformance/releases/upgrade.py PROGRAM [RELEASE...]

Each node is first killed a few times while it starts. No acknowledged write may be lost, every mix of releases must
take writes, and in the end all members hold the same bytes. The clients are the commands of both releases.
With a release that a node can go back to, snapshots also travel in both directions, with both protocols.
"""

import json
import random
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from collections.abc import Callable
from functools import partial
from itertools import permutations, product
from pathlib import Path

import etcd_scenarios
from build import RELEASES, ROOT, program
from cluster import Cluster, RefusedError, free_addresses, request, until

GROUPS = (1, 2, 3)
# Short logs, so that a node that was away gets a snapshot from the other release.
TABLES = """[limits]
snapshot_entries = 100
snapshot_keep_entries = 2
[etcd]
default_group = 1
[[route]]
prefix = "/orders/"
group = 2
"""
RAFT = ("--consensus-protocol", "raft")
WRITES_PER_MIX = 60
# Releases that a node can go back to while another member still runs them.
REVERSIBLE = {"0.3.0"}
FIXTURE, BACKUP = ROOT / "impl/tests/released/data/0.2.0.tar.gz", "./plain.backup"


class Load:
    """One client per group and program. Each notes the keys that were acknowledged."""

    def __init__(self, cluster: Cluster, programs: list[Path]) -> None:
        self.endpoints = ",".join(cluster.addresses.values())
        self.over = threading.Event()
        self.keys: dict[tuple[int, Path], list[str]] = {(group, it): [] for group in GROUPS for it in programs}
        self.threads = [threading.Thread(target=self.write, args=client, daemon=True) for client in self.keys]
        for thread in self.threads:
            thread.start()

    def write(self, group: int, client: Path) -> None:
        while not self.over.wait(0.05):
            key = f"{random.getrandbits(64):x}"
            command = [str(client), "kv", "put", key, key, "--group", str(group), "--endpoints", self.endpoints]
            if subprocess.run(command, capture_output=True, check=False).returncode == 0:
                self.keys[group, client].append(key)

    def goes_on(self) -> None:
        wanted = {client: len(keys) + WRITES_PER_MIX for client, keys in self.keys.items()}
        until("writes of all clients", lambda: all(len(self.keys[it]) >= wanted[it] for it in wanted))

    def stop(self) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join()

    def verify(self, cluster: Cluster) -> None:
        for (group, _), keys in self.keys.items():
            stored = json.loads(cluster.run("kv", "range", "--group", group, "--json"))["kvs"]
            if lost := set(keys) - {it["key"] for it in stored if it["value"] == it["key"]}:
                sys.exit(f"group {group} has lost {sorted(lost)}")
            cluster.run("group", "digest", group)


def expect_refusal(what: str, attempt: Callable[[], object]) -> None:
    try:
        attempt()
    except RefusedError as error:
        if "upgrade" not in str(error):
            raise
    else:
        sys.exit(f"{what} was taken, though a member runs an earlier release")


def roll_back(cluster: Cluster, node: int, old: Path) -> None:
    """The old release refuses the migrated directory, and gets its groups back on an empty one."""
    cluster.stop(node)
    cluster.spawn(node, old)
    until("the refusal", lambda: cluster.processes[node].poll() and "this program reads formats" in cluster.log(node))
    cluster.kill(node)
    data = cluster.home(node) / "data"
    store = tomllib.loads((data / "identity").read_text())["store"]
    shutil.rmtree(data)
    cluster.launch(node, old, "node", "--exit-with-stdin", "--config", "node.toml", "--replaces", store)
    cluster.wait_until_up(node)
    for group in GROUPS:
        until("the group", partial(cluster.run, "group", "add", group, "--members", "1,2,3", *RAFT))


def downgrade(old: Path, new: Path, folder: Path) -> None:
    """Two of three nodes are upgraded and rolled back while clients write."""
    with Cluster(old, folder, 3) as cluster:
        cluster.configure(TABLES)
        cluster.start_all()
        for group in GROUPS:
            cluster.run("group", "add", group, "--members", "1,2,3", *RAFT)
        for node in (1, 2):
            cluster.stop(node)
            cluster.start(node, new)
        load = Load(cluster, [old])
        for node in (2, 1):
            load.goes_on()
            roll_back(cluster, node, old)
            for group in GROUPS:
                until("equal replicas", partial(cluster.run, "group", "digest", group))
        load.stop()
        cluster.settle()
        load.verify(cluster)


def raise_limits(old: Path, new: Path, folder: Path) -> None:
    """A command of format 3 needs every member to be upgraded, but not to be running."""
    with Cluster(new, folder, 3) as cluster:
        clients = dict(enumerate(free_addresses(6)[3:], start=1))
        write = partial(request, clients[1], "/v3/kv/txn", etcd_scenarios.LARGE_TXN)

        def start(node: int, *command: object) -> None:
            if node in cluster.processes:
                cluster.stop(node)
            cluster.launch(node, *command, *etcd_scenarios.flags(cluster, node, clients[node]))
            cluster.wait_until_up(node)

        def restart_without_3() -> None:
            until("a read", partial(request, clients[3], "/v3/kv/range", {"key": "AAAA"}))
            cluster.stop(3)
            for node in (1, 2):
                start(node, new, "etcd", *etcd_scenarios.RAISED)
            cluster.settle()

        for node in clients:
            start(node, old, "etcd")
        cluster.settle()
        start(1, new, "etcd", *etcd_scenarios.RAISED)
        cluster.settle()
        expect_refusal("a large transaction", write)
        restart_without_3()
        expect_refusal("a large transaction", write)
        start(3, new, "etcd")
        until("a large transaction", write)
        until("all links", lambda: all(it["state"] == "connected" for it in cluster.http(2, "/v1/status")["peers"]))
        restart_without_3()
        until("a large transaction", write)


def upgrade(release: str, new: Path, folder: Path) -> None:
    old = program(release)
    with Cluster(old, folder, 3) as cluster:
        cluster.configure(TABLES)
        cluster.start_all()
        subprocess.run(["tar", "-xzf", FIXTURE, BACKUP], cwd=folder, check=True)
        for group in (*GROUPS, 4):
            cluster.run("group", "add", group, "--members", "1,2,3", "--consensus-protocol", "raft")
        grant = partial(cluster.http, 1, "/v3/lease/grant", {"TTL": 600})
        command = partial(cluster.run, program=new)
        load = Load(cluster, [old, new])
        load.goes_on()
        for node in cluster.addresses:
            cluster.stop(node)
            load.goes_on()
            for _ in range(10):
                cluster.spawn(node, new)
                time.sleep(random.uniform(0, 0.2))  # chooses the moment of the fault
                cluster.kill(node)
            cluster.start(node, new)
            load.goes_on()
            if node < 3:
                # A restart of the old release, and of the new one while it cannot meet all its peers.
                cluster.kill(3)
                for upgraded in range(1, node + 1):
                    cluster.stop(upgraded)
                    cluster.start(upgraded, new)
                load.goes_on()
            for _ in range(10):
                # Nodes of 0.1 do not say how keys are routed, and may answer first.
                command("kv", "put", "/orders/1", "routed")
            if json.loads(command("kv", "get", "/orders/1", "--group", 1, "--json"))["kvs"]:
                sys.exit("a routed key went to group 1")
            if node < 3 and release == "0.1.0":
                expect_refusal("a lease", grant)
                expect_refusal("a restore", partial(command, "kv", "restore", BACKUP, "--group", 4))
                expect_refusal("a change of members", partial(command, "group", "members", 3, "demote", 2))
            if node < 3:
                cluster.start(3, old)
                load.goes_on()
        load.stop()
        cluster.program = new
        cluster.settle()
        until("a lease", grant)
        load.verify(cluster)
        if any("older copy" in cluster.log(node) for node in cluster.addresses):
            raise RefusedError("a node was taken for an older copy")
        print(f"{release}: upgraded, with all of {sum(map(len, load.keys.values()))} acknowledged writes")


def exchange_snapshots(sender: Path, receiver: Path, protocol: str, folder: Path) -> None:
    """The last node needs a snapshot of several chunks while clients write. All others run the other program."""
    with Cluster(sender, folder, 4 if protocol == "pbft" else 3) as cluster:
        *others, last = cluster.addresses
        cluster.configure(TABLES, keys=True)
        for node in cluster.addresses:
            cluster.start(node, receiver if node == last else sender)
        add = ("group", "add", f"1..{len(GROUPS)}", "--replicas", last, "--consensus-protocol", protocol)
        until("the groups", partial(cluster.run, *add))
        cluster.stop(last)
        cluster.settle()
        held = cluster.http(1, "/v1/groups/1")["last"]
        for number in range(30):
            cluster.run("kv", "put", f"large{number}", "x" * 100_000, "--group", 1)
        load = Load(cluster, [sender])
        until("compaction", lambda: all(cluster.http(it, "/v1/groups/1")["first"] > held + 1 for it in others))
        committed = cluster.http(1, "/v1/groups/1")["commit"]
        cluster.start(last, receiver)
        until("the snapshot", lambda: cluster.http(last, "/v1/groups/1")["applied"] >= committed)
        load.stop()
        cluster.settle()
        load.verify(cluster)


def adopt(old: Path, new: Path, folder: Path) -> None:
    """Commands move replicas on old nodes, and a catalog is refused until the last of them is upgraded."""
    with Cluster(new, folder, 3) as cluster:
        cluster.configure(TABLES)
        for node in cluster.addresses:
            cluster.start(node, old)
        until("the groups", partial(cluster.run, "group", "add", "1..3", "--members", "1,2", *RAFT))
        cluster.run("kv", "put", "key", "kept", "--group", 1)
        until("a move", lambda: "moved" in cluster.run("group", "balance"))
        for node in cluster.addresses:
            until("the refusal", lambda: "upgrade all nodes" in cluster.attempt("cluster", "adopt", "--yes").stderr)
            cluster.stop(node)
            cluster.start(node, new)
        until("the catalog", partial(cluster.run, "cluster", "adopt", "--yes"))
        cluster.run("group", "set", "1..3", "--replicas", 3)
        if "kept" not in cluster.run("kv", "get", "key", "--group", 1):
            sys.exit("a key was lost when the cluster was adopted")


if __name__ == "__main__":
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(RELEASES):
        sys.exit(f"name a program, and perhaps some releases of {', '.join(RELEASES)}")
    for name in sys.argv[2:] or RELEASES:
        with tempfile.TemporaryDirectory() as scratch:
            upgrade(name, Path(sys.argv[1]).resolve(), Path(scratch))
            if name in REVERSIBLE:
                for scenario in (downgrade, raise_limits, adopt):
                    scenario(program(name), Path(sys.argv[1]).resolve(), Path(scratch, scenario.__name__))
                pairs = permutations((program(name), Path(sys.argv[1]).resolve()))
                for run, ((one, other), kind) in enumerate(product(pairs, ("raft", "pbft"))):
                    exchange_snapshots(one, other, kind, Path(scratch, str(run)))
                print(f"{name}: snapshots travel in both directions, with Raft and with PBFT")
