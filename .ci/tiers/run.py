"""Runs the checks, in one of two tiers.

  .ci/run                   the short tier: the same steps on every machine
  .ci/run --full            the long tier: everything
  .ci/run --full PART...    these parts of it
  .ci/run STEP...           these steps, after those that they need
  .ci/run --list            the parts and their steps

A missing program is installed where that is possible, and a failure where it is not.
"""

import os
import re
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterable

from process import Result, Running
from steps import PARTS, ROOT, SHORT, Step

STEPS = {step.name: step for part in PARTS.values() for step in part}
# One step beside would leave a core idle whenever it has a single thread.
BESIDE_MAX = 2
# A node keeps 1 GiB as its reserve, and tests write beside it.
FREE_BYTES_MIN = 2 << 30


class Run:
    def __init__(self, ends_at_failure: bool) -> None:
        self.ends_at_failure = ends_at_failure
        self.begun = time.monotonic()
        self.results: list[Result] = []
        self.running: list[Running] = []
        self.waiting: list[Step] = []

    def seconds(self) -> float:
        return time.monotonic() - self.begun

    def failures(self) -> set[str]:
        return {result.name for result in self.results if result.verdict in ("FAILED", "HUNG")}

    def is_over(self) -> bool:
        return self.ends_at_failure and bool(self.failures())

    def all(self, steps: Iterable[Step]) -> None:
        try:
            for step in steps:
                self.begin(step)
                if self.is_over():
                    break
            while (self.running or self.waiting) and not self.is_over():
                self.look()
        finally:
            for running in self.running:
                running.kill()
                running.clear()

    def parts(self, parts: Iterable[list[str]]) -> None:
        """Each part ends before the next begins, which might leave the steps beside no idle core."""
        for names in parts:
            done = {result.name for result in self.results}
            self.all(step for step in with_needs(names) if step.name not in done)

    def begin(self, step: Step) -> None:
        if self.failures() & set(step.needs):
            self.results.append(Result(step.name, "not run"))
            return
        print(f"\n== {step.name}{', beside' * step.beside}: {step.about} ({self.seconds():.0f} s)", flush=True)
        if step.beside:
            self.waiting.append(step)
            return
        running = Running(step)
        self.running.append(running)
        while running in self.running and not self.is_over():
            running.show()
            self.look()

    def look(self) -> None:
        while self.waiting and sum(it.step.beside for it in self.running) < BESIDE_MAX:
            self.running.append(Running(self.waiting.pop(0)))
        time.sleep(0.2)
        # A step beside may get no core at all while another one runs, which has a limit of its own.
        cores_are_taken = any(not it.step.beside for it in self.running)
        for running in list(self.running):
            if running.step.beside and cores_are_taken:
                running.restart_limit()
            if result := running.poll():
                self.running.remove(running)
                self.results.append(result)

    def report(self) -> None:
        print(f"\n{'step':24}{'time':>8}{'CPU':>9}")
        for it in self.results:
            print(f"{it.name:24}{it.seconds:6.0f} s{it.cpu_seconds:7.0f} s   {it.verdict}")
        print(f"{'all':24}{self.seconds():6.0f} s{sum(it.cpu_seconds for it in self.results):7.0f} s")
        free = min(shutil.disk_usage(folder).free for folder in (ROOT, tempfile.gettempdir()))
        if self.failures() and free < FREE_BYTES_MIN:
            print(f"\nOnly {free >> 20} MiB of the disk are free, so nodes refuse writes. Free some, and run again.")
        passed = sum(it.verdict == "passed" for it in self.results)
        print(f"\nsteps: {passed} passed, {len(self.failures())} failed")
        # The sum of the test programs' closing lines, in their form.
        line = r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored"
        counts = [found for it in self.results for found in re.findall(line, it.output, re.MULTILINE)]
        if counts:
            ok, bad, ignored = (sum(map(int, column)) for column in zip(*counts, strict=True))
            print(
                f"test result: {'FAILED' if self.failures() else 'ok'}. {ok} passed; {bad} failed; {ignored} ignored; "
                f"0 measured; 0 filtered out; finished in {self.seconds():.2f}s"
            )


def with_needs(names: Iterable[str]) -> list[Step]:
    """These steps and those that they need, in the order of the list."""
    wanted = {it for name in names for it in (name, *STEPS[name].needs)}
    return [step for step in STEPS.values() if step.name in wanted]


def known(names: list[str], kind: str, choices: Iterable[str]) -> list[str]:
    if unknown := set(names) - set(choices):
        print(f".ci/run: there is no {kind} {min(unknown)!r}; see .ci/run --list, or --help", file=sys.stderr)
        sys.exit(2)
    return names


def main(words: list[str]) -> int:
    os.chdir(ROOT)
    os.environ.pop("CARGO_TARGET_DIR", None)  # the steps name `target`
    os.environ.update(CI="true", CARGO_TERM_COLOR="never", RUST_BACKTRACE="1")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # One failure decides a change; a night's run is to find all of them.
    run = Run(ends_at_failure=words[:1] != ["--full"])
    match words:
        case ["--help" | "-h"]:
            print(__doc__, end="")
            return 0
        case ["--list"]:
            for part, steps in PARTS.items():
                print(part, *(f"  {step.name:18}{step.minutes:3} min  {step.about}" for step in steps), sep="\n")
            return 0
        case []:
            run.all(SHORT)
        case ["--full", *parts]:
            run.parts([it.name for it in PARTS[part]] for part in known(parts, "part", PARTS) or PARTS)
        case names:
            run.all(with_needs(known(names, "step", STEPS)))
    run.report()
    return 1 if run.failures() else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
