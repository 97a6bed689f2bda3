"""The measurements of `tenants`. Each part starts its own servers, and yields rows of the table."""

import http.client
import json
import math
import multiprocessing
import os
import random
import shutil
import signal
import ssl
import statistics
import subprocess
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import servers

Json = Any
Row = tuple[str, str, str, str]
DATA = Path(os.environ["DATA"]).resolve()
ROADSTEAD = os.path.abspath(os.environ["ROADSTEAD"])
ETCD = os.environ.get("ETCD", "etcd")
ROUNDS, SECONDS, WARMUP = (int(os.environ[name]) for name in ("ROUNDS", "SECONDS_EACH", "WARMUP"))
CLUSTERS = int(os.environ.get("CLUSTERS", 30))
TENANTS = int(os.environ.get("TENANTS", 1000))
RATE = os.environ.get("RATE", "500")
LOADS = os.environ.get("LOADS", "writes large-writes ranges watches replays compares hoards").split()
MINUTES = int(os.environ.get("MINUTES", 60))
LAG = int(os.environ.get("LAG", 60))
MEMORY_MIB = int(os.environ.get("MEMORY_MIB", 512))
HOARDERS = 8
CREATIONS_AT_ONCE = 8
KINDS = ("put", "get", "list")
PORTS = (28001, 28002, 28003)
ETCD_FIRST_PORT = 28100
START_SECONDS_MAX = 60
BURN_PERIOD_SECONDS = 0.01


def start(stack: ExitStack, log: Path, *arguments: str) -> int:
    """Runs a server until the stack is closed, and returns its process id."""
    with log.open("w") as output:
        process = stack.enter_context(subprocess.Popen(arguments, stdout=output, stderr=output))
    stack.callback(process.kill)
    return process.pid


def request(port: int, credentials: Path, path: str, body: str | None = None) -> bytes:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(credentials / "ca.pem")
    context.load_cert_chain(credentials / "client.pem", credentials / "client-key.pem")
    with closing(http.client.HTTPSConnection("127.0.0.1", port, timeout=10, context=context)) as connection:
        connection.request("POST" if body else "GET", path, body, {"content-type": "application/json"})
        response = connection.getresponse()
        if response.status != http.client.OK:
            raise OSError(f"port {port}, {path}: {response.status} {response.read().decode()}")
        return response.read()


def wait_for(port: int, credentials: Path, path: str) -> None:
    deadline = time.monotonic() + START_SECONDS_MAX
    while True:
        try:
            request(port, credentials, path)
            return
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


class Cluster:
    """Roadstead nodes with TLS."""

    def __init__(
        self, stack: ExitStack, name: str, settings: str = "", first_port: int = PORTS[0], size: int = 3
    ) -> None:
        self.directory, self.ports = DATA / name, range(first_port, first_port + size)
        self.directory.mkdir()
        self.tls = self.directory / "cluster/tls"
        self.endpoints = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        self.run(f"cluster init --tls --nodes {self.endpoints}")
        nodes = [self.directory / f"cluster/n{node}" for node in range(1, size + 1)]
        for config in (it / "node.toml" for it in nodes):
            config.write_text(f"{settings}\n{config.read_text()}")
        self.nodes = nodes
        self.pids = [start(stack, it / "log", ROADSTEAD, "node", f"--config={it}/node.toml") for it in nodes]
        for port in self.ports:
            wait_for(port, self.tls, "/readyz")
            wait_for(port, self.tls, "/v1/catalog/progress")

    def run(self, command: str, *wrapper: str) -> str:
        variables = os.environ | {
            "ROADSTEAD_ENDPOINTS": self.endpoints,
            "ROADSTEAD_CACERT": f"{self.tls}/ca.pem",
            "ROADSTEAD_CERT": f"{self.tls}/client.pem",
            "ROADSTEAD_KEY": f"{self.tls}/client-key.pem",
        }
        arguments = [*wrapper, ROADSTEAD, *command.split()]
        done = subprocess.run(arguments, env=variables, cwd=self.directory, capture_output=True)
        if done.returncode:
            sys.exit(f"roadstead {command}: {done.stderr.decode()}")
        return done.stdout.decode()

    def lag(self) -> float:
        """How much of a tenant a total loss would cost now, in seconds."""
        groups = json.loads(request(self.ports[0], self.tls, "/v1/archive"))["groups"].values()
        return time.time() - min((it["restorable_at"] or 0 for it in groups), default=0)

    def back_up(self, lag: int) -> None:
        """Returns once the archive has all groups."""
        self.run(f"cluster set --backup-to {self.directory}/saved --backup-lag {lag}s --timeout 60")
        begun = time.monotonic()
        while self.lag() > time.monotonic() - begun + 1:
            time.sleep(1)

    def create(self, name: str, port: int) -> str:
        """Creates a tenant, writes to it, and returns it as a target of the load program."""
        self.run(f"tenant create {name} --out {name}")
        request(port, self.directory / name, "/v3/kv/put", '{"key": "aGk="}')
        return f"127.0.0.1:{port}={self.directory / name}"

    def create_many(self, count: int) -> list[str]:
        with ThreadPoolExecutor(CREATIONS_AT_ONCE) as pool:
            return list(pool.map(lambda it: self.create(f"t{it}", self.ports[it % 3]), range(count)))


def start_etcd(stack: ExitStack, port: int, ours: Cluster) -> list[int]:
    """Three members with etcd's defaults and our nodes' certificates, on six ports from `port` on."""
    members = ",".join(f"m{it}=https://127.0.0.1:{port + 3 + it}" for it in range(3))
    pids = []
    for member in range(3):
        client, peer = (f"https://127.0.0.1:{port + member + offset}" for offset in (0, 3))
        data = ours.directory / f"etcd-{port + member}"
        cert, key = (ours.directory / f"cluster/n{member + 1}/node{end}.pem" for end in ("", "-key"))
        tls = [f"cert-file={cert}", f"key-file={key}", f"trusted-ca-file={ours.tls}/ca.pem", "client-cert-auth"]
        flags = [f"name=m{member}", f"data-dir={data}", f"initial-cluster={members}", "log-level=error"]
        flags += [f"listen-client-urls={client}", f"advertise-client-urls={client}", *tls]
        flags += [f"listen-peer-urls={peer}", f"initial-advertise-peer-urls={peer}", *(f"peer-{it}" for it in tls)]
        pids.append(start(stack, data.with_suffix(".log"), ETCD, *(f"--{it}" for it in flags)))
    return pids


@contextmanager
def load(name: str, *targets: str) -> Iterator[dict[str, Json]]:
    """Runs a load during the block. The result has its `pid`, and afterwards its measurements."""
    arguments = [os.environ["TENANT_LOAD"], name, *targets]
    with subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        if not process.stdout or process.stdout.readline() != "ready\n":
            sys.exit(f"the load {name} did not start")
        result: dict[str, Json] = {"pid": process.pid}
        begun = time.monotonic()
        yield result
        output, _ = process.communicate()
        if process.returncode:
            sys.exit(f"the load {name} has failed")
        result.update(json.loads(output), seconds=time.monotonic() - begun)


def cores(pids: list[int], seconds: float) -> list[float]:
    """Waits, and returns the share of a core that each process has used meanwhile."""

    def ticks(pid: int) -> int:
        state, *fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        if state == "Z":
            sys.exit(f"process {pid} has ended; set DATA to keep the logs")
        return int(fields[10]) + int(fields[11])

    before = [ticks(pid) for pid in pids]
    time.sleep(seconds)
    return [(ticks(pid) - it) / os.sysconf("SC_CLK_TCK") / seconds for pid, it in zip(pids, before, strict=True)]


def mebibytes(pid: int, kind: str, file: str = "smaps_rollup") -> float:
    words = Path(f"/proc/{pid}/{file}").read_text().split()
    return int(words[words.index(f"{kind}:") + 1]) / 1024


def compared(what: str, ours: float, other: float, unit: str) -> Row:
    return what, f"{ours:,.2f} {unit}", f"{other:,.2f} {unit}", f"{ours / other:.2f}"


def under_light_load(pids: list[int], targets: list[str]) -> list[float]:
    with load("light", *targets) as result:
        time.sleep(WARMUP)
        used = 100 * sum(cores(pids, 4 * SECONDS))
        memory = [sum(mebibytes(pid, kind) for pid in pids) for kind in ("Rss", "Pss")]
    return [*memory, used, result["counts"]["requests"] / result["seconds"]]


def light() -> Iterator[Row]:
    if not shutil.which(ETCD):
        sys.exit(f"there is no program {ETCD}; install it, or name it with ETCD=/path/to/etcd")
    with ExitStack() as stack:
        cluster = Cluster(stack, "light")
        ours = under_light_load(cluster.pids, [cluster.create(f"t{it}", PORTS[it % 3]) for it in range(CLUSTERS)])
    with ExitStack() as stack:
        ports = [ETCD_FIRST_PORT + 6 * it for it in range(CLUSTERS)]
        pids = [pid for port in ports for pid in start_etcd(stack, port, cluster)]
        for port in ports:
            wait_for(port, cluster.tls, "/health")
        theirs = under_light_load(pids, [f"127.0.0.1:{port}={cluster.tls}" for port in ports])
    # PSS counts the program's pages once for all processes.
    units = {"memory (RSS)": "MiB", "memory (PSS)": "MiB", "CPU time": "% of a core", "writes": "per second"}
    for (what, unit), our, their in zip(units.items(), ours, theirs, strict=True):
        yield compared(f"{CLUSTERS} tenants, and as many etcd clusters: {what}", our, their, unit)


def idle() -> Iterator[Row]:
    with ExitStack() as stack:
        cluster, times = Cluster(stack, "idle"), []
        for number in range(TENANTS):
            begun = time.monotonic()
            cluster.create(f"t{number}", PORTS[number % 3])
            times.append(time.monotonic() - begun)
        figures = ", ".join(f"{1000 * it:.0f}" for it in (times[0], statistics.median(times), times[-1], max(times)))
        yield f"create and write, {TENANTS:,} times: first, median, last, slowest", f"{figures} ms", "", ""
        time.sleep(2 * SECONDS)
        used, memory = max(cores(cluster.pids, 4 * SECONDS)), max(mebibytes(it, "Rss") for it in cluster.pids)
        yield f"{TENANTS:,} idle tenants: the busiest node", f"{100 * used:.2f} % of a core, {memory:.0f} MiB", "", ""


def burn(share: float) -> None:
    """Uses a share of one core, in slices of random length, so that it cannot run in step with the probe."""
    begun, used = time.monotonic(), time.process_time()
    while True:
        while time.process_time() - used < share * (time.monotonic() - begun):
            pass
        time.sleep(random.uniform(0, 2 * BURN_PERIOD_SECONDS))


@contextmanager
def burning(share: float) -> Iterator[None]:
    with ExitStack() as stack:
        for _ in range(math.ceil(share)):
            process = multiprocessing.Process(target=burn, args=(share / math.ceil(share),))
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
        yield


class Probe:
    """The quiet tenant's latencies in one setting, over all rounds."""

    def __init__(self, target: str) -> None:
        self.target = target
        self.latencies: dict[str, list[float]] = defaultdict(list)

    def run(self, pids: list[int]) -> float:
        """Returns the cores that these processes have used meanwhile."""
        with load("probe", self.target) as result:
            used = sum(cores(pids, SECONDS))
        for kind, latencies in result["latencies"].items():
            self.latencies[kind] += latencies
        return used

    def p99(self, kind: str) -> float:
        return 1000 * statistics.quantiles(self.latencies[kind], n=100)[-1]


def fairness() -> Iterator[Row]:
    with ExitStack() as stack:
        cluster = Cluster(stack, "fairness")
        quiet, noisy = (cluster.create(name, PORTS[0]) for name in ("quiet", "noisy"))
        with load("fill", noisy):
            cluster.run(f"tenant set noisy --rate {RATE}")
        time.sleep(WARMUP)
        alone = Probe(quiet)
        baseline = alone.run(cluster.pids)
        figures = ", ".join(f"{alone.p99(it):.2f}" for it in KINDS)
        yield "a quiet tenant alone: p99 of put, get, list", f"{figures} ms", "", ""
        for name in LOADS:
            beside_tenant, beside_process, shares = Probe(quiet), Probe(quiet), []
            counts: Counter[str] = Counter()
            for _ in range(ROUNDS):
                with load(name, noisy) as result:
                    time.sleep(WARMUP)
                    # The neighbour's clients run on this machine, so their CPU time counts too.
                    shares.append(max(0, beside_tenant.run([*cluster.pids, result["pid"]]) - baseline))
                counts.update(result["counts"])
                with burning(shares[-1]):
                    time.sleep(WARMUP / 2)
                    beside_process.run([])
            done = ", ".join(f"{count:,} {kind}" for kind, count in counts.items())
            yield f"a neighbour with {name}: {done}", f"{100 * statistics.mean(shares):.0f} % of a core", "", ""
            for kind in KINDS:
                what = f"p99 of {kind} beside it, and beside a process"
                yield compared(what, beside_tenant.p99(kind), beside_process.p99(kind), "ms")


def memory() -> Iterator[Row]:
    with ExitStack() as stack:
        cluster = Cluster(stack, "memory", f'memory_bytes = "{MEMORY_MIB}MiB"')
        quiet, *noisy = (cluster.create(f"t{it}", PORTS[0]) for it in range(1 + HOARDERS))
        with load("fill", *noisy):
            pass
        for name in LOADS:
            for pid in cluster.pids:
                # Resets the peak. Source: proc_pid_clear_refs(5).
                Path(f"/proc/{pid}/clear_refs").write_text("5")
            with load(name, *noisy):
                cores(cluster.pids, 2 * SECONDS)
            peak = max(mebibytes(it, "VmHWM", "status") for it in cluster.pids)
            yield compared(f"{HOARDERS} tenants with {name}: peak memory, and `memory_bytes`", peak, MEMORY_MIB, "MiB")
        Probe(quiet).run(cluster.pids)


def disk() -> Iterator[Row]:
    with ExitStack() as stack:
        cluster, sizes = Cluster(stack, "disk"), []
        targets = [cluster.create(f"t{it}", PORTS[it % 3]) for it in range(TENANTS)]
        with load("churn", *targets) as result:
            for _ in range(60 * MINUTES // SECONDS):
                cores(cluster.pids, SECONDS)
                sizes.append(max(map(servers.disk_bytes, cluster.nodes)) / (1 << 30))
        what = f"{TENANTS:,} tenants of 1 MiB, {result['counts']['requests']:,} writes of 8 KiB in {MINUTES} minutes"
        yield f"{what}: disk of a node at the end, and at most", f"{sizes[-1]:.2f}, {max(sizes):.2f} GiB", "", ""


def archive() -> Iterator[Row]:
    with ExitStack() as stack:
        # Two clusters, because tenants keep their journals when backups are turned off.
        clusters = {True: Cluster(stack, "archived"), False: Cluster(stack, "plain", first_port=PORTS[-1] + 1)}
        targets = {on: it.create_many(TENANTS) for on, it in clusters.items()}
        lags, rates = [], defaultdict(list)
        for is_on in [True, False] * ROUNDS:
            clusters[True].back_up(LAG)
            with load("busy", *targets[is_on]) as result:
                for _ in range(max(LAG, 4 * SECONDS)):
                    time.sleep(1)
                    lags += [clusters[True].lag()] if is_on else []
            rates[is_on].append(result["counts"]["requests"] / result["seconds"])
        what = f"{TENANTS:,} busy tenants, with a lag of {LAG} s"
        on, off = (statistics.mean(rates[it]) for it in (True, False))
        yield compared(f"{what}: writes with and without backups", on, off, "per second")
        rounds = {is_on: ", ".join(f"{it:,.0f}" for it in each) for is_on, each in rates.items()}
        yield "each round", rounds[True], rounds[False], ""
        yield compared(f"{what}: lost at most, and the setting", max(lags), LAG, "s")


def restore_etcd(cluster: Cluster) -> float:
    """Fills three members, and returns the seconds from their snapshot to three that serve it."""
    programs, port, snapshot = Path(shutil.which(ETCD) or ETCD).parent, ETCD_FIRST_PORT, f"{cluster.directory}/db"
    tls = [f"--cacert={cluster.tls}/ca.pem", f"--cert={cluster.tls}/client.pem", f"--key={cluster.tls}/client-key.pem"]
    with ExitStack() as stack:
        start_etcd(stack, port, cluster)
        wait_for(port, cluster.tls, "/health")
        with load("gigabyte", f"127.0.0.1:{port}={cluster.tls}"):
            save = [f"{programs}/etcdctl", f"--endpoints=https://127.0.0.1:{port}", *tls, "snapshot", "save", snapshot]
            subprocess.run(save, check=True, capture_output=True)
    members = [f"m{it}=https://127.0.0.1:{port + 3 + it}" for it in range(3)]
    for member in range(3):
        shutil.rmtree(cluster.directory / f"etcd-{port + member}")
    begun = time.monotonic()
    with ExitStack() as stack:
        for member, (name, url) in enumerate(it.split("=") for it in members):
            flags = [f"--name={name}", f"--initial-cluster={','.join(members)}", f"--initial-advertise-peer-urls={url}"]
            flags.append(f"--data-dir={cluster.directory}/etcd-{port + member}")
            command = [f"{programs}/etcdutl", "snapshot", "restore", snapshot, *flags]
            stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    with ExitStack() as stack:
        start_etcd(stack, port, cluster)
        wait_for(port, cluster.tls, "/health")
        found = json.loads(request(port, cluster.tls, "/v3/kv/range", '{"key": "MC8w"}'))
        assert found["count"] == "1", "etcd was not restored"
        return time.monotonic() - begun


def restore() -> Iterator[Row]:
    with ExitStack() as stack:
        cluster = Cluster(stack, "restore", f'memory_bytes = "{MEMORY_MIB}MiB"')
        with load("gigabyte", cluster.create("large", PORTS[0])):
            pass
        for pid in cluster.pids:
            Path(f"/proc/{pid}/clear_refs").write_text("5")
        begun = time.monotonic()
        cluster.back_up(1)
        figures = time.monotonic() - begun, max(mebibytes(it, "VmHWM", "status") for it in cluster.pids)
        yield "the first copy of 1 GB, and a node's peak memory", "{:.1f} s, {:.0f} MiB".format(*figures), "", ""
        at, times = time.strftime("%Y-%m-%dT%H:%M:%S"), []
        for what, option in (("a thousandth", "--prefix 7/ --yes"), ("all", "--into copy")):
            begun = time.monotonic()
            cluster.run(f"tenant restore large --at {at} {option} --timeout 60", "time", "--format=%M", "--output=peak")
            times.append(time.monotonic() - begun)
            node = max(mebibytes(it, "VmHWM", "status") for it in cluster.pids)
            command = int((cluster.directory / "peak").read_text()) / 1024
            figures_text = f"{times[-1]:.1f} s, {command:.0f} MiB, {node:.0f} MiB"
            yield f"restore {what}: time, and peak memory of the command and of a node", figures_text, "", ""
    for directory in cluster.nodes:
        shutil.rmtree(directory / "data")
    yield compared("restore 1 GB on three members", times[-1], restore_etcd(cluster), "s")


def main() -> None:
    parts = {part.__name__: part for part in (light, idle, fairness, memory, disk, archive, restore)}
    if not parts.keys() >= set(sys.argv[1:]):
        sys.exit(f"usage: tenants [{' | '.join(parts)}]...")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.2f}\n")
    print("| | Roadstead | compared with | ratio |\n|---|---|---|---|")
    rows = []
    for name in sys.argv[1:] or list(parts)[:4]:
        for row in parts[name]():
            print(f"| {' | '.join(row)} |", flush=True)
            rows.append(row)
    Path(os.environ["OUT"], "tenants.json").write_text(json.dumps(rows, indent=1))


if __name__ == "__main__":
    main()
