"""Runs one step within its time limit, and leaves no process of it behind."""

import os
import shutil
import signal
import subprocess
import tempfile
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from steps import ROOT, Step

# In the environment of a step. It finds the step's processes, also those that have left their parent or its session.
MARK = "ROADSTEAD_CI_STEP"
# A process that waits for a disk does not end on a signal, and must not hold up the run for good.
KILL_SECONDS = 30


@dataclass(frozen=True)
class Result:
    name: str
    verdict: str
    seconds: float = 0
    cpu_seconds: float = 0
    output: str = ""


class Running:
    def __init__(self, step: Step) -> None:
        self.step, self.begun = step, time.monotonic()
        self.counted_from = self.begun
        self.scratch = Path(tempfile.mkdtemp(prefix="ci-"))
        # Tests run parts of themselves as other users.
        self.scratch.chmod(0o1777)
        self.log = self.scratch / "output"
        self.shown = 0
        idle = ["chrt", "--idle", "0"] if shutil.which("chrt") else ["nice", "-n", "19"]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [*(idle if step.beside else []), "bash", "-euo", "pipefail", "-c", step.command],
                cwd=ROOT,
                env=os.environ | {MARK: str(self.scratch), "TMPDIR": str(self.scratch)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                # Not a session: Linux shares the cores out between sessions, whatever their priorities.
                process_group=0,
            )

    def show(self) -> None:
        """Prints what the step has written since the last call."""
        with self.log.open("rb") as log:
            log.seek(self.shown)
            new = log.read()
        self.shown += len(new)
        print(new.decode(errors="replace"), end="", flush=True)

    def restart_limit(self) -> None:
        self.counted_from = time.monotonic()

    def poll(self) -> Result | None:
        """How it has ended, if it has."""
        seconds = time.monotonic() - self.begun
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        if pid == 0 and time.monotonic() - self.counted_from < 60 * self.step.minutes:
            return None
        left = self.kill()
        verdict = "passed" if status == 0 else "FAILED"
        if pid == 0:
            verdict = "HUNG"
            _, status, usage = os.wait4(self.process.pid, 0)
            with self.log.open("a") as log:
                print(f"\n{self.step.name} has not ended in {self.step.minutes} minutes. Still running:", file=log)
                print(*(f"  {command[:300]}" for command in left), sep="\n", file=log)
        self.process.returncode = status
        if self.step.beside:
            print(f"\n== {self.step.name}, which ran beside: {verdict}")
        self.show()
        output = self.log.read_text(errors="replace")
        self.clear()
        return Result(self.step.name, verdict, seconds, usage.ru_utime + usage.ru_stime, output)

    def processes(self) -> dict[int, str]:
        """The command lines of the step's processes."""
        mark, found = f"{MARK}={self.scratch}".encode(), {}
        for folder in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if mark in (folder / "environ").read_bytes().split(b"\0"):
                    found[int(folder.name)] = (folder / "cmdline").read_text(errors="replace").replace("\0", " ")
        return found

    def kill(self) -> list[str]:
        """Ends all processes of the step, waits until they are gone, and returns their command lines."""
        found = left = self.processes()
        deadline = time.monotonic() + KILL_SECONDS
        # A signal takes effect only when its process next gets a core, and one may have forked meanwhile.
        while True:
            for pid in [-self.process.pid, *left]:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            left = self.processes()
            if not left or time.monotonic() > deadline:
                return [found[pid] for pid in sorted(found)]
            time.sleep(0.01)

    def clear(self) -> None:
        shutil.rmtree(self.scratch, ignore_errors=True)
