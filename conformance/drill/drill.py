"""Destroys five nodes, and restores them from S3 as docs/operate/disaster-recovery.md describes.

The cluster has TLS, and each group has users of its own. Clients keep retrying throughout.
A second cluster has tenants, loses its nodes' files too, and returns on three other nodes.
Start it with conformance/drill/run, which gives it a network of its own.
"""

import argparse
import base64
import contextlib
import http.client
import itertools
import json
import os
import secrets
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

NODES = range(1, 6)
ENDPOINTS = ",".join(f"127.0.0.1:740{node}" for node in NODES)
S3 = "https://127.0.0.1:8333"
ACCESS_KEY, SECRET_KEY, PASSWORD = (secrets.token_hex(10) for _ in range(3))
STORE = {
    "AWS_ENDPOINT_URL": S3,
    "AWS_CA_BUNDLE": "s3/tls/ca.pem",
    "AWS_ACCESS_KEY_ID": ACCESS_KEY,
    "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
}
BUMP = 1_000_000_000
LEASE = 77
DEADLINE_SECONDS = 180
Json = dict[str, Any]


class Failed(Exception):
    """A request or command failed, and may be retried."""


def run(command: str, **variables: str) -> str:
    done = subprocess.run(
        shlex.split(command), capture_output=True, text=True, env=os.environ | variables, timeout=DEADLINE_SECONDS
    )
    if done.returncode:
        raise Failed(f"{command}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def until(what: str, attempt: Callable[..., Any], *arguments: object) -> Any:
    """Retries until the attempt returns a true value."""
    deadline, error = time.monotonic() + DEADLINE_SECONDS, None
    while time.monotonic() < deadline:
        try:
            if result := attempt(*arguments):
                return result
        except Failed as failure:
            error = failure
        time.sleep(0.5)
    raise TimeoutError(f"timed out waiting for {what}; last error: {error}")


@contextlib.contextmanager
def running(name: str, command: str) -> Iterator[None]:
    with open(f"{name}.log", "a") as log, subprocess.Popen(shlex.split(command), stdout=log, stderr=log) as process:
        try:
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def object_store() -> Iterator[None]:
    """SeaweedFS with a CA of its own, and an empty bucket."""
    run("roadstead cluster init --nodes 127.0.0.1 --tls --dir s3")
    keys = [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]
    identity = {"name": "drill", "credentials": keys, "actions": ["Admin"]}
    Path("s3/users.json").write_text(json.dumps({"identities": [identity]}))
    Path("s3/keys").write_text(f"[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n")
    flags = (
        "-ip=127.0.0.1 -dir=. -master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=32 "
        "-s3 -s3.port.iceberg=0 -s3.config=users.json -s3.cert.file=n1/node.pem -s3.key.file=n1/node-key.pem"
    )
    # It creates sockets with fixed names in /tmp, so it gets a private one, which may hide its own binary.
    private = "exec 3<weed; mount --bind s3 /tmp; cd /tmp; export HOME=/tmp TMPDIR=/tmp"
    server = f"unshare --mount sh -ec '{private}; exec /dev/fd/3 server {flags}'"
    curl = f"curl -fsSi --cacert s3/tls/ca.pem --aws-sigv4 aws:amz:us-east-1:s3 --user {ACCESS_KEY}:{SECRET_KEY}"
    with running("weed", server):
        until("the bucket", run, f"{curl} -X PUT {S3}/backups")
        yield


@contextlib.contextmanager
def nodes(numbers: range = NODES) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for node in numbers:
            stack.enter_context(running(f"n{node}", f"roadstead node --config cluster/n{node}/node.toml"))
        until("a healthy cluster", run, "roadstead status")
        yield


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Client:
    """Uses etcd's JSON gateway on one node, and logs in to a group again when its token is rejected."""

    def __init__(self, node: int, user: str | None) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations("cluster/tls/ca.pem")
        self.connection = http.client.HTTPSConnection("127.0.0.1", 7400 + node, timeout=30, context=context)
        self.user = user
        self.logins: dict[int, dict[str, str]] = {}

    def call(self, group: int, method: str, request: Json) -> Json:
        if self.user and group not in self.logins:
            login = self.post(group, "auth/authenticate", {"name": self.user, "password": PASSWORD})
            self.logins[group] = {"Authorization": login["token"]}
        return self.post(group, method, request)

    def must(self, group: int, method: str, **request: object) -> Json:
        return dict(until(method, self.call, group, method, request))

    def post(self, group: int, method: str, request: Json) -> Json:
        headers = {"roadstead-group": str(group)} | self.logins.get(group, {})
        try:
            self.connection.request("POST", f"/v3/{method}", json.dumps(request), headers)
            response = self.connection.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            raise Failed(str(error)) from error
        if 400 <= response.status < 500:
            self.logins.pop(group, None)
        if response.status != 200:
            raise Failed(body.decode())
        return dict(json.loads(body))


def configure() -> None:
    run(f"roadstead cluster init --nodes {ENDPOINTS} --tls")
    schedule = (
        f'[backup]\nfolder = "s3://backups/prod"\ninterval_seconds = 15\nkeep = 2\ns3_endpoint = "{S3}"\n'
        's3_ca = "../../s3/tls/ca.pem"\ns3_credentials_file = "../../s3/keys"\n'
    )
    for node in NODES:
        config = Path(f"cluster/n{node}/node.toml")
        # The drill's applications log in to the default group with passwords.
        text = config.read_text().replace('clients = "certificate"\n', "").replace('operators = ["client"]\n', "")
        config.write_text(text + schedule)


def fill(groups: range) -> None:
    until("the groups", run, f"roadstead group add 2..{groups[-1]} --replicas 3 --public --timeout 120")
    until("a public default group", run, "roadstead group set 1 --public")
    client = Client(1, None)
    permission = {"permType": "READWRITE", "key": encode("/t"), "range_end": encode("/u")}
    for group in groups:
        must = partial(client.must, group)
        must("lease/grant", ID=LEASE, TTL=3600)
        must("kv/put", key=encode(f"/t{group}/owner"), value=encode(f"tenant {group}"))
        must("kv/put", key=encode(f"/t{group}/session"), lease=LEASE)
        # Together these need a multipart upload.
        for number in range(-(-100 // len(groups))):
            must("kv/put", key=encode(f"/t{group}/{number}"), value=encode(secrets.token_hex(30_000)))
        for name in ("root", "app"):
            must("auth/user/add", name=name, password=PASSWORD)
            must("auth/role/add", name=name)
            must("auth/user/grant", user=name, role=name)
        must("auth/role/grant", name="app", perm=permission)
        must("auth/enable")


def contents(groups: range) -> dict[int, Any]:
    """All keys, with their values, revisions and leases."""
    client = Client(2, "app")
    return {it: client.must(it, "kv/range", key=encode("/t"), range_end=encode("/u"))["kvs"] for it in groups}


def keep_reading(node: int, groups: range, stop: threading.Event, revisions: dict[int, int]) -> None:
    """Requests may fail, but no response may come from an empty or unprotected store."""
    user, anonymous = Client(node, "app"), Client(node, None)
    for group, is_stale in itertools.cycle(itertools.product(groups, (False, True))):
        if stop.wait(0.05):
            return
        request = {"key": encode(f"/t{group}/owner"), "serializable": is_stale}
        with contextlib.suppress(Failed):
            response = anonymous.call(group, "kv/range", request)
            raise AssertionError(f"node {node} served group {group} without a login: {response}")
        with contextlib.suppress(Failed):
            response = user.call(group, "kv/range", request)
            values = [it["value"] for it in response.get("kvs", [])]
            assert values == [encode(f"tenant {group}")], f"node {node} served group {group} empty: {response}"
            revisions[node] = int(response["header"]["revision"])


@contextlib.contextmanager
def clients(groups: range) -> Iterator[Callable[[int], bool]]:
    """Yields a function that tells whether the client of each node has seen a revision."""
    stop, revisions = threading.Event(), dict.fromkeys(NODES, 0)
    with ThreadPoolExecutor(len(NODES)) as pool:
        readers = [pool.submit(keep_reading, node, groups, stop, revisions) for node in NODES]

        def have_seen(revision: int) -> bool:
            for reader in readers:
                if reader.done():
                    reader.result()
            return min(revisions.values()) >= revision

        try:
            yield have_seen
        finally:
            stop.set()
        for reader in readers:
            reader.result()


def wait_for_backup(of_tenants: bool = False) -> None:
    """Waits until the archive has the present state of each group, or of each tenant and any copy of the others."""
    now = time.time()

    def is_behind(group: dict[str, Any]) -> bool:
        # Other groups are copied only once per interval, which is an hour by default.
        return bool((group["restorable_at"] or 0) <= (0 if of_tenants and not group["tenant"] else now))

    def is_there() -> bool:
        groups = json.loads(run("roadstead backup status --json"))["groups"]
        if behind := {number: it for number, it in groups.items() if is_behind(it)}:
            raise Failed(f"behind {now:.0f}: {behind}")
        return bool(groups)

    until("a scheduled backup", is_there)


def verify(backup: str) -> None:
    """Also covers what a mock cannot: the server checks signatures, and the client checks certificates."""
    print(run(f"roadstead backup verify {backup}", **STORE))
    for wrong, expected in [
        ({"AWS_SECRET_ACCESS_KEY": "wrong"}, "SignatureDoesNotMatch"),
        ({"AWS_CA_BUNDLE": "cluster/tls/ca.pem", "ROADSTEAD_S3_TIMEOUT": "2"}, "invalid peer certificate"),
    ]:
        try:
            run(f"roadstead backup verify {backup}", **STORE | wrong)
        except Failed as error:
            assert expected in str(error), error
        else:
            raise AssertionError(f"{wrong} was accepted")


def drill(groups: range, restores: bool) -> None:
    configure()
    with contextlib.ExitStack() as stack:
        with nodes():
            fill(groups)
            before = contents(groups)
            wait_for_backup()
            have_seen = stack.enter_context(clients(groups))
            until("a read on each node", have_seen, 1)
        for node in NODES:
            shutil.rmtree(f"cluster/n{node}/data")
        print(f"killed {len(NODES)} nodes with {len(groups)} groups, and deleted their data")

        backup = run("roadstead backup list --config cluster/n1/node.toml --newest")
        verify(backup)
        began = time.monotonic()
        configs = [Path(f"cluster/n{node}/node.toml") for node in NODES]
        if restores:
            restore = f"roadstead backup restore {backup} --bump-revision {BUMP} --mark-compacted --json"
            ids = {json.loads(run(f"{restore} --config {config}"))["cluster"] for config in configs}
            assert len(ids) == 1, f"the nodes have different cluster ids: {ids}"
        else:
            for config in configs:
                config.write_text(config.read_text().replace('\nid = "', '\n# id = "'))
        with nodes():
            until("a read of restored data on each node", have_seen, BUMP)
            after = contents(groups)
            print(f"all groups serve {time.monotonic() - began:.0f} s after the restore began")
            changed = [group for group in groups if before[group] != after[group]]
            assert not changed, f"the keys of these groups differ: {changed}"
            client = Client(3, "app")
            for group in groups:
                written = client.must(group, "kv/put", key=encode(f"/t{group}/later"))
                assert int(written["header"]["revision"]) > BUMP, f"the revision of group {group} was not bumped"
                assert int(client.must(group, "lease/timetolive", ID=LEASE)["TTL"]) > 0, "a lease is lost"
            until("a new group", run, f"roadstead group add {groups[-1] + 1} --replicas 3 --timeout 60")
            wait_for_backup()
            assert backup in run("roadstead backup list --config cluster/n1/node.toml"), "the backup was deleted"
    for node in NODES:
        log = Path(f"n{node}.log").read_text()
        assert ACCESS_KEY not in log and SECRET_KEY not in log, f"node {node} logged its S3 credentials"
    print("nothing was lost, no client saw an empty store, and backups have resumed")


def as_tenant(name: str, endpoint: str, method: str, request: Json) -> Json:
    tls = f"--cacert {name}/ca.pem --cert {name}/client.pem --key {name}/client-key.pem"
    return dict(json.loads(run(f"curl -fsS {tls} https://{endpoint}/v3/{method} -d '{json.dumps(request)}'")))


def describe(name: str) -> list[Any]:
    tenant = json.loads(run(f"roadstead tenant show {name} --json"))["tenant"]
    return [tenant.get(it) for it in ("id", "state", "limits", "certificates", "purge_at")]


def tenant_drill(names: list[str]) -> None:
    """Only the archive, the CA and the clients' files are left."""
    shutil.rmtree("cluster")
    run(f"roadstead cluster init --nodes {ENDPOINTS} --tls")
    os.environ.update(STORE)
    everything, old = {"key": encode("/"), "range_end": encode("0")}, ENDPOINTS.split(",")[0]
    with nodes():
        until("the schedule", run, "roadstead cluster set --backup-to s3://backups/tenants --keep 30d --backup-lag 5s")
        for number, name in enumerate(names):
            run(f"roadstead tenant create {name} --out {name} --quota {number + 10}MiB --timeout 60")
        for key, name in itertools.product("abc", names):
            until("a write", as_tenant, name, old, "kv/put", {"key": encode(f"/{key}"), "value": encode(name + key)})
        keys = {name: as_tenant(name, old, "kv/range", everything)["kvs"] for name in names}
        run(f"roadstead tenant delete {names[0]} --yes")
        until("the deletion", lambda: describe(names[0])[1] == "deleted")
        settings = {name: describe(name) for name in names}
        wait_for_backup(of_tenants=True)
    Path("cluster/tls").rename("old-tls")
    shutil.rmtree("cluster")

    began, new = time.monotonic(), [f"127.0.0.1:750{node}" for node in (1, 2, 3)]
    os.environ["ROADSTEAD_ENDPOINTS"] = ",".join(new)
    run(f"roadstead cluster init --nodes {','.join(new)} --ca old-tls")
    archive = run("roadstead backup list s3://backups/tenants --newest")
    for node in (1, 2, 3):
        run(f"roadstead backup restore {archive} --members 1,2,3 --config cluster/n{node}/node.toml")
    with nodes(range(1, 4)):
        assert settings == {name: describe(name) for name in names}, "the tenants' settings differ"
        run(f"roadstead tenant undelete {names[0]} --timeout 60")
        for name, endpoint in zip(names, itertools.cycle(new)):
            found = until(name, as_tenant, name, endpoint, "kv/range", everything)["kvs"]
            assert found == keys[name], f"the keys of {name} differ"
        print(f"{len(names)} tenants of five lost nodes serve on three after {time.monotonic() - began:.0f} s")
        wait_for_backup(of_tenants=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("roadstead", type=Path)
    parser.add_argument("weed", type=Path)
    parser.add_argument("--groups", type=int, default=100)
    parser.add_argument("--skip-restore", action="store_true", help="start empty nodes, so that the drill must fail")
    args = parser.parse_args()
    if run("ip route show default"):
        sys.exit("this network reaches other machines; use conformance/drill/run")

    work = Path(tempfile.mkdtemp(prefix="drill-"))
    (work / "roadstead").symlink_to(args.roadstead.resolve(strict=True))
    (work / "weed").symlink_to(args.weed.resolve(strict=True))
    os.chdir(work)
    path = f"{work}:{os.environ['PATH']}"
    os.environ.clear()
    os.environ.update(
        PATH=path,
        HOME=str(work),
        TMPDIR=str(work),
        ROADSTEAD_ENDPOINTS=ENDPOINTS,
        ROADSTEAD_CACERT="cluster/tls/ca.pem",
        ROADSTEAD_CERT="cluster/tls/client.pem",
        ROADSTEAD_KEY="cluster/tls/client-key.pem",
    )
    print(f"if the drill fails, its logs stay in {work}")
    with object_store():
        drill(range(1, args.groups + 1), restores=not args.skip_restore)
        tenant_drill([f"tenant-{it}" for it in range(args.groups)])
    shutil.rmtree(work)


if __name__ == "__main__":
    main()
