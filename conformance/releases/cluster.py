"""Nodes on loopback, each run by a program of any release."""

import json
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

DEADLINE_SECONDS = 60
# Below the ports that the system gives to connections, so that a restart finds its own free.
PORTS = range(31_000, 32_000)
TENANT_DOMAIN = "db.test"


def opener(tls: ssl.SSLContext | None = None) -> urllib.request.OpenerDirector:
    # A proxy of the environment cannot reach loopback.
    return urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))


HTTP = opener()


class RefusedError(Exception):
    """A command or a request has failed."""


def until(what: str, attempt: Callable[[], Any], pause: float = 0.1) -> Any:
    """Repeats an attempt until it gives something true."""
    deadline, last = time.monotonic() + DEADLINE_SECONDS, ""
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except (RefusedError, OSError) as error:
            last = str(error)
        time.sleep(pause)
    raise TimeoutError(f"waited {DEADLINE_SECONDS} s for {what}. {last}")


def free_addresses(count: int) -> list[str]:
    found: list[str] = []
    for port in PORTS:
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        found.append(f"127.0.0.1:{port}")
        if len(found) == count:
            break
    return found


def request(
    address: str, path: str, body: object = None, token: str = "", *, host: str = "", tls: ssl.SSLContext | None = None
) -> Any:
    """A GET, or a POST if there is a body."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"} | ({"Authorization": token} if token else {})
    url = f"{'https' if tls else 'http'}://{address}{path}"
    prepared = urllib.request.Request(url, data, headers | {"Host": host or address})
    try:
        with (opener(tls) if tls else HTTP).open(prepared, timeout=10) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as error:
        raise RefusedError(f"{path}: {error.read().decode()}") from error


class Cluster:
    """Node N lives in FOLDER/nN. `program` is the one that runs commands."""

    def __init__(self, program: Path, folder: Path, nodes: int) -> None:
        self.program, self.folder = program, folder
        self.addresses = dict(enumerate(free_addresses(nodes), start=1))
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        # An operator's credentials, for commands and for requests.
        self.variables: dict[str, str] = {}
        self.tls: ssl.SSLContext | None = None
        for node in self.addresses:
            self.home(node).mkdir(parents=True)

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        for node in list(self.processes):
            self.kill(node)
        for node in self.addresses if failure else ():
            print(f"-- node {node}", *self.log(node).splitlines()[-20:], sep="\n")

    def home(self, node: int) -> Path:
        return self.folder / f"n{node}"

    def log(self, node: int) -> str:
        file = self.home(node) / "log"
        return file.read_text() if file.exists() else ""

    def configure(self, tables: str, keys: bool = False) -> None:
        """Writes the file of each node, with `tables` at its end."""
        peers = ""
        for node, address in self.addresses.items():
            peers += f'[[peer]]\nid = {node}\naddr = "{address}"\n'
            if keys:
                said = self.run("keys", "new", f"n{node}/node.key").splitlines()
                peers += next(line.strip() for line in said if "ed25519:" in line) + "\n"
        secret = 'key = "node.key"\n' if keys else ""
        for node, address in self.addresses.items():
            head = f'node = {node}\ncluster = "released"\ndata = "data"\n{secret}'
            listen = f'[listen]\naddr = "{address}"\n'
            (self.home(node) / "node.toml").write_text(head + listen + peers + tables)

    def initialize(self) -> None:
        """Writes the directories as the manual does: with a catalog, TLS and a domain for tenants."""
        nodes = ",".join(self.addresses.values())
        self.run("cluster", "init", "--nodes", nodes, "--tls", "--tenant-domain", TENANT_DOMAIN)
        for made in list((self.folder / "cluster").iterdir()):
            made.rename(self.folder / made.name)
        (self.folder / "cluster").rmdir()
        ca, cert, key = (str(self.folder / "tls" / name) for name in ("ca.pem", "client.pem", "client-key.pem"))
        self.variables = {"ROADSTEAD_CACERT": ca, "ROADSTEAD_CERT": cert, "ROADSTEAD_KEY": key}
        self.tls = ssl.create_default_context(cafile=ca)
        self.tls.load_cert_chain(cert, key)

    def use_lasting_addresses(self) -> None:
        """A catalog stores its nodes' addresses, and whoever opens the fixture dials them. No test listens there."""
        self.addresses = {node: f"127.0.4.{node}:{PORTS[0]}" for node in self.addresses}

    def spawn(self, node: int, program: Path | None = None) -> None:
        self.launch(node, program or self.program, "node", "--exit-with-stdin", "--config", "node.toml")

    def launch(self, node: int, *words: object) -> None:
        command = [str(word) for word in words]
        with (self.home(node) / "log").open("ab") as log:
            self.processes[node] = subprocess.Popen(
                command, cwd=self.home(node), stdin=subprocess.PIPE, stdout=log, stderr=log
            )

    def start(self, node: int, program: Path | None = None) -> None:
        self.spawn(node, program)
        self.wait_until_up(node)

    def start_all(self) -> None:
        for node in self.addresses:
            self.start(node)

    def wait_until_up(self, node: int) -> None:
        until(f"node {node}", lambda: self.processes[node].poll() is not None or self.http(node, "/v1/status"))
        if self.processes[node].poll() is not None:
            raise RefusedError(f"node {node} does not start")

    def kill(self, node: int) -> None:
        self.processes[node].kill()
        self.processes.pop(node).communicate()

    def stop(self, node: int) -> None:
        self.processes[node].terminate()
        self.processes.pop(node).communicate(timeout=DEADLINE_SECONDS)

    def attempt(self, *words: object, stdin: str = "", program: Path | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [program or self.program, *map(str, words)],
            cwd=self.folder,
            env={"ROADSTEAD_ENDPOINTS": ",".join(self.addresses.values())} | self.variables,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=DEADLINE_SECONDS,
            check=False,
        )

    def run(self, *words: object, stdin: str = "", program: Path | None = None) -> str:
        ended = self.attempt(*words, stdin=stdin, program=program)
        if ended.returncode != 0:
            raise RefusedError(f"{words}: {ended.stderr}")
        return ended.stdout.strip()

    def http(self, node: int, path: str, body: object = None, token: str = "") -> Any:
        return request(self.addresses[node], path, body, token, tls=self.tls)

    def settle(self) -> None:
        """Waits until each group has a leader that runs, and its running members are level."""

        def is_level() -> bool:
            seen: dict[int, set[tuple[int, int]]] = {}
            for node in self.processes:
                listed = self.http(node, "/v1/groups")
                for group in listed["groups"] if isinstance(listed, dict) else listed:
                    if group["leader"] not in self.processes or group["applied"] != group["commit"]:
                        return False
                    seen.setdefault(group["id"], set()).add((group["leader"], group["applied"]))
            return all(len(views) == 1 for views in seen.values())

        until("all groups to be led and level", is_level)
