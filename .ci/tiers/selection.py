"""Finds tests in the source, since Rust's test runner selects only by name."""

import re
import subprocess
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def ignored_in(source: str, reason: str) -> set[str]:
    """Tests whose reason to be ignored begins so: functions, and names in a macro's list."""
    return set(
        re.findall(rf'^ *#\[ignore = "{reason}.*"\]\s+(?:#.*\s+)*(?:async )?(?:fn )?(\w+)', source, re.MULTILINE)
    )


def timed_in(source: str) -> set[str]:
    """Tests that reach a timing target, directly or through functions of their file."""
    functions = re.findall(r"^( *)(?:pub\S* )?(?:async )?fn (\w+)(.*?)^\1}", source, re.MULTILINE | re.DOTALL)

    def callers(callee: str) -> set[str]:
        return {name for _, name, body in functions if name != callee and re.search(rf"\b{callee}\(", body)}

    def outermost(callee: str) -> set[str]:
        return {test for caller in callers(callee) for test in outermost(caller) or {caller}}

    return outermost("timing_target!")


def search(text: str, find: Callable[[str], set[str]]) -> list[str]:
    files = subprocess.check_output(["git", "grep", "--untracked", "-lF", text, "*.rs"], cwd=ROOT, text=True)
    names = sorted({name for file in files.splitlines() for name in find((ROOT / file).read_text())})
    if not names:
        raise LookupError(f"no test has {text}")  # without a filter, all tests would run
    return names


def ignored(reason: str) -> list[str]:
    return search(f'#[ignore = "{reason}', lambda source: ignored_in(source, reason))


def timed() -> list[str]:
    return search("timing_target!(", timed_in)
