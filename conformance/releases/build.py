"""Builds the program of a release from git history, and prints its path.

python3 conformance/releases/build.py [--optimized] RELEASE
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Oldest first.
RELEASES = {
    "0.1.0": "800daf2",
    "0.2.0": "8797801",
    "0.3.0": "57c61321",
    "0.4.0": "854ea7b9",
}


def program(release: str, name: str = "roadstead", optimized: bool = False) -> Path:
    """By default unoptimized, which builds fastest. It is kept below `target/releases`."""
    kept = ROOT / "target/releases" / release / (f"{name}-optimized" if optimized else name)
    if kept.exists():
        return kept
    commit = RELEASES[release]
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        sys.exit(f"release {release} is commit {commit}, which this clone lacks: git fetch --unshallow")
    with tempfile.TemporaryDirectory() as source:
        subprocess.run(["tar", "-x"], cwd=source, input=archive.stdout, check=True)
        settings = ["opt-level=0", "debug=false", "incremental=false", 'package."*".opt-level=0']
        options = ["--release"] if optimized else [f"--config=profile.dev.{setting}" for setting in settings]
        target = {"CARGO_TARGET_DIR": f"{source}/target"}
        build = ["cargo", "build", "--locked", "--package", name, *options]
        subprocess.run(build, cwd=source, env=os.environ | target, check=True)
        kept.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(Path(source, "target", "release" if optimized else "debug", name), kept.with_suffix(".new"))
    return kept.with_suffix(".new").rename(kept)


if __name__ == "__main__":
    if sys.argv[1:-1] not in ([], ["--optimized"]) or sys.argv[-1] not in RELEASES:
        sys.exit(f"name one release of {', '.join(RELEASES)}")
    print(program(sys.argv[-1], optimized="--optimized" in sys.argv))
