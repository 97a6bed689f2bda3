"""Adds a route together with the upgrade from release 0.3, whose nodes do not compare routes.

    python3 conformance/releases/routes.py PROGRAM

The route that the cluster already has keeps working. The new one must never hide a key.
"""

import base64
import sys
import tempfile
from functools import partial
from pathlib import Path

from build import program
from cluster import Cluster, RefusedError, until

GROUPS = "".join(f'[[group]]\nid = {group}\nmembers = [1, 2, 3]\nconsensus_protocol = "raft"\n' for group in (1, 2))
TABLES = GROUPS + '[etcd]\ndefault_group = 1\n[[route]]\nprefix = "/old/"\ngroup = 2\n'
NEW_ROUTE = '[[route]]\nprefix = "/new/"\ngroup = 2\n'


def read(cluster: Cluster, node: int, key: str) -> bool:
    """Raises RefusedError, or finds the key."""
    if "kvs" not in cluster.http(node, "/v3/kv/range", {"key": base64.b64encode(key.encode()).decode()}):
        sys.exit(f"{key} reads as absent on node {node}")
    return True


def refuses(cluster: Cluster, node: int, reason: str) -> bool:
    try:
        read(cluster, node, "/new/key")
    except RefusedError as error:
        return reason in str(error)
    return False


def upgrade(cluster: Cluster, new: Path) -> None:
    cluster.configure(TABLES)
    cluster.start_all()
    for words in (["/old/key"], ["/new/key"], ["/old/left-behind", "--group", "1"]):
        until("a write", partial(cluster.run, "kv", "put", *words, "value"))
    cluster.configure(TABLES + NEW_ROUTE)
    for node in cluster.addresses:
        cluster.stop(node)
        cluster.start(node, new)
        reason = "routes them to group 1" if node < 3 else "would hide keys"
        until(reason, partial(refuses, cluster, node, reason))
        until("the old route", partial(read, cluster, node, "/old/key"))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("name a program")
    with tempfile.TemporaryDirectory() as scratch, Cluster(program("0.3.0"), Path(scratch), 3) as nodes:
        upgrade(nodes, Path(sys.argv[1]).resolve())
