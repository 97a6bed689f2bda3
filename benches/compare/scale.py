"""The measurements of `scale`. Each part starts its own servers, and yields rows of the table."""

import json
import math
import os
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import servers
from servers import Cluster, Json

Row = tuple[str, dict[str, str]]
# By column, one run for each round.
Runs = dict[str, list[Json]]
COLUMNS = OURS, RELEASE, EMPTY, ETCD = "Roadstead", "release 0.4", "empty server", "etcd"
PROGRAMS = {name: it for name, it in {OURS: os.environ["ROADSTEAD"], RELEASE: os.environ["RELEASE"]}.items() if it}
ROUNDS, SECONDS, WARMUP, QUIET_WAIT = (int(os.environ[it]) for it in ("ROUNDS", "SECONDS_EACH", "WARMUP", "QUIET_WAIT"))
RATE = int(os.environ.get("RATE", 1000))
MANY = int(os.environ.get("MANY", 10_000))
KEYS = int(os.environ.get("KEYS", 100_000))
BENCH_OPTIONS = os.environ.get("BENCH_OPTIONS", "")
RESULTS = Path(os.environ["OUT"], "scale.json")
# Groups fall asleep, and what their start has written is flushed.
SETTLE_SECONDS = 15
IDLE_SECONDS = 10
# The same threshold as between the runs of `roadstead bench --compare`.
BUSY_MAX = 0.1
READ_KEYS = 10_000
GETS = f"--group 1 --read-share 1 --keys {READ_KEYS}"
UPDATES = "--group 1 --conditional true --value-size 4096 --keys 10000 --connections 8"


def busy_share() -> float:
    def ticks() -> tuple[int, int]:
        user, nice, system, *others = map(int, Path("/proc/stat").read_text().split()[1:9])
        return user + nice + system, sum(others)

    before = ticks()
    time.sleep(0.3)
    busy, other = (now - then for now, then in zip(ticks(), before, strict=True))
    return busy / max(1, busy + other)


def wait_until_idle() -> None:
    deadline = time.monotonic() + QUIET_WAIT
    while "--allow-load" not in BENCH_OPTIONS.split() and (busy := busy_share()) > BUSY_MAX:
        if time.monotonic() > deadline:
            sys.exit(f"error: the CPUs are {busy:.0%} busy; stop other programs, or raise QUIET_WAIT")


def measure(clusters: dict[str, Cluster], protocol: str, *workloads: str, warmup: int = WARMUP) -> list[Runs]:
    """Runs each workload on each cluster in every round. The order alternates, so that drift affects all alike."""
    results: dict[str, Runs] = {it: {name: [] for name in clusters} for it in workloads}
    order = [(name, it) for name in clusters for it in workloads]
    for seed in range(1, ROUNDS + 1):
        for name, workload in order:
            wait_until_idle()
            options = f"{workload} --seconds {SECONDS} --warmup {warmup} --seed {seed} {BENCH_OPTIONS}"
            run = clusters[name].bench(protocol, options) | {"name": name}
            if run["result"]["failed"]:
                print(f"warning: {name}, {workload}: requests failed: {run['result']['failures']}", file=sys.stderr)
            with RESULTS.open("a") as file:
                print(json.dumps(run), file=file)
            results[workload][name].append(run)
        order.reverse()
    return list(results.values())


def summary(values: list[float], digits: int) -> str:
    return f"{statistics.median(values):,.{digits}f} ({min(values):,.{digits}f} to {max(values):,.{digits}f})"


def each(runs: Runs, figure: Callable[[Json], float]) -> dict[str, str]:
    return {name: summary(list(map(figure, rounds)), 0) for name, rounds in runs.items()}


def throughput(run: Json) -> float:
    return float(run["result"]["per_second"])


def p99_millis(run: Json) -> float:
    return 1e3 * float(run["result"]["latency"]["p99_seconds"])


def server_micros(run: Json) -> float:
    """The last process is the load generator."""
    return 1e6 * float(sum(it["cpu_seconds_per_operation"] for it in run["cost"]["processes"][:-1]))


def relative(runs: Runs, base: Runs) -> dict[str, str]:
    return {
        name: summary([throughput(a) / (throughput(b) or math.nan) for a, b in zip(it, base[name], strict=True)], 2)
        for name, it in runs.items()
    }


def against_etcd(what: str, runs: Runs) -> Row:
    rate = f"{statistics.median(map(throughput, runs[ETCD])):,.0f} per second"
    return f"{what}, relative to etcd", relative(runs, dict.fromkeys(runs, runs[ETCD])) | {ETCD: rate}


def start(stack: ExitStack, groups: int, pbft: bool = False, settings: str = "") -> dict[str, Cluster]:
    return {name: servers.roadstead(stack, it, groups, pbft, settings) for name, it in PROGRAMS.items()}


def fill(clusters: dict[str, Cluster], group: int, keys: int) -> None:
    for cluster in clusters.values():
        servers.fill(cluster.addresses[0], group, keys)


def requests(stack: ExitStack) -> Iterator[Row]:
    stores = start(stack, 1) | {ETCD: servers.etcd(stack)}
    everyone = stores | {EMPTY: servers.empty(stack)}
    fill(stores, 1, READ_KEYS)
    for what, workload in {
        "linearizable gets, 64 clients": f"{GETS} --clients 64 --connections 8",
        "puts, 64 clients": "--group 1 --clients 64 --connections 8",
        "puts, 256 clients": "--group 1 --clients 256 --connections 16",
    }.items():
        (runs,) = measure(everyone, "etcd", workload)
        yield against_etcd(what, runs)
        yield "their CPU time on all servers, in µs", each(runs, server_micros)

    stack.close()
    stores = start(stack, 1) | {ETCD: servers.etcd(stack)}
    for what, pace in {f"at {RATE:,} per second": f"--rate {RATE}", "at full speed": "--clients 64"}.items():
        before = {name: it.mean("written") for name, it in stores.items()}
        # A warm-up would write bytes without counting its requests.
        (runs,) = measure(stores, "etcd", f"{UPDATES} {pace}", warmup=0)
        wait_until_idle()
        counts = {name: sum(run["result"]["operations"] for run in it) for name, it in runs.items()}
        written = {name: (it.mean("written") - before[name]) / counts[name] for name, it in stores.items()}
        yield f"updates of 4 KiB {what}: p99, in ms", each(runs, p99_millis)
        yield "their bytes to disk per node", {name: f"{it / 1e3:.1f} kB" for name, it in written.items()}
    yield against_etcd("updates of 4 KiB, 64 clients", runs)
    yield "their CPU time on all servers, in µs", each(runs, server_micros)


def groups(stack: ExitStack) -> Iterator[Row]:
    small, large = start(stack, 1), start(stack, MANY)
    time.sleep(SETTLE_SECONDS)
    before = {name: it.mean("seconds") for name, it in large.items()}
    time.sleep(IDLE_SECONDS)
    cores = {name: (it.mean("seconds") - before[name]) / IDLE_SECONDS for name, it in large.items()}
    sizes = {name: (it.mean("resident") - small[name].mean("resident")) / (MANY - 1) for name, it in large.items()}
    yield f"{MANY:,} idle groups: share of a core per node", {name: f"{it:.1%}" for name, it in cores.items()}
    yield "their memory per group and node", {name: f"{it / 1024:.1f} KiB" for name, it in sizes.items()}
    workloads = (f"--clients 256 --groups {it} --random-group true" for it in (1, 64, MANY))
    # A client's first write to a group also opens its session there.
    one, few, many = measure(large, "native", *workloads, warmup=2 * WARMUP)
    yield "native puts per second, 256 clients, one group", each(one, throughput)
    yield "to a random one of 64 groups, relative to one group", relative(few, one)
    yield f"to a random one of {MANY:,} groups", relative(many, one)


def pbft(stack: ExitStack) -> Iterator[Row]:
    raft, byzantine = measure(start(stack, 1, pbft=True), "native", "--clients 64 --group 1", "--clients 64 --group 2")
    yield "native puts per second with PBFT, 64 clients", each(byzantine, throughput)
    yield "relative to Raft", relative(byzantine, raft)


def single(stack: ExitStack) -> Iterator[Row]:
    ours = start(stack, 2)
    stores = ours | {ETCD: servers.etcd(stack)}
    fill(stores, 1, max(KEYS, READ_KEYS))
    fill(ours, 2, 10 * KEYS)
    pages = f"--read-share 1 --page 500 --clients 1 --keys {KEYS}"
    short, long = measure(ours, "etcd", f"{pages} --group 1", f"{pages} --group 2")
    yield f"pages out of {10 * KEYS:,} keys, relative to {KEYS:,} keys", relative(long, short)
    # The puts come last, because their keys would lengthen etcd's count.
    for what, workload in {
        "pages of 500 keys with the total count": f"{pages} --group 1",
        "linearizable gets, 1 client": f"{GETS} --clients 1",
        "puts, 1 client": "--group 1 --clients 1",
    }.items():
        yield against_etcd(what, *measure(stores, "etcd", workload))


def by_thread(rounds: list[Json]) -> str:
    """The busiest server's microseconds per request, as medians of the rounds."""
    leaders = (max(run["cost"]["processes"][:-1], key=lambda it: it["cpu_seconds_per_operation"]) for run in rounds)
    times = [dict(it["by_thread"]) for it in leaders]
    names = {name for it in times for name in it}
    medians = sorted(((1e6 * statistics.median(it.get(name, 0) for it in times), name) for name in names), reverse=True)
    return ", ".join(f"`{name}` {micros:.1f}" for micros, name in medians if micros >= 0.1)


def threads(stack: ExitStack) -> Iterator[Row]:
    clusters = start(stack, 1, settings="threads = 1")
    fill(clusters, 1, READ_KEYS)
    for what, workload in {"get": GETS, "put": "--group 1"}.items():
        (runs,) = measure(clusters, "etcd", f"{workload} --clients 256 --connections 16")
        yield f"the leader's threads, in µs per {what}", {name: by_thread(it) for name, it in runs.items()}


def main() -> None:
    parts = {part.__name__: part for part in (requests, groups, pbft, single, threads)}
    if not parts.keys() >= set(sys.argv[1:]):
        sys.exit(f"usage: scale [{' | '.join(parts)}]...")
    servers.exit_on_sigterm()
    RESULTS.unlink(missing_ok=True)
    print(f"| | {' | '.join(COLUMNS)} |\n|---|{'---|' * len(COLUMNS)}")
    for name in sys.argv[1:] or parts:
        with ExitStack() as stack:
            for what, cells in parts[name](stack):
                print(f"| {what} | {' | '.join(cells.get(it, '') for it in COLUMNS)} |", flush=True)


if __name__ == "__main__":
    main()
