"""Upgrades clusters of earlier releases to a program.

    python3 conformance/releases/upgrade.py PROGRAM [SCENARIO...] [--old PROGRAM]

tenants     three nodes with a catalog and tenants, upgraded one by one while etcdctl writes
pbft        the same with four nodes, which a tenant on PBFT needs
no-catalog  the same with three nodes and no catalog, which they adopt once the version has risen
too-old     nodes of release 0.3 are refused, and keep their data if all are upgraded at once

No write may fail or be lost, and in the end all members hold the same bytes. etcdctl must be in the PATH.
"""

import argparse
import json
import re
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from functools import partial
from itertools import product
from pathlib import Path

from build import program
from cluster import Cluster, until

PREVIOUS_RELEASE, OLD_VERSION, NEW_VERSION = "0.4.0", "0.4", "0.5"
TOO_OLD_RELEASE, ADVICE = "0.3.0", "stop all nodes"
WRITES_PER_STEP = 12
SHORT_LOGS = "[limits]\nsnapshot_keep_entries = 2\n"
GROUP = '[[group]]\nid = 2\nmembers = [1, 2, 3]\nconsensus_protocol = "raft"\n'


class Client:
    """etcdctl with the certificate in `directory`. It knows all nodes, and this script repeats no write."""

    def __init__(self, cluster: Cluster, directory: str) -> None:
        files = {"cacert": "ca.pem", "cert": "client.pem", "key": "client-key.pem"}
        self.command = [
            shutil.which("etcdctl") or sys.exit("etcdctl is not in the PATH"),
            "--endpoints=" + ",".join(f"https://{it}" for it in cluster.addresses.values()),
            *(f"--{flag}={cluster.folder / directory / name}" for flag, name in files.items()),
        ]
        self.name = directory
        self.written: list[str] = []
        self.failure = ""

    def run(self, *words: str) -> str:
        ended = subprocess.run([*self.command, *words], env={}, capture_output=True, text=True, check=False)
        if ended.returncode != 0:
            self.failure = self.failure or f"{self.name}: {' '.join(words)}: {ended.stderr}"
        return ended.stdout

    def write_until(self, over: threading.Event) -> None:
        while not self.failure and not over.wait(0.05):
            key = f"/{len(self.written)}"
            self.run("put", key, f"{self.name} {key}")
            self.written.append(key)

    def has_written(self, count: int) -> bool:
        if self.failure:
            sys.exit(self.failure)
        return len(self.written) >= count

    def verify(self) -> None:
        lines = self.run("get", "--prefix", "/").splitlines()
        if self.failure:
            sys.exit(self.failure)
        stored = dict(zip(lines[::2], lines[1::2], strict=True))
        if lost := [key for key in self.written if stored.get(key) != f"{self.name} {key}"]:
            sys.exit(f"{self.name} has lost {lost}")


class Upgrade:
    """A running cluster of the program `old`, and its clients."""

    def __init__(self, cluster: Cluster, new: Path, clients: list[Client]) -> None:
        self.cluster, self.old, self.new, self.clients = cluster, cluster.program, new, clients
        self.programs = dict.fromkeys(cluster.addresses, self.old)

    def run(self, is_held: bool) -> None:
        over = threading.Event()
        threads = [threading.Thread(target=it.write_until, args=(over,)) for it in self.clients]
        for thread in threads:
            thread.start()
        try:
            self.roll(is_held)
        finally:
            over.set()
            for thread in threads:
                thread.join()
        self.cluster.settle()
        for client in self.clients:
            client.verify()
        for group in self.indexes(1, "commit"):
            self.cluster.run("group", "digest", group, program=self.new)
        print(f"upgraded, with all of {sum(len(it.written) for it in self.clients)} writes")

    def roll(self, is_held: bool) -> None:
        *others, last = self.cluster.addresses
        first, second, *_ = others
        self.keep_writing()
        for node in others:
            self.restart(node, self.new, is_held and node == second)
            self.expect_version(OLD_VERSION)
        if is_held:
            self.restart(last, self.new)
            self.expect_version(OLD_VERSION)
        # While the version is the old one, a node can go back, as after a lost disk.
        self.restart(first, self.old)
        self.expect_version(OLD_VERSION)
        for node in (first, second if is_held else last):
            self.restart(node, self.new)
        self.expect_version(NEW_VERSION)
        self.keep_writing()

    def expect_version(self, version: str) -> None:
        """Of each upgraded node."""
        upgraded = [node for node, it in self.programs.items() if it == self.new]
        status = partial(self.cluster.http, path="/v1/status")
        until(f"version {version}", lambda: all(status(it)["cluster_version"] == version for it in upgraded))

    def restart(self, node: int, release: Path, holds_version: bool = False) -> None:
        self.cluster.stop(node)
        file, hold = self.cluster.home(node) / "node.toml", f'max_cluster_version = "{OLD_VERSION}"\n'
        file.write_text(hold * holds_version + file.read_text().replace(hold, ""))
        self.keep_writing()
        committed = self.indexes(min(self.cluster.processes), "commit")
        # So that the node gets snapshots from the other release, and not only entries. A PBFT member of
        # the old release fails the writes that it takes before its snapshot.
        groups = self.cluster.http(min(self.cluster.processes), "/v1/groups")["groups"]
        cut = [it["id"] for it in groups if release == self.new or it["consensus_protocol"] == "raft"]
        for other, group in product(self.cluster.processes, cut):
            self.cluster.http(other, f"/v1/groups/{group}/snapshot", {})
        goes_back = release != self.programs[node] and release == self.old
        if goes_back:
            shutil.rmtree(self.cluster.home(node) / "data")
        self.cluster.start(node, release)
        self.programs[node] = release
        if goes_back and any(it["consensus_protocol"] == "pbft" for it in groups):
            until("the new key", partial(self.cluster.run, "node", "rekey", node))

        def has_caught_up() -> bool:
            applied = self.indexes(node, "applied")
            return all(applied.get(group, 0) >= index for group, index in committed.items())

        until(f"node {node} to catch up", has_caught_up)
        self.keep_writing()

    def keep_writing(self) -> None:
        wanted = {it: len(it.written) + WRITES_PER_STEP for it in self.clients}
        until("writes of all clients", lambda: all(it.has_written(count) for it, count in wanted.items()))

    def indexes(self, node: int, field: str) -> dict[int, int]:
        """Every node is a member of every group."""
        return {it["id"]: it[field] for it in self.cluster.http(node, "/v1/groups")["groups"]}


def start(cluster: Cluster, edit: Callable[[str], str] = str) -> None:
    cluster.initialize()
    for node in cluster.addresses:
        file = cluster.home(node) / "node.toml"
        file.write_text(edit(file.read_text()) + SHORT_LOGS)
    cluster.start_all()
    cluster.settle()


def tenants(cluster: Cluster, new: Path) -> None:
    start(cluster)
    replicas = len(cluster.addresses)
    protocols = {"open": "raft", "guarded": "raft"} | ({"byzantine": "pbft"} if replicas > 3 else {})
    for name, protocol in protocols.items():
        options = ("--out", name, "--protocol", protocol, "--replicas", replicas)
        until(name, partial(cluster.run, "tenant", "create", name, *options))
    clients = {name: Client(cluster, name) for name in protocols}
    for line in ("user add root --no-password", "user grant-role root root", "auth enable"):
        clients["guarded"].run(*line.split())
    # One of the two scenarios lets the version rise by itself.
    Upgrade(cluster, new, list(clients.values())).run(is_held=replicas == 3)


def no_catalog(cluster: Cluster, new: Path) -> None:
    start(cluster, lambda config: re.sub(r"\[catalog\]\n(.+\n)+", "", config) + GROUP)
    Upgrade(cluster, new, [Client(cluster, "tls")]).run(is_held=True)

    def shown() -> str:
        return cluster.run("group", "show", 1, program=new)

    until("the catalog", lambda: "pinned to 1, 2, 3" in shown())
    if len({it["id"] for node in cluster.addresses for it in cluster.http(node, "/v1/diagnostics")["catalogs"]}) != 1:
        sys.exit("the nodes have adopted several catalogs")


def too_old(cluster: Cluster, new: Path) -> None:
    cluster.configure(GROUP)
    cluster.start_all()
    put = partial(cluster.run, "kv", "put", "--group", 2)
    until("a write", partial(put, "before", "the refusal"))
    cluster.stop(1)
    cluster.start(1, new)
    until("the advice", lambda: ADVICE in cluster.log(1).lower())
    until("a write of the other nodes", partial(put, "during", "the refusal"))
    if any(peer["state"] == "connected" for peer in cluster.http(1, "/v1/status")["peers"]):
        sys.exit(f"a node of release {TOO_OLD_RELEASE} was accepted")
    for node in cluster.addresses:
        cluster.stop(node)
    cluster.program = new
    cluster.start_all()
    cluster.settle()
    stored = json.loads(cluster.run("kv", "range", "--group", 2, "--json"))["kvs"]
    if [it["key"] for it in stored] != ["before", "during"]:
        sys.exit(f"keys were lost: {stored}")
    cluster.run("group", "digest", 2)
    print("refused, and upgraded at once")


# Each with the release that it starts from, and its number of nodes.
SCENARIOS: dict[str, tuple[str, int, Callable[[Cluster, Path], None]]] = {
    "tenants": (PREVIOUS_RELEASE, 3, tenants),
    "pbft": (PREVIOUS_RELEASE, 4, tenants),
    "no-catalog": (PREVIOUS_RELEASE, 3, no_catalog),
    "too-old": (TOO_OLD_RELEASE, 3, too_old),
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("scenarios", nargs="*", help="by default all")
    parser.add_argument("--old", type=Path, help="the program to start from; by default it is built from its commit")
    options = parser.parse_intermixed_args()
    names = options.scenarios or list(SCENARIOS)
    if not set(names) <= set(SCENARIOS):
        parser.error(f"the scenarios are {', '.join(SCENARIOS)}")
    if options.old and len({SCENARIOS[name][0] for name in names}) > 1:
        parser.error("with --old, name only scenarios that start from its release")
    for name in names:
        release, nodes, scenario = SCENARIOS[name]
        old = (options.old or program(release)).resolve()
        print(f"{name}: ", end="", flush=True)
        with tempfile.TemporaryDirectory() as scratch, Cluster(old, Path(scratch), nodes) as cluster:
            scenario(cluster, options.program.resolve())


if __name__ == "__main__":
    main()
