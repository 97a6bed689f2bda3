"""The load and the plot of `soak`."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import servers
from servers import Cluster

INTERVALS, SECONDS = int(os.environ["ROUNDS"]), int(os.environ["SECONDS_EACH"])
KEYS = int(os.environ.get("KEYS", 500_000))
RATE = int(os.environ.get("RATE", 1000))
ETCD_MEMBERS = int(os.environ.get("ETCD_MEMBERS", 3))
VALUE_BYTES = 4096
# The default of the Kubernetes API server. Without a limit, a server that falls behind only works on expired requests.
IN_FLIGHT_MAX = 200
P99 = "p99 (ms)"
FIGURES = ("updates per second", P99, "resident memory per node (MB)", "disk per node (MB)")


class Series:
    """One cluster's figures, by interval."""

    def __init__(self, name: str, cluster: Cluster) -> None:
        self.name, self.cluster, self.address = name, cluster, cluster.addresses[0]
        self.rows: list[tuple[float, ...]] = []
        self.failed = 0
        self.revision: str | None = None

    def fill(self) -> None:
        servers.fill(self.address, 1, KEYS, VALUE_BYTES)

    def compact(self) -> None:
        """Like Kubernetes, it keeps the history of one interval."""
        if self.revision:
            servers.post(self.address, "kv/compaction", {"revision": self.revision})
        self.revision = servers.post(self.address, "kv/range", {"key": "AA=="})["header"]["revision"]

    def run_interval(self) -> None:
        try:
            self.compact()
        except OSError as error:
            print(f"warning: {self.name}: {error}", file=sys.stderr)
            self.failed += 1
        number = len(self.rows) + 1
        load = f"--group 1 --conditional true --value-size {VALUE_BYTES} --keys {KEYS} --rate {RATE} --connections 8"
        load += f" --in-flight-max {IN_FLIGHT_MAX} --seconds {SECONDS} --warmup 0 --seed {number}"
        result = self.cluster.bench("etcd", load)["result"]
        self.failed += result["failed"]
        sizes = (self.cluster.mean("resident") / 1e6, self.cluster.disk_bytes() / 1e6)
        self.rows.append((number * SECONDS / 60, result["per_second"], 1e3 * result["latency"]["p99_seconds"], *sizes))


def plot(series: list[Series]) -> None:
    script = ['set terminal svg size 900,560 background "white"', "set multiplot layout 2,2", "set grid"]
    script += ['set xlabel "minute"', "set xrange [0:*]", "set key below"]
    script += ["set offsets 0, 0, graph 0.1, 0"]
    for it in series:
        script += [f"${it.name} << END", *(" ".join(map(str, row)) for row in it.rows), "END"]
    for column, figure in enumerate(FIGURES, 2):
        lines = (f'${it.name} using 1:{column} with lines linewidth 2 title "{it.name}"' for it in series)
        script += ["set logscale y; set yrange [1:*]" if figure == P99 else "unset logscale y; set yrange [0:*]"]
        script += [f'set title "{figure}"', f"plot {', '.join(lines)}"]
    image = subprocess.check_output(["gnuplot"], input="\n".join([*script, "unset multiplot\n"]), text=True)
    Path(os.environ["OUT"], "soak.svg").write_text(image)


def main() -> None:
    servers.exit_on_sigterm()
    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        series = [Series("Roadstead", servers.roadstead(stack, os.environ["ROADSTEAD"], 1))]
        if os.environ.get("ETCD") != "":
            # etcd 3.5 would keep ten times as many entries in memory. This is the default of 3.6.
            series.append(Series("etcd", servers.etcd(stack, ETCD_MEMBERS, "--snapshot-count=10000")))
        list(pool.map(Series.fill, series))
        print(f"| server | minute | {' | '.join(FIGURES)} | failures so far |\n|{'---|' * (len(FIGURES) + 3)}")
        for _ in range(INTERVALS):
            list(pool.map(Series.run_interval, series))
            for it in series:
                print(f"| {it.name} | {' | '.join(f'{x:,.1f}' for x in it.rows[-1])} | {it.failed} |", flush=True)
    plot(series)
    if series[0].failed:
        sys.exit(f"error: {series[0].failed} of Roadstead's requests failed")


if __name__ == "__main__":
    main()
