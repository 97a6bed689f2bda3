"""Makes the fixtures of states that the cluster of fixture.py lacks, with the programs of release 0.3 or later.

    python3 conformance/releases/scenarios.py RELEASE[=PROGRAM] [SCENARIO...]

Each scenario kills the nodes that still run, and becomes impl/tests/released/data/RELEASE-SCENARIO.tar.gz.
What it returns is the archive's `answers.json`. Run fixture.py first. `etcd` and `etcdctl` must be in the PATH.
Without PROGRAM, the release is built from its commit.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import etcd_scenarios
from archive import pack, unpack
from build import RELEASES, program
from cluster import Cluster, until
from fixture import ETCD, LARGE, ORDERS, ROOT_USER, TABLES, Fixture
from tenant_scenarios import tenants
from unapplied import unapplied

AS_ROOT = ("--user", f"{ROOT_USER['name']}:{ROOT_USER['password']}", "--timeout", 30)
CONTRACTS = [20, 21]
# Only an upgraded contract group has code at this address.
CREATE2_DEPLOYER = "0x4e59b44847b379578588920cA78FbF26c0B4956C"


def put(cluster: Cluster, value: str, group: int = 1) -> None:
    until("a put", lambda: cluster.attempt("kv", "put", "key", value, "--group", group).returncode == 0)


def pbft(cluster: Cluster, _release: str) -> Any:
    """Node 5 has replaced node 4, and node 1 alone has approved a further change."""
    fixture = Fixture(cluster)
    cluster.configure(TABLES, keys=True)
    cluster.start_all()
    fixture.add(1, "1,2,3,4", "pbft")
    put(cluster, "first epoch")
    cluster.run("group", "members", 1, "replace", 4, 5, "--wait")
    put(cluster, "second epoch")
    cluster.kill(4)
    shutil.rmtree(cluster.home(4) / "data")
    cluster.settle()
    fixture.ask("kv", "history", "key", "--group", 1)
    path = "/v1/groups/1/approvals"
    approvals = cluster.http(1, path, {"on": cluster.http(1, path)["index"], "voters": [1, 2, 3, 4, 5]})
    changes = [{name: it[name] for name in ("code", "members", "approved_by")} for it in approvals["changes"]]
    return {"questions": fixture.questions, "approvals": approvals | {"changes": changes}}


def contract(cluster: Cluster, _release: str) -> Any:
    """The contract groups of release 0.2, upgraded. Node 3 misses the transactions after the upgrade."""
    old, fixture = unpack(cluster, "0.2.0"), Fixture(cluster)
    cluster.start_all()
    cluster.run("node", "forget", 9, *AS_ROOT)
    for group in set(old["groups"]) - {*CONTRACTS, ETCD, ORDERS}:
        until("the removal", partial(cluster.run, "group", "remove", group, "--yes", *AS_ROOT))

    def rpc(group: int, method: str, *params: object) -> dict[str, Any]:
        path, body = f"/v1/groups/{group}/eth", {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        result = until(method, lambda: cluster.http(2, path, body).get("result"))
        return {"post": path, "body": body, "answer": {"result": result}}

    code = ("eth_getCode", CREATE2_DEPLOYER, "latest")
    until("the upgrade", lambda: all(rpc(group, *code)["answer"]["result"] != "0x" for group in CONTRACTS))
    cluster.settle()
    cluster.kill(3)
    cluster.settle()
    for group in CONTRACTS:
        at = ("--group", group, "--timeout", 30)
        token = cluster.run("contract", "deploy", "Token.json", "Silver", 500, "--from", "contract.key", *at)
        cluster.run("contract", "send", token, "transfer(address,uint256)", token, 7, "--from", "contract.key", *at)
        fixture.ask("contract", "call", token, "balanceOf(address)(uint256)", token, *at)
        latest = rpc(group, "eth_blockNumber")["answer"]["result"]
        blocks = [rpc(group, "eth_getBlockByNumber", hex(number), False) for number in range(int(latest, 16) + 1)]
        events = rpc(group, "eth_getLogs", {"fromBlock": "0x0", "toBlock": latest})
        # A filter by address reads the index that the upgrade has built.
        first = {"fromBlock": "0x0", "toBlock": latest, "address": events["answer"]["result"][0]["address"]}
        fixture.questions += [rpc(group, *code), *blocks, events, rpc(group, "eth_getLogs", first)]

    def is_small() -> bool:
        return sum(file.stat().st_blocks * 512 for file in cluster.home(1).rglob("*")) < 8 << 20

    until("node 1 to return the space of the removed groups", is_small)
    earlier = [it for it in old["questions"] if "contract" in it.get("run", ())]
    return {"groups": CONTRACTS, "questions": earlier + fixture.questions}


def fenced(cluster: Cluster, _release: str) -> Any:
    """Node 2 has fenced node 1, which runs on an older copy. It cannot recover while node 3 is down."""
    fixture, data, copy = Fixture(cluster), cluster.home(1) / "data", cluster.home(1) / "copy"
    cluster.configure(TABLES)
    cluster.start_all()
    fixture.add(1)
    put(cluster, "before the copy")
    cluster.settle()
    cluster.kill(1)
    subprocess.run(["cp", "-a", "--sparse=always", data, copy], check=True)
    cluster.start(1)
    put(cluster, "after the copy")
    cluster.settle()
    until("node 2's peers", lambda: all(it["state"] == "connected" for it in cluster.http(2, "/v1/status")["peers"]))
    fixture.ask("kv", "history", "key", "--group", 1)
    cluster.kill(1)
    cluster.kill(3)
    shutil.rmtree(data)
    copy.rename(data)
    cluster.start(1)
    until("the fence", lambda: cluster.http(1, "/v1/groups/1")["state"] == "recovering")
    # Node 2 admits it again only after it has stored the fence.
    until("the link", lambda: cluster.http(1, "/v1/status")["peers"][0]["state"] == "connected")
    return {"groups": fixture.groups, "questions": fixture.questions}


def backup(cluster: Cluster, release: str) -> Any:
    """`roadstead backup save` of the release's fixture: all services on both protocols, with leases and users."""
    recorded = unpack(cluster, release)
    cluster.start_all()
    cluster.run("node", "forget", 9, *AS_ROOT)
    until("the removal", lambda: cluster.run("group", "remove", LARGE, "--yes", *AS_ROOT))
    until("the backup", lambda: cluster.run("backup", "save", "all.backup", *AS_ROOT))
    for node in cluster.addresses:
        cluster.kill(node)
        shutil.rmtree(cluster.home(node) / "data")
    # Only the large group has digests as answers. A restored group has no history of members.
    questions = [it for it in recorded["questions"] if "answer" in it and "members" not in it.get("run", ())]
    return {"questions": questions, "backups": recorded["backups"]}


def database(cluster: Cluster, release: str) -> Any:
    """A tenant of examples/sqlite, and its backup. Node 3 has installed a snapshot, and misses the last row."""
    tenants = program(release, "sqlite-tenants")

    def start(node: int) -> None:
        cluster.launch(node, tenants, "node", "node.toml")
        cluster.wait_until_up(node)

    def sql(statement: str) -> None:
        cluster.settle()
        cluster.run("sql", cluster.addresses[1], 1, statement, program=tenants)

    cluster.configure(TABLES)
    for node in cluster.addresses:
        start(node)
    Fixture(cluster).add(1, "1,2,3", "raft", "--service", "sqlite")
    sql("CREATE TABLE numbers (number)")
    cluster.kill(3)
    for number in range(1, 6):
        sql(f"INSERT INTO numbers VALUES ({number})")
    for node in (1, 2):
        cluster.http(node, "/v1/groups/1/snapshot", {})
    start(3)
    sql("INSERT INTO numbers VALUES (6)")
    cluster.settle()
    cluster.kill(3)
    sql("INSERT INTO numbers VALUES (7)")
    cluster.settle()
    cluster.run("backup", "save", "all.backup", "--without-node", 3)
    return {"sha256": cluster.http(1, "/v1/groups/1/digest", {})["sha256"]}


def start_traced(cluster: Cluster, node: int) -> None:
    cluster.launch(node, cluster.program, "node", "--config", "node.toml", "--trace", "../trace")
    cluster.wait_until_up(node)


def epoch_trace(cluster: Cluster, _release: str) -> Any:
    """Node 5 replaces node 4 of a PBFT group. That node is down, so all others must sign. Then node 2 restarts."""
    fixture = Fixture(cluster)
    cluster.configure(TABLES, keys=True)
    for node in cluster.addresses:
        start_traced(cluster, node)
    fixture.add(1, "1,2,3,4", "pbft")
    put(cluster, "first epoch")
    cluster.kill(4)
    cluster.run("group", "members", 1, "replace", 4, 5, "--wait")
    put(cluster, "second epoch")
    cluster.settle()
    cluster.kill(2)
    start_traced(cluster, 2)
    put(cluster, "after the restart")
    cluster.settle()
    for node in list(cluster.processes):
        cluster.kill(node)
    for node in cluster.addresses:
        shutil.rmtree(cluster.home(node))
    return {"groups": fixture.groups}


def trace(cluster: Cluster, _release: str) -> Any:
    """A Raft group on three nodes and a PBFT group on four. The leader of each is killed, and restarted."""
    start = partial(start_traced, cluster)
    fixture = Fixture(cluster)
    cluster.configure(TABLES, keys=True)
    for node in cluster.addresses:
        start(node)
    fixture.add(1)
    fixture.add(2, "1,2,3,4", "pbft")
    for group in fixture.groups:
        put(cluster, "before the crash", group)
        cluster.settle()
        leader = cluster.http(1, f"/v1/groups/{group}")["leader"]
        cluster.kill(leader)
        put(cluster, "under a new leader", group)
        start(leader)
        put(cluster, "after the restart", group)
        cluster.run("kv", "get", "key", "--group", group)
        cluster.settle()
    for node in cluster.addresses:
        cluster.kill(node)
        shutil.rmtree(cluster.home(node))
    return {"groups": fixture.groups}


def catalog(cluster: Cluster, _release: str) -> Any:
    """Since 0.4: node 1 has a catalog, users, and a group that was restored in place. Node 2 has joined."""
    cluster.use_lasting_addresses()
    heads = {1: 'cluster = "released"', 2: f'join = "{cluster.addresses[1]}"'}
    for node, address in cluster.addresses.items():
        tables = f'[listen]\naddr = "{address}"\n[etcd]\ndefault_group = 1\n'
        (cluster.home(node) / "node.toml").write_text(f'node = {node}\ndata = "data"\n{heads[node]}\n{tables}')
    cluster.start(1)
    fixture, first = Fixture(cluster), ("--endpoints", cluster.addresses[1])
    for group in (1, 2):
        fixture.add(group, "1", "raft", *first)
    until("the catalog", partial(cluster.run, "cluster", "adopt", "--yes", *first))
    cluster.start(2)
    put(cluster, "restored", 2)
    until("a backup", partial(cluster.run, "backup", "save", "2.backup", "--group", 2))
    put(cluster, "replaced", 2)
    cluster.run("backup", "restore", "2.backup", "--group", 2, "--in-place", "--yes")
    answers = etcd_scenarios.fill(cluster.addresses[1])
    fixture.ask("kv", "get", "key", "--group", 2, *AS_ROOT)
    files = [cluster.home(2) / "data" / name for name in ("catalog", "users.json", "joined.json")]
    until("the files of node 2", lambda: all(file.exists() for file in files))
    stored = cluster.http(2, "/v1/catalog")
    return {"questions": answers["questions"] + fixture.questions, "catalog": stored}


# Each with its number of nodes.
SCENARIOS: dict[str, tuple[int, Callable[[Cluster, str], Any]]] = {
    "pbft": (5, pbft),
    "contract": (4, contract),
    "fenced": (3, fenced),
    "backup": (4, backup),
    "database": (3, database),
    "trace": (4, trace),
    "epoch-trace": (5, epoch_trace),
    "etcd": (3, etcd_scenarios.members),
    "catalog": (2, catalog),
    "tenants": (4, tenants),
    "unapplied": (3, unapplied),
    "limits": (3, etcd_scenarios.limits),
    "snapshot": (1, etcd_scenarios.snapshot),
    "import": (1, etcd_scenarios.interrupted_import),
}


def make(release: str, binary: Path, name: str) -> None:
    nodes, scenario = SCENARIOS[name]
    with tempfile.TemporaryDirectory() as scratch:
        with Cluster(binary, Path(scratch), nodes) as cluster:
            answers = scenario(cluster, release)
        (cluster.folder / "answers.json").write_text(json.dumps(answers, indent=1))
        pack(cluster, f"{release}-{name}")


if __name__ == "__main__":
    supported = list(RELEASES)[2:]
    version, _, path = "".join(sys.argv[1:2]).partition("=")
    if not (path or version in supported) or not set(sys.argv[2:]) <= set(SCENARIOS):
        sys.exit(f"name one release of {', '.join(supported)}, and optionally some of {', '.join(SCENARIOS)}")
    too_new = ("catalog", "limits", "tenants", "unapplied") if version == "0.3.0" else ()
    for chosen in sys.argv[2:] or [it for it in SCENARIOS if it not in too_new]:
        make(version, Path(path).resolve() if path else program(version), chosen)
