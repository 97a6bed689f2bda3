"""Measures how a node catches up over a link of limited bandwidth, and prints a table.

    python3 conformance/releases/catch_up.py PROGRAM

All that the last node receives passes a relay, which counts, paces and delays it. The time runs from its first byte
until the node has applied what was committed; with --writes, what was committed a second ago. It is compared with what
the link needs, or with a run without a limit if that is slower.
"""

import argparse
import math
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from queue import Queue

from cluster import HTTP, Cluster, until

VALUE_BYTES = 20_000
FILL_BYTES_PER_SECOND = 40e6
LIMIT_SECONDS = 180


class Relay:
    """Connections share the bandwidth in slices of a few milliseconds, as TCP flows would."""

    def __init__(self, target: str) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.target = ("127.0.0.1", int(target.split(":")[1]))
        self.lock = threading.Lock()
        self.reset(float("inf"), 0)
        threading.Thread(target=self.accept, daemon=True).start()

    def reset(self, rate: float, delay: float) -> None:
        self.rate, self.delay = rate, delay
        self.carried, self.first_byte, self.free = 0, 0.0, 0.0

    def accept(self) -> None:
        while True:
            near = self.listener.accept()[0]
            try:
                far = socket.create_connection(self.target)
            except OSError:
                near.close()
                continue
            for source, sink in ((near, far), (far, near)):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                queue: Queue[tuple[float, bytes]] = Queue(1024)
                threading.Thread(target=self.read, args=(source, queue, source is near), daemon=True).start()
                threading.Thread(target=self.write, args=(sink, queue), daemon=True).start()

    def read(self, source: socket.socket, queue: Queue[tuple[float, bytes]], is_limited: bool) -> None:
        with suppress(OSError):
            while data := source.recv(int(min(self.rate / 200, 1 << 19))):
                due = now = time.monotonic()
                if is_limited:
                    with self.lock:
                        self.carried += len(data)
                        self.first_byte = self.first_byte or now
                        # A late wake-up of this thread must not cost bandwidth.
                        sent = self.free = max(self.free, now - 0.02) + len(data) / self.rate
                    time.sleep(max(0, sent - now))
                    due = max(sent, now) + self.delay
                queue.put((due, data))
        queue.put((0, b""))

    @staticmethod
    def write(sink: socket.socket, queue: Queue[tuple[float, bytes]]) -> None:
        with suppress(OSError):
            while (item := queue.get())[1]:
                time.sleep(max(0, item[0] - time.monotonic()))
                sink.sendall(item[1])
            sink.shutdown(socket.SHUT_RDWR)


@dataclass
class Result:
    payload: int
    carried: int
    seconds: float
    resident: int


class Bench:
    def __init__(self, cluster: Cluster, groups: int, options: argparse.Namespace) -> None:
        self.cluster, self.groups, self.options = cluster, groups, options
        *self.others, self.last = cluster.addresses
        self.relay = Relay(cluster.addresses[self.last])
        limits = 'snapshot_bytes = "8GiB"' if options.log else "snapshot_keep_entries = 0"
        cluster.configure(f"[limits]\n{limits}\n", keys=True)
        for node in cluster.addresses:
            file = cluster.home(node) / "node.toml"
            text = f'memory_bytes = "{options.memory}MiB"\n{file.read_text()}'
            file.write_text(
                text if node == self.last else text.replace(cluster.addresses[self.last], self.relay.address)
            )
        cluster.start_all()
        add = ("group", "add", f"1..{groups}", "--replicas", self.last, "--consensus-protocol", options.protocol)
        until("the groups", partial(cluster.run, *add))
        cluster.settle()

    def load(self, rate: float, seconds: int, value_bytes: int = VALUE_BYTES) -> subprocess.Popen[bytes]:
        endpoints = ",".join(self.cluster.addresses[node] for node in self.others)
        words = (
            f"bench --endpoints {endpoints} --groups {self.groups} --warmup 0 --arrivals constant --rate {rate:.0f} "
            f"--seconds {seconds} --value-size {value_bytes} --seed {time.monotonic_ns()}"
        )
        quiet = subprocess.DEVNULL
        return subprocess.Popen(
            [self.cluster.program, *words.split()], cwd=self.cluster.folder, stdout=quiet, stderr=quiet
        )

    def stored(self) -> int:
        with HTTP.open(f"http://{self.cluster.addresses[1]}/metrics?groups=all") as response:
            sizes = re.findall(r"^roadstead_group_bytes\S* (\S+)", response.read().decode(), re.MULTILINE)
        return int(sum(map(float, sizes)))

    def indexes(self, node: int, field: str) -> dict[int, int]:
        return {group["id"]: group[field] for group in self.cluster.http(node, "/v1/groups")["groups"]}

    def compact_beyond(self, held: dict[int, int]) -> bool:
        """Whether no log has what the last node needs; if not, works towards it."""
        firsts = [(node, *it) for node in self.others for it in self.indexes(node, "first").items()]
        due = [(node, f"/v1/groups/{group}/snapshot") for node, group, first in firsts if first <= held[group] + 1]
        if due:
            self.load(max(self.groups, 10), 2, 1).wait()
            with ThreadPoolExecutor(32) as pool:
                list(pool.map(lambda it: self.cluster.http(it[0], it[1], {}), due))
        return not due

    def resident(self) -> int:
        statuses = (Path(f"/proc/{it.pid}/status").read_text() for it in self.cluster.processes.values())
        return max(int(status.split("VmRSS:")[1].split()[0]) for status in statuses) << 10

    def leave_behind(self, payload: float) -> int:
        self.cluster.stop(self.last)
        self.cluster.settle()
        held, before = self.indexes(1, "last"), self.stored() if self.options.log else 0
        while (lacking := payload + before - self.stored()) > payload / 20:
            seconds = math.ceil(lacking / FILL_BYTES_PER_SECOND)
            if self.load(lacking / VALUE_BYTES / seconds, seconds).wait() == 2:
                sys.exit("`roadstead bench` refuses its arguments")
        if not self.options.log:
            until("compaction", partial(self.compact_beyond, held))
        return before

    def run(self, payload: float, rate: float, delay: float, writes: float) -> Result:
        before = self.leave_behind(payload)
        load = self.load(writes * rate / VALUE_BYTES, LIMIT_SECONDS) if writes else None
        target, resident = self.indexes(1, "commit"), 0
        self.relay.reset(rate, delay)
        self.cluster.start(self.last)
        begun = time.monotonic()
        try:
            while any(applied < target[group] for group, applied in self.indexes(self.last, "applied").items()):
                if time.monotonic() - begun > LIMIT_SECONDS:
                    raise TimeoutError(f"node {self.last} has not caught up after {LIMIT_SECONDS} s")
                resident = max(resident, self.resident())
                target = self.indexes(1, "commit") if load else target
                time.sleep(1 if load else 0.05 + self.groups / 2_000)
            seconds, carried = time.monotonic() - self.relay.first_byte, self.relay.carried
            return Result(self.stored() - before, carried, seconds, resident)
        finally:
            if load:
                load.kill()
                load.wait()
            self.relay.reset(float("inf"), 0)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("--protocol", choices=("raft", "pbft"), default="raft")
    parser.add_argument("--groups", type=int, nargs="+", default=[1, 16, 500])
    parser.add_argument("--rates", type=float, nargs="+", default=[2, 12, 100], help="of the link, in MB/s")
    parser.add_argument("--round-trips", type=int, nargs="+", default=[0, 80], help="in milliseconds")
    parser.add_argument("--seconds", type=float, default=10, help="the payload is what the link carries in this time")
    parser.add_argument("--payload-max", type=float, default=400, help="in MB")
    parser.add_argument("--writes", type=float, default=0, help="the share of the link's rate that clients write")
    parser.add_argument("--log", action="store_true", help="catch up from the log, not by snapshots")
    parser.add_argument("--memory", type=int, default=512, help="memory_bytes, in MiB")
    options = parser.parse_args()
    print(
        "| groups | MB/s | RTT ms | MB | s | unlimited s | time ratio | wire ratio | memory ratio |\n"
        + "|---" * 9
        + "|"
    )
    for groups in options.groups:
        with (
            tempfile.TemporaryDirectory() as scratch,
            Cluster(options.program.resolve(), Path(scratch), 4 if options.protocol == "pbft" else 3) as cluster,
        ):
            bench = Bench(cluster, groups, options)
            for rate in sorted(options.rates):
                payload = min(rate * options.seconds, options.payload_max) * 1e6
                # Each timed run then has as much old data to open and to replace.
                bench.run(payload, float("inf"), 0, 0)
                unlimited = bench.run(payload, float("inf"), 0, 0).seconds
                for round_trip in options.round_trips:
                    it = bench.run(payload, rate * 1e6, round_trip / 1e3, options.writes)
                    needed = max(it.payload / rate / 1e6, unlimited)
                    print(
                        f"| {groups} | {rate:g} | {round_trip} | {it.payload / 1e6:.0f} | {it.seconds:.1f} "
                        f"| {unlimited:.1f} | {it.seconds / needed:.2f} | {it.carried / it.payload:.2f} "
                        f"| {it.resident / (options.memory << 20):.2f} |",
                        flush=True,
                    )


if __name__ == "__main__":
    main()
