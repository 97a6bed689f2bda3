"""The load of `wide kubernetes`: config maps, through a Kubernetes API server."""

import http.client
import json
import os
import random
import ssl
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

import control_plane

CLIENTS = 8
SMALL, LARGE, LARGE_BYTES = 5_000, 200, 500_000


@contextmanager
def serving(port: int, store_ports: range, credentials: Path) -> Iterator[None]:
    """An API server with its default settings. Its files go into the current directory."""
    subprocess.run([control_plane.ROOT / "conformance/programs/install", "kubernetes"], check=True)
    os.environ["PATH"] += f":{control_plane.PROGRAMS}/kubernetes/bin"
    files = {"cafile": "ca.pem", "certfile": "client.pem", "keyfile": "client-key.pem"}
    flags = [f"--etcd-{flag}={credentials / file}" for flag, file in files.items()]
    servers = ",".join(f"https://127.0.0.1:{it}" for it in store_ports)
    with control_plane.api_server([f"--etcd-servers={servers}", *flags], port):
        yield


def connect(port: int) -> closing[http.client.HTTPSConnection]:
    context = ssl.create_default_context(cafile="certificates/apiserver.crt")
    return closing(http.client.HTTPSConnection("127.0.0.1", port, timeout=60, context=context))


def call(connection: http.client.HTTPSConnection, path: str, body: object = None) -> bytes:
    headers = {"Authorization": "Bearer secret", "Content-Type": "application/json"}
    connection.request("POST" if body else "GET", f"/api/v1/{path}", json.dumps(body) if body else None, headers)
    response = connection.getresponse()
    if response.status >= http.client.MULTIPLE_CHOICES:
        raise OSError(f"{path}: {response.status} {response.read().decode()}")
    return response.read()


def create(port: int, namespace: str, count: int, size: int) -> int:
    data = {"value": random.Random(1).randbytes(size // 2).hex()}

    def client(first: int) -> None:
        with connect(port) as connection:
            for number in range(first, count, CLIENTS):
                call(
                    connection, f"namespaces/{namespace}/configmaps", {"metadata": {"name": f"m{number}"}, "data": data}
                )

    with connect(port) as connection:
        call(connection, "namespaces", {"metadata": {"name": namespace}})
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(client, range(CLIENTS)))
    return count


def list_all(port: int, namespace: str, count: int) -> int:
    with connect(port) as connection:
        found = call(connection, f"namespaces/{namespace}/configmaps").count(b'"uid":')
    if found != count:
        raise OSError(f"the list of {namespace} has {found} of {count} objects")
    return count


# Each takes the API server's port and the round, and returns how many objects it has handled.
OPERATIONS: dict[str, Callable[[int, int], int]] = {
    f"create {SMALL:,} small objects": lambda port, turn: create(port, f"small-{turn}", SMALL, 200),
    f"create {LARGE} objects of 500 kB": lambda port, turn: create(port, f"large-{turn}", LARGE, LARGE_BYTES),
    "list the small ones": lambda port, turn: list_all(port, f"small-{turn}", SMALL),
    "list the large ones": lambda port, turn: list_all(port, f"large-{turn}", LARGE),
}
