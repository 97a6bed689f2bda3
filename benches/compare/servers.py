"""Starts the servers that `scale` and `soak` compare, and reads their resource usage."""

import base64
import http.client
import itertools
import json
import os
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

Json = Any
START_SECONDS_MAX = 120
# etcd's limit on the operations of a transaction.
TXN_PUTS = 128
PORTS = itertools.count(27400)


def post(address: str, path: str, body: Json, group: int = 1) -> Json:
    """Calls etcd's JSON gateway."""
    with closing(http.client.HTTPConnection(address, timeout=60)) as connection:
        connection.request("POST", f"/v3/{path}", json.dumps(body), {"roadstead-group": str(group)})
        response = connection.getresponse()
        if response.status != http.client.OK:
            raise OSError(f"{address}, {path}: {response.status} {response.read().decode()}")
        return json.load(response)


def fill(address: str, group: int, keys: int, value_bytes: int = 100) -> None:
    """Writes the first keys that `roadstead bench` draws from, in a scattered order."""

    def put(number: int) -> Json:
        key = base64.b64encode(b"%016x" % (number * 1_000_003 % keys)).decode()
        return {"request_put": {"key": key, "value": base64.b64encode(os.urandom(value_bytes)).decode()}}

    for first in range(0, keys, TXN_PUTS):
        post(address, "kv/txn", {"success": list(map(put, range(first, min(keys, first + TXN_PUTS))))}, group)


def usage(pid: int) -> dict[str, float]:
    """CPU seconds and bytes written to disk so far, and resident bytes."""
    stat = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    io = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return {
        "seconds": (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK"),
        "resident": int(stat[21]) * os.sysconf("SC_PAGE_SIZE"),
        "written": int(io["write_bytes"]) - int(io["cancelled_write_bytes"]),
    }


def disk_bytes(top: Path) -> int:
    """What the files below a directory take."""
    blocks = 0
    for directory, _, files in os.walk(top):
        for file in files:
            with suppress(FileNotFoundError):
                blocks += Path(directory, file).stat().st_blocks
    return 512 * blocks


class Cluster:
    """Processes that run until `stack` is closed. Their data is then deleted, and their logs stay in OUT."""

    def __init__(self, stack: ExitStack, size: int) -> None:
        self.stack = stack
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ["DATA"])))
        self.addresses = [f"127.0.0.1:{next(PORTS)}" for _ in range(size)]
        self.endpoints = ",".join(self.addresses)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.bench_options: list[str] = []

    def start(self, *arguments: str) -> None:
        port = self.addresses[len(self.processes)].split(":")[1]
        with Path(os.environ["OUT"], f"server-{port}.log").open("w") as log:
            self.processes.append(self.stack.enter_context(subprocess.Popen(arguments, stdout=log, stderr=log)))
        self.stack.callback(self.processes[-1].kill)

    def wait_until(self, is_ready: Callable[[], object]) -> None:
        deadline = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < deadline and all(it.poll() is None for it in self.processes):
            with suppress(OSError):
                if is_ready():
                    return
            time.sleep(0.2)
        sys.exit(f"error: the servers at {self.endpoints} did not start; see their logs in {os.environ['OUT']}")

    def mean(self, resource: str) -> float:
        return statistics.fmean(usage(it.pid)[resource] for it in self.processes)

    def disk_bytes(self) -> float:
        """The mean size of a member's files."""
        return disk_bytes(self.directory) / len(self.processes)

    def bench(self, protocol: str, options: str) -> Json:
        """One run of the load generator, which is the same for all servers."""
        command = [os.environ["ROADSTEAD"], "bench", "--json", f"--target={protocol}://{self.endpoints}"]
        command += [f"--disk={os.environ['DATA']}", *self.bench_options, *options.split()]
        done = subprocess.run(command, capture_output=True, text=True)
        if not done.stdout:
            sys.exit(f"error: {' '.join(command)}: {done.stderr}")
        return json.loads(done.stdout.splitlines()[0])


def roadstead(stack: ExitStack, program: str, groups: int, pbft: bool = False, settings: str = "") -> Cluster:
    """Three nodes with Raft groups from 1 on. `pbft` adds a fourth node, and a last group that runs PBFT."""
    cluster, shared = Cluster(stack, 3 + pbft), ""
    for node, address in enumerate(cluster.addresses, 1):
        made = subprocess.check_output([program, "keys", "new", f"{cluster.directory}/{node}.key"], text=True)
        (key,) = (line for line in made.splitlines() if line.startswith("key = "))
        shared += f'[[peer]]\nid = {node}\naddr = "{address}"\n{key}\n'
    if pbft:
        shared += f'[[group]]\nid = {groups + 1}\nmembers = [1, 2, 3, 4]\nconsensus_protocol = "pbft"\n'
    raft = "".join(
        f'[[group]]\nid = {it + 1}\nmembers = [1, 2, 3]\nconsensus_protocol = "raft"\n' for it in range(groups)
    )
    for node, address in enumerate(cluster.addresses, 1):
        own = f'node = {node}\ncluster = "bench"\ndata = "{node}"\nkey = "{node}.key"\n{settings}\n'
        config = cluster.directory / f"{node}.toml"
        config.write_text(f'{own}[listen]\naddr = "{address}"\n{shared}{raft if node <= 3 else ""}')
        cluster.start(program, "node", f"--config={config}")

    def is_healthy() -> bool:
        status = subprocess.run([program, "status", "--json", "--endpoints", cluster.endpoints], capture_output=True)
        return status.returncode == 0 and b'"error":' not in status.stdout

    cluster.wait_until(is_healthy)
    return cluster


def etcd(stack: ExitStack, size: int = 3, *options: str) -> Cluster:
    program = os.environ.get("ETCD", "etcd")
    if not shutil.which(program):
        sys.exit(f"error: {program} was not found; install etcd, or set ETCD=/path/to/etcd")
    cluster = Cluster(stack, size)
    peers = [f"http://127.0.0.1:{next(PORTS)}" for _ in cluster.addresses]
    members = ",".join(f"m{it}={peer}" for it, peer in enumerate(peers))
    for it, (address, peer) in enumerate(zip(cluster.addresses, peers, strict=True)):
        flags = [f"name=m{it}", f"data-dir={cluster.directory}/{it}", f"initial-cluster={members}", "log-level=error"]
        flags += [f"listen-client-urls=http://{address}", f"advertise-client-urls=http://{address}"]
        flags += [f"listen-peer-urls={peer}", f"initial-advertise-peer-urls={peer}", f"quota-backend-bytes={8 << 30}"]
        cluster.start(program, *(f"--{flag}" for flag in flags), *options)
    cluster.wait_until(lambda: all(post(it, "kv/range", {"key": "AA=="}) for it in cluster.addresses))
    return cluster


def empty(stack: ExitStack) -> Cluster:
    """The server that does nothing."""
    cluster = Cluster(stack, 1)
    cluster.bench_options = ["--endpoint-mode=first"]
    cluster.start(os.environ["EMPTY_SERVER"], cluster.endpoints)
    host, port = cluster.endpoints.split(":")
    cluster.wait_until(lambda: stack.enter_context(socket.create_connection((host, int(port)))))
    return cluster


def exit_on_sigterm() -> None:
    """Python's default action would leave the servers running."""
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["fill", target, group_id, count]:
            fill(target, int(group_id), int(count))
        case _:
            sys.exit("usage: servers.py fill ADDRESS GROUP KEYS")
