"""The scenario of a cluster as the manual sets it up, for scenarios.py."""

import json
import re
import shutil
import ssl
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from cluster import TENANT_DOMAIN, Cluster, RefusedError, request, until
from etcd_scenarios import fill
from fixture import b64

# The options of `tenant create`. Each name says what becomes of the tenant.
TENANTS = {
    "active": "--members 1,2,3 --quota 3GiB --rate 5000 --connections 200 --watches 300 --leases 400",
    "pbft": "--protocol pbft",
    "restored": "--replicas 4",
    "suspended": "--members 1,2,3",
    "deleted": "--members 1,2,3",
    "full": "--members 1,2,3 --quota 4KiB",
    "purged": "--members 1,2,3",
}
SCHEDULE = '[backup]\nfolder = "../scheduled"\ninterval_seconds = "1h"\n'
# What in a tenant's description depends on the moment.
PASSING = {"usage", "health", "causes"}


def tenants(cluster: Cluster, _release: str) -> Any:
    """Since 0.4: tenants in every state, and each kind of backup of them. Node 3 has missed all their writes."""
    cluster.use_lasting_addresses()
    cluster.initialize()
    cluster.start_all()
    for name, options in TENANTS.items():
        until(name, partial(cluster.run, "tenant", "create", name, "--public", "--out", name, *options.split()))
    cluster.run("tenant", "delete", "purged", "--purge", "--yes", "--timeout", 30)
    until("the purge", lambda: "purged" not in cluster.run("tenant", "list", "--deleted"))
    cluster.settle()
    cluster.kill(3)
    cluster.settle()
    questions = write(cluster)
    save(cluster)
    listed = cluster.http(1, "/v1/tenants?usage=false")["tenants"]
    for node in list(cluster.processes):
        cluster.kill(node)
    remove_certificates(cluster)
    return {
        "groups": [1, *(it["group"] for it in listed)],
        "tenants": [{name: it[name] for name in it if name not in PASSING} for it in listed],
        "questions": questions,
    }


def write(cluster: Cluster) -> Any:
    """Returns the questions for each tenant that has data."""
    anonymous = ssl.create_default_context(cafile=cluster.folder / "tls/ca.pem")
    send = {name: partial(request, host=f"{name}.{TENANT_DOMAIN}", tls=anonymous) for name in TENANTS}
    first, questions = cluster.addresses[1], {}
    for name in ("active", "pbft", "restored", "suspended", "deleted"):
        # So that no tenant passes for another.
        until(name, partial(send[name], first, "/v3/kv/put", {"key": b64("b/owner"), "value": b64(name)}))
        questions[name] = fill(first, send=send[name])["questions"]
        cluster.run("tenant", "set", name, "--private")
    with suppress(RefusedError):
        for _ in range(100):
            send["full"](first, "/v3/kv/put", {"key": b64("k")})
    read = {"key": b64("k")}
    stored = send["full"](first, "/v3/kv/range", read)["kvs"]
    questions["full"] = [{"post": "/v3/kv/range", "body": read, "answer": {"kvs": stored}}]

    cluster.run("tenant", "cert", "issue", "active", "--common-name", "ann", "--out", "ann")
    cluster.run("tenant", "cert", "rotate", "active", "active")
    cluster.run("tenant", "cert", "revoke", "active", "active/previous.pem")
    cluster.run("tenant", "backup", "active", "tenant.db")
    saved = json.loads(cluster.run("tenant", "show", "active", "--json"))["tenant"]["id"]
    origin = ["--from-id", saved] if "--from-id" in cluster.run("tenant", "restore", "--help") else []
    cluster.run("tenant", "restore", "restored", "tenant.db", "--yes", *origin)
    # A restore in place compacts the history.
    current = {"key": b64("a"), "range_end": b64("z")}
    stored = until("the restore", partial(as_root, cluster, "restored", current))["kvs"]
    questions["restored"] = [questions["restored"][0] | {"body": current, "answer": {"kvs": stored}}]
    cluster.run("tenant", "suspend", "suspended")
    # The longest that there is. When it has passed, whoever opens the fixture purges the tenant.
    cluster.run("tenant", "delete", "deleted", "--grace", "3650d", "--yes")
    return questions


def as_root(cluster: Cluster, tenant: str, read: object) -> Any:
    tls = ssl.create_default_context(cafile=cluster.folder / "tls/ca.pem")
    tls.load_cert_chain(cluster.folder / tenant / "client.pem", cluster.folder / tenant / "client-key.pem")
    return request(cluster.addresses[1], "/v3/kv/range", read, tls=tls)


def save(cluster: Cluster) -> None:
    """`snapshot.db` and `export.db` hold the tenant `active`, as `tenant.db` does."""
    files = ("--cacert=active/ca.pem", "--cert=active/client.pem", "--key=active/client-key.pem")
    endpoint, etcdctl = f"--endpoints=https://{cluster.addresses[1]}", Path(shutil.which("etcdctl") or "etcdctl")
    cluster.run(endpoint, *files, "snapshot", "save", "snapshot.db", program=etcdctl)
    cluster.run("backup", "save", "all.backup", "--timeout", 30)
    group = json.loads(cluster.run("tenant", "show", "active", "--json"))["tenant"]["group"]
    cluster.run("backup", "export", "--format", "etcd", "--group", group, "--from", "all.backup", "export.db")

    # Node 3 is down, so no group has a quorum while node 1 restarts.
    cluster.stop(1)
    with (cluster.home(1) / "node.toml").open("a") as config:
        config.write(SCHEDULE)
    cluster.start(1)
    scheduled = until("a scheduled backup", lambda: list(cluster.folder.glob("scheduled/*.backup")))
    shutil.copy(scheduled[0], cluster.folder / "scheduled.backup")
    cluster.settle()


def remove_certificates(cluster: Cluster) -> None:
    """They expire. No data directory has one, so the fixture is opened without TLS, and tenants use passwords."""
    for directory in ("tls", "ann", *TENANTS):
        shutil.rmtree(cluster.folder / directory)
    for node in cluster.addresses:
        for file in cluster.home(node).glob("*.pem"):
            file.unlink()
        config = cluster.home(node) / "node.toml"
        config.write_text(re.sub(r"\[tls\]\n(.+\n)+", "", config.read_text()))
