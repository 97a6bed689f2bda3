"""Kubernetes' API server and controllers as processes, in namespaces of their own. It needs root."""

import contextlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = Path(os.environ.get("ROADSTEAD_PROGRAMS", Path.home() / ".cache/roadstead/programs"))
ROADSTEAD = Path(os.environ.get("ROADSTEAD", ROOT / "target/release/roadstead")).resolve()
WAIT_SECONDS_MAX = 120
KUBECONFIG = {
    "apiVersion": "v1",
    "kind": "Config",
    "clusters": [{"name": "it", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
    "users": [{"name": "it", "user": {"token": "secret"}}],
    "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
    "current-context": "it",
}


def isolate(*programs: str) -> None:
    """Installs the programs, and runs this script again with a network and mounts of its own."""
    if os.environ.get("IS_ISOLATED"):
        run("ip", "link", "set", "lo", "up")
        return
    subprocess.run([ROOT / "conformance/programs/install", "kubernetes", *programs], check=True)
    folders = [ROADSTEAD.parent, PROGRAMS / "kubernetes/bin", PROGRAMS / "helm/bin", PROGRAMS / "etcd-newest/usr/bin"]
    path = ":".join([*map(str, folders), os.environ["PATH"]])
    kept = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    os.execvpe("unshare", ["unshare", "--net", "--mount", *sys.argv], {**kept, "IS_ISOLATED": "1", "PATH": path})


def run(*command: str | Path, given: str | None = None) -> str:
    ended = subprocess.run(command, input=given, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX, check=False)
    if ended.returncode != 0:
        raise OSError(f"{' '.join(map(str, command))}: {ended.stdout}{ended.stderr}")
    return ended.stdout


def until(what: str, condition: Callable[[], object]) -> None:
    begun, why = time.monotonic(), ""
    while time.monotonic() - begun < WAIT_SECONDS_MAX:
        try:
            if condition():
                return
        except OSError as error:
            why = str(error)
        time.sleep(0.3)
    sys.exit(f"waited in vain for {what}; {why}")


@contextlib.contextmanager
def running(name: str, command: list[str]) -> Iterator[None]:
    """If the block fails, the end of the process's log is shown."""
    log = Path(f"{name}.log")
    with log.open("a") as file:
        process = subprocess.Popen(command, stdout=file, stderr=file)
    try:
        yield
    except BaseException:
        print(f"== {name}", *log.read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
        raise
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def api_server(store: list[str], port: int = 6443) -> Iterator[None]:
    """`store`: the API server's flags that name its etcd. Files go into the current directory."""
    if not Path("kubeconfig").exists():
        Path("kubeconfig").write_text(json.dumps(KUBECONFIG))
        Path("tokens.csv").write_text("secret,admin,admin,system:masters\n")
        run("openssl", "genrsa", "-out", "accounts.key", "2048")
    os.environ.update(KUBECONFIG=str(Path("kubeconfig").resolve()), HOME=str(Path.cwd()))
    server = (
        "kube-apiserver --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none "
        f"--secure-port={port} --cert-dir=certificates --token-auth-file=tokens.csv --authorization-mode=RBAC "
        "--service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=https://kubernetes.default.svc "
        "--service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key"
    )
    with running(f"apiserver-{port}", server.split() + store):
        until("the API server", lambda: run("kubectl", f"--server=https://127.0.0.1:{port}", "get", "--raw", "/readyz"))
        yield


@contextlib.contextmanager
def control_plane(store: list[str]) -> Iterator[None]:
    """An API server with the controllers."""
    controllers = "kube-controller-manager --kubeconfig=kubeconfig --secure-port=0"
    with api_server(store), running("controllers", controllers.split()):
        yield


def objects(kinds: str, namespace: str) -> list[Any]:
    return list(json.loads(run("kubectl", "get", kinds, "--namespace", namespace, "--output", "json"))["items"])
