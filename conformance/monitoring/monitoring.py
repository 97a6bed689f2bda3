"""Checks the alert rules and the dashboard of packaging/monitoring: run [rules]

First the rules alone, with promtool; `rules` stops there. Then a real Prometheus scrapes three nodes under load, which
are healthy, have a tenant run out of space, get a slow disk, lose a node, and lose their quorum.

ROADSTEAD   the program; default: target/debug/roadstead
ETCD_RULES  a file with etcd's alert rules, which then must fire and be silent at the same times
PORTS       four ports, for the nodes and Prometheus; default: free ones
"""

import base64
import contextlib
import http.client
import json
import math
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
RULES = ROOT / "packaging/monitoring/alerts.yml"
TESTS = RULES.with_name("alerts.test.yml")
DASHBOARD = RULES.with_name("dashboard.json")
RUNBOOK = "docs/operate/alerts.md"

NODES = (1, 2, 3)
# The others stay idle and fall asleep, and must still notice that their leader is gone.
GROUPS, BUSY_GROUPS = 12, 3
TENANT, QUOTA_BYTES = "acme", 1 << 20
TOKEN = "the-admin-token-of-the-monitoring-test"
# Both sets of rules select their job by a part of its name.
JOB = "roadstead-etcd"
# Prometheus scrapes each second instead of every 30, and the rules' times shrink alike. The shortest still outlasts an
# election, which does not shrink.
SPEEDUP, SHORTEST_SECONDS = 30, 8
TIMEOUT_SECONDS = 120
METRIC = re.compile(r"\b(?:roadstead|process|etcd|grpc_server)_\w+")


def require(holds: object, complaint: str) -> None:
    if not holds:
        sys.exit(f"FAILED: {complaint}")


def run(*command: str | Path) -> str:
    done = subprocess.run(command, text=True, capture_output=True, check=False)
    require(done.returncode == 0, f"{' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


def check_rules() -> None:
    run("promtool", "check", "rules", "--lint-fatal", RULES)
    run("promtool", "test", "rules", TESTS)
    rules = {it.split()[0]: it for it in RULES.read_text().split("- alert: ")[1:]}
    paragraphs = re.findall(r"^### (\w+)\n\n[^#\n]", (ROOT / RUNBOOK).read_text(), re.MULTILINE)
    cases = TESTS.read_text().split("- name: ")[1:]
    for name, rule in rules.items():
        fires = {"exp_labels" in case for case in cases if re.search(rf"alertname: {name}\b", case)}
        require(True in fires, f"{name} has no test in which it fires")
        require(False in fires, f"{name} has no test in which it stays silent")
        require(name in paragraphs, f"{name} has no paragraph in {RUNBOOK}")
        require(f"runbook: {RUNBOOK}#{name.lower()}\n" in rule, f"{name} does not name its paragraph")
        require(re.search(r"severity: (critical|warning)\b", rule), f"{name} has no severity")
        require("summary: " in rule, f"{name} has no summary")
    require(set(paragraphs) <= set(rules), f"{RUNBOOK} has paragraphs without a rule: {set(paragraphs) - set(rules)}")
    print(f"{len(rules)} rules pass {len(cases)} unit tests, and each has a paragraph")


def shortened(rules: str) -> str:
    """Rules in YAML or JSON, with shorter `for`, ranges and steps of subqueries."""

    def shorter(duration: str, least: int = SHORTEST_SECONDS) -> str:
        units = {"s": 1, "m": 60, "h": 3600, "d": 86400}
        seconds = sum(int(count) * units[unit] for count, unit in re.findall(r"(\d+)(\w)", duration))
        return f"{max(least, seconds // SPEEDUP)}s"

    duration = r"((?:\d+[smhd])+)"
    rules = re.sub(rf"""(\bfor["']?: ["']?|\[){duration}\b""", lambda it: it[1] + shorter(it[2]), rules)
    return re.sub(rf":{duration}\]", lambda it: f":{shorter(it[1], 1)}]", rules)


class Cluster:
    """Three nodes, their load and Prometheus, with their files in the current folder."""

    def __init__(self, program: Path, ports: list[str]) -> None:
        self.program = program
        *addresses, self.prometheus = (f"127.0.0.1:{port}" for port in ports)
        self.addresses = dict(zip(NODES, addresses, strict=True))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, name: str, *command: str | Path, **variables: str) -> None:
        with open(f"{name}.log", "wb") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | variables)

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def until(self, what: str, missing: Callable[[], object]) -> None:
        """Waits until nothing is missing."""
        begun = time.monotonic()
        while lack := missing():
            ended = [name for name, process in self.processes.items() if process.poll() is not None]
            require(not ended, f"{ended} ended before: {what}")
            require(time.monotonic() - begun < TIMEOUT_SECONDS, f"timed out: {what}; missing: {lack}")
            time.sleep(0.5)
        print(f"{what} ({time.monotonic() - begun:.0f} s)", flush=True)

    def start_nodes(self) -> None:
        run("cc", "-shared", "-fPIC", "-Wall", "-Werror", "-o", "disk.so", HERE / "disk.c")
        run(self.program, "certs", "init", "tls")
        shared = "".join(f'[[peer]]\nid = {node}\naddr = "{address}"\n' for node, address in self.addresses.items())
        for group in range(1, GROUPS + 1):
            shared += f'[[group]]\nid = {group}\nmembers = {list(NODES)}\nconsensus_protocol = "raft"\n'
        for node, address in self.addresses.items():
            Path(f"node-{node}.toml").write_text(f"""
                node = {node}
                cluster = "monitoring"
                data = "data-{node}"
                listen.addr = "{address}"
                etcd.default_group = 1
                catalog.founders = {list(NODES)}
                admin.token = "{TOKEN}"
                backup.folder = "backups"
                # The machine's own disk may be nearly full.
                storage.reserve_bytes = "16MiB"
                tls = {{ cert = "tls/node-{node}.pem", key = "tls/node-{node}-key.pem", ca = "tls/ca.pem" }}
                {shared}""")
            disk = {"LD_PRELOAD": str(Path("disk.so").resolve()), "SLOW_DISK": f"slow-{node}"}
            self.start(f"node-{node}", self.program, "node", "--config", f"node-{node}.toml", **disk)
        reach = ["--cacert", "tls/ca.pem", "--endpoints", ",".join(self.addresses.values())]
        status: list[str | Path] = [self.program, "status", *reach]

        def unhealthy() -> str:
            done = subprocess.run(status, text=True, capture_output=True, check=False)
            return done.stdout + done.stderr if done.returncode else ""

        self.until("the nodes serve", unhealthy)
        Path("token").write_text(TOKEN)
        tenant = [TENANT, "--quota", str(QUOTA_BYTES), "--out", TENANT, "--token-file", "token"]
        run(self.program, "tenant", "create", *tenant, *reach)
        require(self.tenant_puts(1), "the tenant cannot write")
        load = ["bench", *reach, "--rate", "20", "--read-share", "0.5", "--keys", "100", "--seconds", "900"]
        self.start("native-load", self.program, *load, "--groups", str(BUSY_GROUPS))
        self.start("etcd-load", self.program, *load, "--target", "etcd", "--endpoint-mode", "all", "--connections", "3")

    def tenant_puts(self, size: int) -> bool:
        """Whether the tenant can write a value of this size."""
        tls = ssl.create_default_context(cafile="tls/ca.pem")
        tls.load_cert_chain(f"{TENANT}/client.pem", f"{TENANT}/client-key.pem")
        with contextlib.closing(http.client.HTTPSConnection(self.addresses[1], context=tls, timeout=30)) as node:
            body = {"key": "aw==", "value": base64.b64encode(bytes(size)).decode()}
            node.request("POST", "/v3/kv/put", json.dumps(body))
            return node.getresponse().status == 200

    def start_prometheus(self, rule_files: list[str]) -> None:
        first, *others = self.addresses.values()
        # The first node, which outlives the others, leaves groups out as one with thousands does.
        targets = [{"targets": [first], "labels": {"__param_groups": str(GROUPS // 2)}}, {"targets": others}]
        job = {"job_name": JOB, "scheme": "https", "tls_config": {"ca_file": "tls/ca.pem"}, "static_configs": targets}
        job["authorization"] = {"credentials_file": "token"}
        times = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        config = {"global": times, "rule_files": rule_files, "scrape_configs": [job]}
        Path("prometheus.yml").write_text(json.dumps(config))
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address={self.prometheus}"]
        self.start("prometheus", "prometheus", *flags)

        def unscraped() -> object:
            try:
                return len(NODES) - len(self.query("up == 1"))
            except OSError as error:
                return error

        self.until("Prometheus scrapes them", unscraped)

    def ask(self, path: str, **parameters: str) -> Any:
        url = f"http://{self.prometheus}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as answer:
                return json.load(answer)["data"]
        except urllib.error.HTTPError as error:
            # 503 means that Prometheus is still starting.
            require(error.code == 503, f"{parameters}: {error.read().decode()}")
            raise

    def query(self, expression: str) -> list[dict[str, str]]:
        """The labels of each series that has a number. Grafana draws nothing for NaN."""
        found = self.ask("query", query=expression)["result"]
        return [it["metric"] for it in found if math.isfinite(float(it["value"][1]))]

    def rules(self) -> list[Any]:
        return [rule for group in self.ask("rules")["groups"] for rule in group["rules"]]

    def fired(self) -> list[dict[str, str]]:
        """Every alert that has fired since the start."""
        return self.query('last_over_time(ALERTS{alertstate="firing"}[1h])')

    def await_alerts(self, what: str, names: set[str]) -> None:
        def missing() -> set[str]:
            return names - {it["alertname"] for it in self.query('ALERTS{alertstate="firing"}')}

        self.until(f"{what}: {', '.join(sorted(names))} fire", missing)


def check_dashboard(cluster: Cluster) -> None:
    dashboard = json.loads(DASHBOARD.read_text())
    variables = {it["name"]: it for it in dashboard["templating"]["list"]}
    metric, label = re.findall(r"\w+", variables["job"]["query"].removeprefix("label_values"))
    require({it.get(label) for it in cluster.query(metric)} == {JOB}, "the dashboard does not offer the job")
    values = {"job": JOB, "top": variables["top"]["current"]["value"], "__rate_interval": "30s"}
    # A collapsed row holds its panels.
    panels = [panel for it in dashboard["panels"] for panel in (it["panels"] if it["type"] == "row" else [it])]
    queries = [(panel["title"], target["expr"]) for panel in panels for target in panel["targets"]]
    require(queries, "the dashboard has no queries")
    empty = []
    for title, expression in queries:
        require(not re.search(METRIC.pattern + r'\b(?!\{job="\$job")', expression), f"{title} mixes clusters")
        if not cluster.query(re.sub(r"\$(\w+)", lambda it: values[it[1]], expression)):
            empty.append(f"{title}: {expression}")
    require(not empty, "these queries return no data:\n" + "\n".join(empty))
    print(f"all {len(queries)} queries of the dashboard return data")


def check_healthy(cluster: Cluster) -> None:
    # A rule that is wrong from the first scrape on has then had the time to fire.
    scrapes = math.ceil(max(rule.get("duration", 0) for rule in cluster.rules())) + 2 * SHORTEST_SECONDS
    cluster.until(f"{scrapes} scrapes are done", lambda: cluster.query(f"count_over_time(up[1h]) < {scrapes}"))
    fired = {it["alertname"] for it in cluster.fired()}
    require(not fired, f"these fired on the healthy cluster, at a load average of {os.getloadavg()[0]:.1f}: {fired}")
    rules = cluster.rules()
    broken = {rule["name"]: rule.get("lastError") for rule in rules if rule["health"] != "ok"}
    require(not broken, f"Prometheus cannot evaluate {broken}")
    # A rule that reads a misspelt name is silent, too. These have no series until something has happened.
    read = {name for rule in rules for name in METRIC.findall(rule["query"])}
    read -= {"roadstead_group_equivocation", "roadstead_connections_closed_total", "roadstead_cluster_problems"}
    read.remove("roadstead_tenant_problem")
    unknown = read - set(cluster.ask("label/__name__/values"))
    require(not unknown, f"rules read metrics that no node exports: {unknown}")
    print(f"none of {len(rules)} rules fires on the healthy cluster, and their metrics exist")


def check_full_tenant(cluster: Cluster) -> None:
    require(not all(cluster.tenant_puts(QUOTA_BYTES // 16) for _ in range(20)), "the tenant has exceeded its quota")
    cluster.await_alerts("a full tenant", {"RoadsteadTenantNoSpace", "RoadsteadTenantNearLimit"})
    others = [it for it in cluster.fired() if it.get("tenant") != TENANT]
    require(not others, f"a full tenant has raised alerts about the cluster: {others}")


def check_faults(cluster: Cluster, has_etcd_rules: bool) -> None:
    def alerts(ours: set[str], etcds: set[str]) -> set[str]:
        return ours | etcds if has_etcd_rules else ours

    Path("slow-3").touch()
    slow = alerts({"RoadsteadDiskSlow"}, {"etcdHighFsyncDurations"})
    cluster.await_alerts("a slow disk", slow)
    blamed = {it["instance"] for it in cluster.fired() if it["alertname"] in slow}
    require(blamed == {cluster.addresses[3]}, f"only the disk of node 3 is slow, and the alerts name {blamed}")

    cluster.kill("node-3")
    down = alerts({"RoadsteadNodeDown", "RoadsteadPeerUnreachable"}, {"etcdMembersDown"})
    cluster.await_alerts("a lost node", down)
    leaderless = alerts(
        {"RoadsteadNoLeader", "RoadsteadGroupsUnavailable", "RoadsteadTenantUnavailable"},
        {"etcdNoLeader", "etcdInsufficientMembers"},
    )
    early = [it for it in cluster.query('ALERTS{alertstate="firing"}') if it["alertname"] in leaderless]
    require(not early, f"two nodes are a quorum, and yet these fire: {early}")

    cluster.kill("node-2")
    cluster.await_alerts("a lost quorum", leaderless)
    uncounted = f"roadstead_groups_leaderless != {GROUPS + 1}"  # with the tenant's
    cluster.until("all groups count as leaderless", lambda: cluster.query(uncounted))
    pages = cluster.query('ALERTS{alertname="RoadsteadNoLeader"}')
    require(len(pages) == 1, f"one lost quorum raised {len(pages)} alerts")


@contextlib.contextmanager
def cluster_in_temporary_folder(program: Path) -> Iterator[Cluster]:
    ports = os.environ.get("PORTS") or run(ROOT / "conformance/programs/free-ports", str(len(NODES) + 1))
    cluster = Cluster(program, ports.split())
    with tempfile.TemporaryDirectory(prefix="monitoring-") as folder, contextlib.chdir(folder):
        try:
            yield cluster
        except BaseException:
            for log in sorted(Path().glob("*.log")):
                print(f"--- {log}", *log.read_text(errors="replace").splitlines()[-10:], sep="\n", flush=True)
            raise
        finally:
            for name in list(cluster.processes):
                cluster.kill(name)


def main() -> None:
    if sys.argv[1:] not in ([], ["rules"]):
        sys.exit(__doc__)
    # So that the nodes end when a runner's timeout ends this script.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if not (shutil.which("prometheus") and shutil.which("promtool")):
        run(ROOT / ".ci/packages", "prometheus")
    check_rules()
    if sys.argv[1:]:
        return

    program = Path(os.environ.get("ROADSTEAD") or ROOT / "target/debug/roadstead").resolve()
    require(program.is_file(), f"no program {program}; build it, or set ROADSTEAD")
    rules = {"ours.yml": RULES.read_text()}
    if etcd_rules := os.environ.get("ETCD_RULES"):
        rules["etcd.yml"] = Path(etcd_rules).read_text()
    with cluster_in_temporary_folder(program) as cluster:
        for name, text in rules.items():
            Path(name).write_text(shortened(text))
        cluster.start_nodes()
        cluster.start_prometheus(list(rules))
        check_healthy(cluster)
        check_dashboard(cluster)
        check_full_tenant(cluster)
        check_faults(cluster, bool(etcd_rules))


if __name__ == "__main__":
    main()
