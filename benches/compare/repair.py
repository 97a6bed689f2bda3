"""The measurements of `repair`, on the clusters that it has started."""

import base64
import http.client
import itertools
import json
import os
import signal
import statistics
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

Json = Any
PORTS = (27901, 27911)
GROUPS = range(1001, 2001)
REPLICAS = 3
VICTIM = 5
REPLACE_AFTER_SECONDS = 10
REPAIR_SECONDS_MAX = 300
WRITERS = 4
WRITE_PAUSE_SECONDS = 0.04
IDLE_SECONDS = 15


def run(port: int, command: str) -> str:
    token = Path(os.environ["DATA"], f"{sys.argv[1]}-{port}", "cluster", "admin.token")
    variables = {"ROADSTEAD_ENDPOINTS": f"127.0.0.1:{port}", "ROADSTEAD_TOKEN_FILE": str(token)}
    arguments = [os.environ["ROADSTEAD"], *command.split()]
    return subprocess.check_output(arguments, env=os.environ | variables, cwd=os.environ["DATA"], text=True)


def request(port: int, path: str, group: int = 0, **fields: str) -> Json:
    """The response, or None if the request has failed."""
    body = json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()})
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request("POST" if fields else "GET", path, body if fields else None, {"roadstead-group": group})
        response = connection.getresponse()
        return json.load(response) if response.status == http.client.OK else None
    finally:
        connection.close()


def write(writer: int, stop: threading.Event) -> list[tuple[int, str]]:
    """Writes to one group after the other, and returns what was acknowledged."""
    acknowledged = []
    for number, group in enumerate(itertools.cycle(GROUPS[writer::WRITERS])):
        if stop.wait(WRITE_PAUSE_SECONDS):
            break
        if request(PORTS[0] + writer, "/v3/kv/put", group, key=f"k{number}", value="v" * 100):
            acknowledged.append((group, f"k{number}"))
    return acknowledged


def p99() -> float:
    """Of two seconds of puts to the groups that have no replica on the victim."""
    result = json.loads(run(PORTS[0], "bench --json --group 11 --groups 8 --rate 500 --seconds 2 --warmup 0"))
    return float(result["result"]["latency"]["p99_seconds"])


def is_whole() -> bool:
    if request(PORTS[0], "/v1/catalog/progress")["waiting"].get("moving"):
        return False
    groups = [it for node in range(VICTIM - 1) for it in request(PORTS[0] + node, "/v1/groups")["groups"]]
    whole = [it for it in groups if it["id"] in GROUPS and it["state"] == "running" and VICTIM not in it["members"]]
    return len(whole) == REPLICAS * len(GROUPS)


def repair(pids: list[str]) -> None:
    run(PORTS[0], f"cluster set --replace-after {REPLACE_AFTER_SECONDS}s --moves {os.environ.get('MOVES', '8')}")
    run(PORTS[0], "group add 11..18 --members 1,2,3 --consensus-protocol raft")
    run(PORTS[0], f"group add {GROUPS[0]}..{GROUPS[-1]} --replicas {REPLICAS}")
    stop, rounds = threading.Event(), range(int(os.environ["ROUNDS"]))
    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, it, stop) for it in range(WRITERS)]
        try:
            calm = [p99() for _ in rounds]
            os.kill(int(pids[VICTIM - 1]), signal.SIGKILL)
            time.sleep(REPLACE_AFTER_SECONDS)
            begun, during = time.monotonic(), [p99()]
            while not is_whole():
                during.append(p99())
                if time.monotonic() - begun > REPAIR_SECONDS_MAX:
                    sys.exit("error: the groups are not repaired")
            print(f"all groups are whole {time.monotonic() - begun:.1f} s after replace_after")
            calm += [p99() for _ in rounds]
        finally:
            stop.set()
    ratio = max(during) / statistics.median(calm)
    print(f"p99 of unaffected groups: up to {ratio:.2f} times; during the repair {during}, before and after {calm}")
    written = [it for writer in writers for it in writer.result()]
    lost = [it for it in written if not request(PORTS[0], "/v3/kv/range", it[0], key=it[1]).get("kvs")]
    print(f"{len(lost)} of {len(written)} acknowledged writes are lost")
    sys.exit(bool(lost) or not written)


def cpu_seconds(pids: list[str], thread: str = "") -> float:
    threads = [it for pid in pids for it in Path("/proc", pid, "task").iterdir()]
    named = [it for it in threads if (it / "comm").read_text().startswith(thread)]
    return sum(int((it / "schedstat").read_text().split()[0]) for it in named) / 1e9


def wakes() -> int:
    with closing(http.client.HTTPConnection("127.0.0.1", PORTS[1])) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    return next(int(float(it.split()[1])) for it in lines if it.startswith("roadstead_wakes_total"))


def idle(pids: list[str]) -> None:
    for port, count in zip(PORTS, (100, 10_000), strict=True):
        run(port, f"group add 1001..{1000 + count} --replicas {REPLICAS}")
    time.sleep(IDLE_SECONDS)
    large, woken = pids[len(pids) // 2 :], wakes()
    before = {thread: cpu_seconds(large, thread) for thread in ("controller", "")}
    time.sleep(IDLE_SECONDS)
    for thread, seconds in before.items():
        print(f"{thread or 'all five nodes'}: {(cpu_seconds(large, thread) - seconds) / IDLE_SECONDS:.2%} of a core")
    print(f"{wakes() - woken} groups have woken on node 1")

    times: dict[int, list[float]] = {port: [] for port in PORTS}
    for group, port in itertools.product(range(101, 110), PORTS):
        begun = time.monotonic()
        run(port, f"group add {group} --replicas {REPLICAS}")
        times[port].append(time.monotonic() - begun)
    few, many = (statistics.median(it) for it in times.values())
    print(f"adding a group: {few * 1e3:.0f} ms with 100 groups, and {many / few:.2f} times that with 10,000")


if __name__ == "__main__":
    {"repair": repair, "idle": idle}[sys.argv[1]](sys.argv[2:])
