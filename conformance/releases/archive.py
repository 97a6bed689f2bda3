"""Packs a stopped cluster as a fixture, and unpacks one. Placeholders stand for the nodes' addresses."""

import json
import subprocess
from typing import Any

from build import ROOT
from cluster import Cluster

DATA = ROOT / "impl/tests/released/data"


def replace_addresses(cluster: Cluster, replacements: dict[str, str]) -> None:
    for file in (*cluster.folder.glob("n*/node.toml"), *cluster.folder.glob("n*/data/member.json")):
        text = file.read_text()
        for old, new in replacements.items():
            text = text.replace(old, new)
        file.write_text(text)


def pack(cluster: Cluster, name: str) -> None:
    for node in cluster.addresses:
        (cluster.home(node) / "log").unlink(missing_ok=True)
    replace_addresses(cluster, {address: f"ADDRESS_{node}" for node, address in cluster.addresses.items()})
    archive = DATA / f"{name}.tar.gz"
    options = ["--sparse", "--sort=name", "--owner=0", "--group=0", "--mtime=@1", "--use-compress-program=gzip -9"]
    subprocess.run(["tar", *options, "-cf", archive, "."], cwd=cluster.folder, check=True)
    print(f"{archive}: {archive.stat().st_size} bytes")


def unpack(cluster: Cluster, name: str) -> Any:
    """Returns the fixture's `answers.json`."""
    subprocess.run(["tar", "--no-same-owner", "-xzf", DATA / f"{name}.tar.gz"], cwd=cluster.folder, check=True)
    replace_addresses(cluster, {f"ADDRESS_{node}": address for node, address in cluster.addresses.items()})
    return json.loads((cluster.folder / "answers.json").read_text())
