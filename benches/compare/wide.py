"""The measurements of `wide`. Each part starts its own servers."""

import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path
from typing import NamedTuple

import api_server
import servers
from tenants import (
    ETCD_FIRST_PORT,
    ROUNDS,
    SECONDS,
    TENANTS,
    WARMUP,
    Cluster,
    cores,
    load,
    request,
    start_etcd,
    wait_for,
)

NEIGHBOURS = int(os.environ.get("NEIGHBOURS", 30))
KUBERNETES_NEIGHBOURS = 100
API_PORTS = (28201, 28202)
ETCD_PORTS = range(ETCD_FIRST_PORT, ETCD_FIRST_PORT + 3)
COMMANDS = ["status", "tenant list", "tenant show t1", "tenant set t1 --rate 500", "group list"]


class Figures(NamedTuple):
    per_second: float
    cpu: float


class Row(NamedTuple):
    name: str
    ours: Figures
    etcd: Figures

    def speed(self) -> float:
        return self.ours.per_second / self.etcd.per_second

    def cpu(self) -> float:
        return self.ours.cpu / max(self.etcd.cpu, 1e-9)

    def margin(self) -> float:
        """Below 1, the row is slower than etcd, or takes more than half of its CPU time."""
        return min(self.speed(), 0.5 / max(self.cpu(), 1e-9))

    def __str__(self) -> str:
        rates = f"{self.ours.per_second:,.1f} | {self.etcd.per_second:,.1f} | {self.speed():.2f}"
        costs = f"{1e6 * self.ours.cpu:,.0f} | {1e6 * self.etcd.cpu:,.0f} | {self.cpu():.2f}"
        return f"| {self.name} | {rates} | {costs} |"


@contextmanager
def both(name: str, size: int = 3) -> Iterator[tuple[Cluster, list[int]]]:
    """Our cluster, and the processes of etcd's."""
    with ExitStack() as stack:
        cluster = Cluster(stack, name, size=size)
        pids = start_etcd(stack, ETCD_FIRST_PORT, cluster)
        for port in ETCD_PORTS:
            wait_for(port, cluster.tls, "/health")
        yield cluster, pids
    shutil.rmtree(cluster.directory)


def leads(port: int, credentials: Path) -> bool:
    status = json.loads(request(port, credentials, "/v3/maintenance/status", "{}"))
    return bool(status["leader"] == status["header"]["member_id"])


def operations(name: str, cluster: Cluster, etcd: list[int], is_remote: bool = False) -> Iterator[Row]:
    cluster.create("wide", cluster.ports[0])
    members = json.loads(cluster.run("tenant show wide --json"))["tenant"]["members"]
    credentials = cluster.directory / "wide"
    if is_remote:
        ours = next(port for node, port in enumerate(cluster.ports, 1) if node not in members)
    else:
        ours = next(it for it in cluster.ports if leads(it, credentials))
    theirs = next(it for it in ETCD_PORTS if leads(it, cluster.tls) != is_remote)
    command = [os.environ["WIDE"], f"--rounds={ROUNDS}", f"--seconds={SECONDS / ROUNDS}"]
    command += [f"--rows={os.environ.get('ROWS', '')}"]
    for port, directory, pids in (ours, credentials, cluster.pids), (theirs, cluster.tls, etcd):
        command.append(f"127.0.0.1:{port}={directory}@{','.join(map(str, pids))}")
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        for found in map(json.loads, process.stdout or []):
            yield Row(f"{name}: {found['name']}", *(Figures(**it) for it in found["servers"]))
    if process.returncode:
        sys.exit(f"an operation of `{name}` has failed")


def leader() -> Iterator[Row]:
    with both("leader") as (cluster, etcd):
        yield from operations("leader", cluster, etcd)


def remote() -> Iterator[Row]:
    with both("remote", size=4) as (cluster, etcd):
        yield from operations("remote", cluster, etcd, is_remote=True)


def neighbours() -> Iterator[Row]:
    with both("neighbours") as (cluster, etcd), load("light", *cluster.create_many(NEIGHBOURS)):
        yield from operations("neighbours", cluster, etcd)


def busy(pids: list[int], targets: list[str]) -> Figures:
    with load("busy", *targets) as result:
        used = sum(cores(pids, WARMUP + 4 * SECONDS))
    per_second = result["counts"]["requests"] / result["seconds"]
    return Figures(per_second, used / per_second)


def spread() -> Iterator[Row]:
    with both("spread") as (cluster, etcd):
        ours = cluster.create_many(TENANTS)
        theirs = [f"127.0.0.1:{ETCD_PORTS[it % 3]}={cluster.tls}" for it in range(TENANTS)]
        rounds = [(busy(cluster.pids, ours), busy(etcd, theirs)) for _ in range(ROUNDS)]
    medians = (Figures(*map(statistics.median, zip(*side, strict=True))) for side in zip(*rounds, strict=True))
    yield Row(f"puts spread over {TENANTS:,} tenants", *medians)


def kubernetes() -> Iterator[Row]:
    """A table without CPU times, because ours would include the neighbours'."""
    with both("kubernetes") as (cluster, _), chdir(cluster.directory), ExitStack() as stack:
        cluster.create("wide", cluster.ports[0])
        ours, theirs = API_PORTS
        stack.enter_context(api_server.serving(ours, cluster.ports, cluster.directory / "wide"))
        stack.enter_context(api_server.serving(theirs, ETCD_PORTS, cluster.tls))
        stack.enter_context(load("light", *cluster.create_many(KUBERNETES_NEIGHBOURS)))
        print("| Kubernetes | objects per second | on etcd | ratio |\n|---|---:|---:|---:|")
        for name, operation in api_server.OPERATIONS.items():
            rates: dict[int, list[float]] = {ours: [], theirs: []}
            for turn in range(ROUNDS):
                for port in sorted(rates, reverse=turn % 2 == 1):
                    begun = time.monotonic()
                    rates[port].append(operation(port, turn) / (time.monotonic() - begun))
            first, second = map(statistics.median, rates.values())
            print(f"| {name} | {first:,.1f} | {second:,.1f} | {first / second:.2f} |")
        print()
    yield from ()


def commands() -> Iterator[Row]:
    """etcd has nothing to compare these with, so they get a table of their own."""
    with ExitStack() as stack:
        cluster = Cluster(stack, "commands")
        cluster.create_many(TENANTS)
        print(f"| command, with {TENANTS:,} tenants | ms |\n|---|---:|")
        for command in COMMANDS:
            begun = time.monotonic()
            for _ in range(ROUNDS):
                cluster.run(command)
            print(f"| `{command}` | {1e3 * (time.monotonic() - begun) / ROUNDS:,.0f} |")
        print()
    yield from ()


def main() -> None:
    parts = {it.__name__: it for it in (leader, remote, neighbours, spread, kubernetes, commands)}
    if not parts.keys() >= set(sys.argv[1:]):
        sys.exit(f"usage: wide [{' | '.join(parts)}]...")
    servers.exit_on_sigterm()
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.2f}\n")
    rows = []
    for name in sys.argv[1:] or parts:
        for row in parts[name]():
            print(row, file=sys.stderr, flush=True)
            rows.append(row)
    if not rows:
        return
    rows.sort(key=Row.margin)
    print("| operation | per second | etcd | ratio | µs of CPU time | etcd | ratio |\n|---|" + 6 * "---:|")
    print(*rows, sep="\n")
    slower, costlier = sum(it.speed() < 1 for it in rows), sum(it.cpu() > 0.5 for it in rows)
    print(f"\nOf {len(rows)} rows, {slower} are slower than etcd, and {costlier} take more than half of its CPU time.")
    Path(os.environ["OUT"], "wide.json").write_text(json.dumps(rows, indent=1))


if __name__ == "__main__":
    main()
