import io
import re
import shlex
import sys
import unittest
from contextlib import redirect_stdout
from pathlib import Path
from unittest.mock import patch

from run import STEPS, Run, with_needs
from selection import ignored_in, timed_in
from steps import PARTS, ROOT, Step


def run(*steps, ends_at_failure=False):
    runner, output = Run(ends_at_failure), io.StringIO()
    with redirect_stdout(output):
        runner.all(steps)
    return {it.name: it.verdict for it in runner.results}, output.getvalue()


def command_line(pid):
    """Empty once the process has ended, whether or not it is reaped."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


class Tiers(unittest.TestCase):
    def test_a_step_that_hangs_is_named_and_ended_with_all_its_processes(self):
        verdicts, output = run(Step("stuck", "", "setsid sleep 601 & echo pid $!; wait", 0.03))
        self.assertEqual(verdicts, {"stuck": "HUNG"})
        self.assertIn("\n  sleep 601", output)
        self.assertEqual(command_line(re.search(r"pid ([0-9]+)", output)[1]), "")

    def test_the_limit_of_a_step_beside_counts_once_the_others_have_ended(self):
        verdicts, _ = run(Step("stuck", "", "sleep 601", 0.001, beside=True), Step("busy", "", "sleep 1", 1))
        self.assertEqual(list(verdicts.items()), [("busy", "passed"), ("stuck", "HUNG")])

    def test_a_process_that_forks_while_it_is_ended_leaves_no_child(self):
        forks = "import os, time\nwhile pid := os.fork():\n print('pid', pid, flush=True); time.sleep(0.001)"
        forks += "\ntime.sleep(20)"
        _, output = run(Step("forks", "", f"setsid {sys.executable} -c {shlex.quote(forks)} & wait", 0.005))
        self.assertEqual([pid for pid in re.findall(r"pid ([0-9]+)", output) if command_line(pid)], [])

    def test_a_failure_anywhere_in_a_command_fails_its_step(self):
        steps = [Step("pipe", "", "false | true", 1), Step("list", "", "false; true", 1, beside=True)]
        verdicts, _ = run(*steps, Step("after", "", "true", 1, ("pipe",)), Step("other", "", "true", 1))
        self.assertEqual(verdicts, {"pipe": "FAILED", "list": "FAILED", "after": "not run", "other": "passed"})

    def test_the_short_tier_ends_at_the_first_failure(self):
        verdicts, _ = run(Step("bad", "", "false", 1), Step("next", "", "true", 1), ends_at_failure=True)
        self.assertEqual(verdicts, {"bad": "FAILED"})

    def test_a_part_ends_before_the_next_begins_and_no_step_runs_twice(self):
        steps = [Step("tool", "", "true", 1), Step("slow", "", "sleep 1", 1, ("tool",), beside=True)]
        steps.append(Step("next", "", "true", 1, ("tool",)))
        runner = Run(ends_at_failure=False)
        with patch.dict(STEPS, {it.name: it for it in steps}), redirect_stdout(io.StringIO()):
            runner.parts([["slow"], ["next"]])
        self.assertEqual([it.name for it in runner.results], ["tool", "slow", "next"])

    def test_each_step_comes_after_those_that_it_needs(self):
        self.assertEqual(len(STEPS), sum(map(len, PARTS.values())))
        for name in STEPS:
            self.assertEqual(with_needs([name])[-1].name, name)

    def test_the_nightly_workflow_has_every_part(self):
        self.assertIn(f"part: [{', '.join(PARTS)}]", (ROOT / ".github/workflows/long.yml").read_text())

    def test_ignored_tests_are_found_by_their_reason(self):
        source = '#[ignore = "needs etcd"]\nasync fn one() {}\n#[ignore = "long tier"]\nfn other() {}\n'
        source += '    #[ignore = "needs root"]\n    listed,\n#[ignore = "needs TLC"]\n#[test]\nfn last() {}\n'
        self.assertEqual(ignored_in(source, "needs"), {"one", "listed", "last"})

    def test_timing_targets_are_traced_to_their_tests(self):
        source = "fn helper() {\n    timing_target!(a);\n}\nfn indirect() {\n    helper();\n}\nfn plain() {\n}\n"
        source += "mod tests {\n    async fn direct() {\n        timing_target!(b);\n    }\n}\n"
        self.assertEqual(timed_in(source), {"indirect", "direct"})
