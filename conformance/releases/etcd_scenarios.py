"""The scenarios of `roadstead etcd`, for scenarios.py. A cluster's addresses are its peer URLs here."""

import json
import shutil
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from cluster import Cluster, free_addresses, request, until
from fixture import ANN, ROOT_USER, b64, lasting

# An import sends four pieces of up to 1 MiB at once, and two of these values do not fit into one.
LARGE_VALUES, LARGE_BYTES = 16, 540_000
RAISED = ("--max-txn-ops=200", "--max-request-bytes=10485760")
LARGE_TXN = {"success": [{"request_put": {"key": b64(f"many/{number}")}} for number in range(200)]}


def flags(cluster: Cluster, node: int, client: str) -> list[str]:
    initial = ",".join(f"n{it}=http://{peer}" for it, peer in cluster.addresses.items())
    return [
        f"--name=n{node}",
        "--data-dir=data",
        f"--initial-cluster={initial}",
        *(f"--{flag}-peer-urls=http://{cluster.addresses[node]}" for flag in ("listen", "initial-advertise")),
        *(f"--{flag}-client-urls=http://{client}" for flag in ("listen", "advertise")),
    ]


def start(cluster: Cluster, *command: object) -> str:
    """Starts all members with etcd's flags, and returns the client address of the first."""
    peers = cluster.addresses
    clients = [it for it in free_addresses(2 * len(peers)) if it not in peers.values()]
    for node, client in zip(peers, clients, strict=False):
        cluster.launch(node, *command, *flags(cluster, node, client))
    return clients[0]


def fill(client: str, large_values: int = 0, send: Callable[..., Any] = request) -> Any:
    """Writes keys with history, a lease and users. Returns questions about them, with the server's answers."""

    def call(path: str, body: object, token: str = "") -> Any:
        return send(client, f"/v3/{path}", body, token)

    until("a leader", partial(call, "lease/grant", {"ID": 7, "TTL": 1_000_000}))
    for key, value, lease in (("a", "1", 0), ("a", "2", 0), ("b", "leased", 7), ("c", "deleted", 0)):
        call("kv/put", {"key": b64(key), "value": b64(value), "lease": lease})
    call("kv/deleterange", {"key": b64("c")})
    for number in range(large_values):
        call("kv/put", {"key": b64(f"large/{number}"), "value": b64(chr(65 + number) * LARGE_BYTES)})
    for user in (ROOT_USER, ANN):
        call("auth/role/add", {"name": user["name"]})
        call("auth/user/add", user)
        call("auth/user/grant", {"user": user["name"], "role": user["name"]})
    call("auth/role/grant", {"name": "ann", "perm": {"permType": "READWRITE", "key": b64("a")}})
    call("auth/enable", {})
    token = call("auth/authenticate", ROOT_USER)["token"]
    reads: list[tuple[str, object]] = [
        *(("kv/range", {"key": b64("a"), "range_end": b64("d"), "revision": revision}) for revision in (2, 5, 0)),
        ("kv/range", {"key": b64("a"), "range_end": b64("z"), "keys_only": True}),
        ("lease/timetolive", {"ID": 7, "keys": True}),
        ("auth/user/list", {}),
        *(("auth/user/get", {"name": name}) for name in ("root", "ann")),
        ("auth/role/get", {"role": "ann"}),
    ]
    return {
        "questions": [
            {"post": f"/v3/{path}", "body": body, "user": ROOT_USER, "answer": lasting(call(path, body, token))}
            for path, body in reads
        ]
    }


def members(cluster: Cluster, _release: str) -> Any:
    """Three members that were founded with etcd's flags."""
    answers = fill(start(cluster, cluster.program, "etcd"))
    cluster.settle()
    return answers


def limits(cluster: Cluster, _release: str) -> Any:
    """Since 0.4: requests above the default limits, and a learner with two peer URLs. Node 3 misses all of it."""
    client = start(cluster, cluster.program, "etcd", *RAISED)
    cluster.settle()
    cluster.kill(3)
    cluster.settle()
    request(client, "/v3/kv/txn", LARGE_TXN)
    request(client, "/v3/kv/put", {"key": b64("large"), "value": b64("x" * (9 << 20))})
    # Nothing listens on the port of the discard service.
    learner = {"peerURLs": ["http://127.0.0.1:9", "http://127.0.0.2:9"], "isLearner": True}
    request(client, "/v3/cluster/member/add", learner)
    answers = fill(client)
    listed = {"members": [{}, {}, {}, learner]}
    answers["questions"].append({"post": "/v3/cluster/member/list", "body": {}, "user": ROOT_USER, "answer": listed})
    return answers


def snapshot(cluster: Cluster, _release: str, large_values: int = 0) -> Any:
    """A snapshot of a real etcd, and a directory that `roadstead etcd import` has prepared with it."""
    client = start(cluster, "etcd")
    answers = fill(client, large_values)
    options = ("--endpoints", client, "--user", f"root:{ROOT_USER['password']}")
    cluster.run(*options, "snapshot", "save", "etcd.db", program=Path(shutil.which("etcdctl") or "etcdctl"))
    cluster.kill(1)
    shutil.rmtree(cluster.home(1) / "data")
    cluster.run("etcd", "import", "etcd.db", "--data-dir", "n1/data")
    return answers


def interrupted_import(cluster: Cluster, release: str) -> Any:
    """A member that is killed when its log has some pieces of a snapshot."""
    answers = snapshot(cluster, release, LARGE_VALUES)
    (cluster.folder / "etcd.db").unlink()
    start(cluster, cluster.program, "etcd")
    # At most three entries precede the pieces: the leader's no-op, the member's name, and the start of the import.
    until("a piece", lambda: cluster.http(1, "/v1/groups/1")["applied"] > 3, pause=0.001)
    cluster.kill(1)
    if json.loads(cluster.run("check", "n1/data/roadstead", "--json"))["groups"][0]["log"]["last"] >= LARGE_VALUES:
        sys.exit("the node was killed too late, and may have the whole snapshot; run this scenario again")
    return answers
