"""The scenarios of `roadstead etcd`, for scenarios.py. A cluster's addresses are its peer URLs here."""

import json
import shutil
import sys
from functools import partial
from pathlib import Path
from typing import Any

from cluster import Cluster, free_addresses, request, until
from fixture import ROOT_USER, b64, lasting

# An import sends four pieces of up to 1 MiB at once, and two of these values do not fit into one.
LARGE_VALUES, LARGE_BYTES = 16, 540_000


def start(cluster: Cluster, *command: object) -> str:
    """Starts all members with etcd's flags, and returns the client address of the first."""
    peers = cluster.addresses
    clients = [it for it in free_addresses(2 * len(peers)) if it not in peers.values()]
    initial = ",".join(f"n{node}=http://{peer}" for node, peer in peers.items())
    for (node, peer), client in zip(peers.items(), clients, strict=False):
        flags = [f"--name=n{node}", "--data-dir=data", f"--initial-cluster={initial}"]
        flags += [f"--{flag}-peer-urls=http://{peer}" for flag in ("listen", "initial-advertise")]
        flags += [f"--{flag}-client-urls=http://{client}" for flag in ("listen", "advertise")]
        cluster.launch(node, *command, *flags)
    return clients[0]


def fill(client: str, large_values: int = 0) -> Any:
    """Writes keys with history, a lease and a user. Returns questions about them, with the server's answers."""

    def call(path: str, body: object, token: str = "") -> Any:
        return request(client, f"/v3/{path}", body, token)

    until("a leader", partial(call, "lease/grant", {"ID": 7, "TTL": 1_000_000}))
    for key, value, lease in (("a", "1", 0), ("a", "2", 0), ("b", "leased", 7), ("c", "deleted", 0)):
        call("kv/put", {"key": b64(key), "value": b64(value), "lease": lease})
    call("kv/deleterange", {"key": b64("c")})
    for number in range(large_values):
        call("kv/put", {"key": b64(f"large/{number}"), "value": b64(chr(65 + number) * LARGE_BYTES)})
    call("auth/role/add", {"name": "root"})
    call("auth/user/add", ROOT_USER)
    call("auth/user/grant", {"user": "root", "role": "root"})
    call("auth/enable", {})
    token = call("auth/authenticate", ROOT_USER)["token"]
    reads: list[tuple[str, object]] = [
        *(("kv/range", {"key": b64("a"), "range_end": b64("d"), "revision": revision}) for revision in (2, 5, 0)),
        ("kv/range", {"key": b64("a"), "range_end": b64("z"), "keys_only": True}),
        ("lease/timetolive", {"ID": 7, "keys": True}),
        ("auth/user/get", {"name": "root"}),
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
