"""The parts of `scale` that read /proc, fill stores and print its table."""

import base64
import http.client
import json
import os
import statistics
import sys
import time
from pathlib import Path
from typing import Any

Json = Any
# Groups fall asleep, and what their start has written is flushed.
SETTLE_SECONDS = 15
IDLE_SECONDS = 10
# etcd's limit on the operations of a transaction.
TXN_PUTS = 128


def usage(pid: str) -> dict[str, float]:
    """Processor seconds and bytes written to disk so far, and resident bytes."""
    process = Path("/proc", pid)
    stat = (process / "stat").read_text().rsplit(")", 1)[1].split()
    io = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
    return {
        "seconds": (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK"),
        "resident": int(stat[21]) * os.sysconf("SC_PAGE_SIZE"),
        "written": int(io["write_bytes"]) - int(io["cancelled_write_bytes"]),
    }


def mean(usages: list[dict[str, float]], key: str) -> float:
    return statistics.fmean(one[key] for one in usages)


def idle(pids: list[str]) -> dict[str, float]:
    """The share of a core, and the resident bytes, of a mean node."""
    time.sleep(SETTLE_SECONDS)
    before = [usage(pid) for pid in pids]
    time.sleep(IDLE_SECONDS)
    after = [usage(pid) for pid in pids]
    cores = (mean(after, "seconds") - mean(before, "seconds")) / IDLE_SECONDS
    return {"cores": cores, "resident": mean(after, "resident")}


def fill(address: str, group: str, keys: int) -> None:
    """Writes the first keys that `roadstead bench` draws from, in no order."""

    def put(number: int) -> Json:
        key = base64.b64encode(b"%016x" % (number * 1_000_003 % keys)).decode()
        return {"request_put": {"key": key, "value": base64.b64encode(os.urandom(100)).decode()}}

    connection = http.client.HTTPConnection(address)
    for first in range(0, keys, TXN_PUTS):
        puts = [put(number) for number in range(first, min(keys, first + TXN_PUTS))]
        connection.request("POST", "/v3/kv/txn", json.dumps({"success": puts}), {"roadstead-group": group})
        answer = connection.getresponse()
        text = answer.read().decode()
        if answer.status != http.client.OK:
            sys.exit(f"error: {address} refuses the keys: {text}")


def ratio(comparison: Json) -> str:
    """The second target's rate over the first one's: the median of the rounds, and their range."""
    rates = next(one for one in comparison["ratios"] if one["metric"] == "per_second")
    return f"{rates['median']:.2f} ({rates['min']:.2f} to {rates['max']:.2f})"


def threads(comparison: Json, side: str) -> str:
    """Microseconds per request of one target's busiest process, by thread: medians of the rounds."""
    costs = (one[side]["cost"]["processes"] for one in comparison["rounds"])
    busiest = [dict(max(all_, key=lambda it: it["cpu_seconds_per_operation"])["by_thread"]) for all_ in costs]
    names = {name for one in busiest for name in one}
    medians = ((statistics.median(one.get(name, 0) for one in busiest) * 1e6, name) for name in names)
    times = sorted(medians, reverse=True)
    return ", ".join(f"`{name}` {micros:.1f}" for micros, name in times if micros >= 0.1)


def table(folder: Path, many: int) -> None:
    def read(name: str) -> list[Json]:
        return [json.loads(line) for line in (folder / f"{name}.json").read_text().splitlines()]

    def ratios(name: str) -> str:
        return "; ".join(map(ratio, read(name)))

    (one,), (all_,) = read("idle-1"), read(f"idle-{many}")
    group_kib = (all_["resident"] - one["resident"]) / (many - 1) / 1024
    (before,), (after,), (equal,) = read("before"), read("after"), read("equal")

    def written(side: str, members: slice) -> float:
        runs = [one[side] for one in equal["rounds"]]
        warm_ups = sum(run["workload"]["rate"] * run["workload"]["warm_up_seconds"] for run in runs)
        updates: float = warm_ups + sum(run["result"]["operations"] for run in runs)
        return (mean(after[members], "written") - mean(before[members], "written")) / updates / 1e3

    (pooled,) = read("threads")
    theirs, ours = slice(0, 3), slice(3, 6)
    rows = {
        "native puts of 256 clients, over 64 groups / over one": ratios("few"),
        f"the same over {many:,} groups": ratios("many"),
        f"{many:,} idle groups, per node": f"{all_['cores']:.1%} of a core, {group_kib:.1f} KiB a group",
        "against etcd: puts of 1; 64; 256 clients": ratios("puts"),
        "linearizable gets of 1; 64 clients": ratios("gets"),
        "conditional puts of 4 KiB, 64 clients": ratios("updates"),
        "bytes to disk per such put and node, at 500 a second": (
            f"{written('b', ours):.0f} kB; etcd {written('a', theirs):.0f} kB"
        ),
        "memory of a node after those": (
            f"{mean(after[ours], 'resident') / 2**20:.0f} MiB; etcd {mean(after[theirs], 'resident') / 2**20:.0f} MiB"
        ),
        "against etcd: pages of 500 keys, with their count": ratios("pages"),
        "such pages among ten times the keys / among these": ratios("longer"),
        "the leader's threads with a pool, µs per put of 256 clients through etcd's API": threads(pooled, "a"),
        "the same per get": threads(pooled, "b"),
    }
    print("| what | result |\n|---|---|")
    for what, result in rows.items():
        print(f"| {what} | {result} |")


def main() -> None:
    match sys.argv[1:]:
        case ["usage", *pids]:
            print(json.dumps([usage(pid) for pid in pids]))
        case ["idle", *pids]:
            print(json.dumps(idle(pids)))
        case ["fill", address, group, keys]:
            fill(address, group, int(keys))
        case ["table", folder, many]:
            table(Path(folder), int(many))
        case _:
            sys.exit("error: run benches/compare/scale, which calls this")


if __name__ == "__main__":
    main()
