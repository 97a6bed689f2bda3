"""What is checked, and in which tier. Commands run in bash, at the root of the tree."""

import re
from dataclasses import dataclass
from pathlib import Path

from selection import ignored, timed

ROOT = Path(__file__).resolve().parents[2]
DEBUG, CHECKED = "target/debug", "target/checked"
# Workspaces of their own. Cargo locks a folder, and a step beside must not hold up the others.
APART = "--locked --target-dir target/apart --manifest-path"


@dataclass(frozen=True)
class Step:
    name: str
    about: str
    command: str
    # After this time it has hung. For a step beside, it counts from when only such steps are left.
    minutes: int
    # Steps that run before it, also when it is asked for alone.
    needs: tuple[str, ...] = ()
    # It computes and needs no answer in time, so it runs on the cores that other steps leave idle.
    beside: bool = False


def readme_tests() -> str:
    """The README's test command, to the letter."""
    (command,) = re.findall(r"^(cargo test[^#\n]*?) *(?:#.*)?$", (ROOT / "README.md").read_text(), re.MULTILINE)
    return str(command)


def simulate(programs: str, options: str, first: int, last: int) -> str:
    return f"{programs}/roadstead-conformance sim {options} --seeds {first}..{last}"


SIMULATIONS = {
    "--controller": 60,
    "--controller --liveness": 60,
    "--controller --lose wipe,replace,old-copy,live-copy": 20,
    "--tenants": 100,
    "--tenants --archive": 60,
    "--tenants --etcd": 20,
    "--tenants --restore": 20,
    "--tenants --lose wipe,replace,old-copy,live-copy": 20,
    "--tenants --liveness": 60,
    "--protocol raft": 300,
    "--protocol pbft": 100,
    "--members": 100,
    "--twins": 200,
    "--twins --epochs": 500,
    "--epochs": 50,
    "--epochs --lose wipe,replace,old-copy,live-copy": 50,
    "--aimed": 100,
    "--liveness": 100,
    "--etcd": 100,
    "--library": 100,
    "--restore": 100,
    "--restore --beside-pbft": 20,
    "--admin": 100,
    "--admin --beside-pbft": 50,
    "--bounds": 100,
    "--vary --lose wipe,replace,old-copy,live-copy": 100,
}
SHORT_SIMULATIONS = ["--protocol raft", "--protocol pbft", "--etcd", "--library", "--tenants --archive"]
FORGETTING = "--founder --faults wipe,replace,old-copy,kill,partition"
SICK_DISKS = "--faults slow-disk,crawling-disk,stalled-disk,all-disks-slow"
NEMESES = [
    "1.5",
    "0.5 --plaintext",
    "0.5 --protocol pbft --nodes 4",
    "1 --protocol pbft --nodes 7 --faults members,wipe,replace,old-copy,kill,partition",
    f"1 {FORGETTING},members",
    f"1 {FORGETTING},members --beside-pbft",
    "1 --nodes 3 --faults crawling-disk",
    f"1 --nodes 3 {SICK_DISKS}",
    f"1 --protocol pbft --nodes 4 {SICK_DISKS}",
]
# It takes most of an hour, so it has a step of its own.
RANDOM_REQUESTS = "a_hundred_thousand_random_requests"
# Each keeps two cores busy for minutes, and has deadlines, so no other test runs meanwhile.
HEAVY_TESTS = ("many_keys_give_memory", "a_thousand_groups_go")
TOOL_TESTS, SLOW_TESTS = ignored("needs"), ignored("step slow-tests")
SIM_TESTS, FAULT_TESTS, PBFT_TESTS = ignored("step sim-tests"), ignored("step fault-tests"), "on_pbft::"
# Every ignored test that no other step runs.
LONG_TESTS = " --skip ".join(
    ["", RANDOM_REQUESTS, PBFT_TESTS, *HEAVY_TESTS, *TOOL_TESTS, *SLOW_TESTS, *SIM_TESTS, *FAULT_TESTS]
)
CARGO_TEST = "cargo test --workspace --tests --no-fail-fast --"


def ignored_tests(name: str, about: str, selection: str) -> Step:
    return Step(name, about, f"{CARGO_TEST} --ignored --test-threads 2 {selection}", 35, BUILT)


def tests_on_raft(name: str, about: str, tests: list[str], minutes: int) -> Step:
    run = f"{CARGO_TEST} --ignored --test-threads 4 --skip {PBFT_TESTS} {' '.join(tests)}"
    return Step(name, about, run, minutes, BUILT)


def nemesis(programs: str, options: str) -> str:
    return f'{programs}/roadstead-conformance nemesis {options} --dir "$(mktemp -d)"'


def sessions(name: str, layout: str, where: str) -> Step:
    run = f"LAYOUT={layout} ROADSTEAD={DEBUG}/roadstead conformance/programs/run"
    about = f"programs that live on etcd see the same {where}"
    return Step(name, about, run, 15, BUILT)


def tie(programs: str) -> str:
    run = f"{programs}/roadstead-conformance"
    return (
        f'folder=$(mktemp -d); {run} nemesis --nodes 3 --minutes 0.2 --faults kill,pause,partition --dir "$folder"; '
        f'{run} steps "$folder/trace" --group 1 | model/proof/check runs'
    )


# With a bug in the core, the proved protocol refuses its steps.
REFUSED = [
    f"steps {name} --mutant {bug} | model/proof/check runs --bug"
    for name, bug in [
        ("conflicts", "B-C01"),
        ("replication", "B-C09"),
        ("replication", "B-C10"),
        ("replication", "B-E02.raft"),
        ("reads", "B-R02"),
    ]
]
COMPARE = f"ROADSTEAD=$PWD/{CHECKED}/roadstead ROUNDS=1 SECONDS_EACH=1 WARMUP=0 QUIET_WAIT=0 RATE=100"
AS_BUILT = f"ROADSTEAD={DEBUG}/roadstead"
BUILT, OPTIMIZED = ("tools", "build"), ("tools", "optimized")

# The short tier, in this order, on every machine.
SHORT = [
    Step("tools", "etcd, Java, TLC, z3, and what tests of faults need", ".ci/tools", 10),
    Step(
        "format",
        "the code is formatted",
        "cargo fmt --all --check; cargo fmt --check --manifest-path impl/proto/generate/Cargo.toml",
        2,
    ),
    Step("scripts", "ruff, mypy, shellcheck and actionlint find nothing", ".ci/lint", 5),
    Step("book", "the manual builds as a site, and its links work", ".ci/book", 3, ("tools",)),
    Step("budget", "the code and the manual stay within their totals", ".ci/budget", 1),
    Step("structure", "types stay small, and the modules of each crate form layers", ".ci/structure", 1),
    Step("frozen", "the data that releases wrote is unchanged", ".ci/frozen", 1),
    Step("pure-rust", "the library needs no C compiler", ".ci/pure-rust", 2),
    Step("proof", "the protocols are proved", "model/proof/check", 10, ("tools",), beside=True),
    Step(
        "tla-short",
        "TLC checks Raft with pre-votes",
        "tla/check small Raft.small-prevote.cfg",
        10,
        ("tools",),
        beside=True,
    ),
    Step("build", "the README's two commands build, and share their dependencies", ".ci/build", 35),
    Step("lints", "clippy finds nothing", ".ci/warnings", 20, ("build",)),
    Step("tests", "the README's test command", readme_tests(), 20, BUILT),
    Step(
        "sim-short",
        "one seed of the simulation's main workloads",
        "; ".join(simulate(DEBUG, it, 1, 1) for it in SHORT_SIMULATIONS),
        10,
        BUILT,
        beside=True,
    ),
    Step(
        "readme",
        "README and tutorial print what they show: model checker, counterexample, trace replay",
        ".ci/transcript README.md docs/tutorial.md docs/verify/walkthrough.md",
        5,
        BUILT,
    ),
    Step(
        "nemesis-short",
        "fault injection on real nodes, and a replay of its trace",
        nemesis(DEBUG, "--minutes 0.3"),
        5,
        BUILT,
    ),
    tests_on_raft("tool-tests", "the tests that need etcd, TLC, root or another tool", TOOL_TESTS, 15),
]

# The long tier, in parts that run side by side. `seeds` needs four cores: a seed takes about 2 s of CPU time.
PARTS = {
    "short": SHORT,
    "systems": [
        Step(
            "tla",
            "TLC checks the modules, and accepts recorded runs",
            "tla/check small; tla/check traces",
            45,
            ("tools",),
            beside=True,
        ),
        Step(
            "tla-mutants",
            "TLC rejects mutants of the modules",
            "tla/check mutants",
            45,
            ("tools",),
            beside=True,
        ),
        Step(
            "model-quick",
            "the model's quick configuration holds",
            f"{DEBUG}/roadstead-model check --config quick",
            10,
            BUILT,
            beside=True,
        ),
        Step("no-std", "the protocol core brings no std", f"cargo build {APART} spec/no-std/Cargo.toml", 15),
        Step(
            "generated",
            "the code of etcd's API is what its .proto files say",
            f"cargo test {APART} impl/proto/generate/Cargo.toml",
            15,
        ),
        Step(
            "loom",
            "what threads share, in every order",
            f"cargo test --release {APART} conformance/loom/Cargo.toml",
            15,
        ),
        Step("library", "the library alone brings neither HTTP nor command line", ".ci/slim", 15),
        Step(
            "docs",
            "rustdoc finds nothing, private items included; every type in the API has a page",
            "export RUSTDOCFLAGS='-D warnings'; cargo doc --workspace --no-deps --document-private-items; "
            "cargo doc --package roadstead --lib --no-deps; python3 .ci/tiers/api_pages.py",
            15,
        ),
        Step("benchmarks", "each benchmark runs once", "cargo test --workspace --bench '*'", 15, BUILT),
        tests_on_raft("slow-tests", "the tests that take too long for the README's command", SLOW_TESTS, 35),
        ignored_tests("sim-tests", "the simulation's regressions and injected bugs", " ".join(SIM_TESTS)),
        ignored_tests(
            "fault-tests", "fault injection detects what it should; PBFT replaces all members", " ".join(FAULT_TESTS)
        ),
        ignored_tests("pbft-tests", "the scenarios that other steps run on Raft", PBFT_TESTS),
        ignored_tests("long-tests", "floods, full disks, thousands of groups, long searches", LONG_TESTS),
        Step(
            "heavy-tests",
            "300,000 keys give their space back, and 1,000 groups move",
            f"cargo test --workspace --test process -- --ignored --test-threads 1 {' '.join(HEAVY_TESTS)}",
            20,
            BUILT,
        ),
        Step(
            "services",
            "the chapters of the services, with ethers and a browser",
            f"PROGRAMS=$PWD/{DEBUG} conformance/services/run",
            15,
            BUILT,
        ),
        Step(
            "ethereum",
            "Hardhat, Foundry, viem, ethers and web3.py get the same outcomes as on anvil",
            f"ROADSTEAD=$PWD/{DEBUG}/roadstead conformance/ethereum/run",
            15,
            BUILT,
        ),
        Step(
            "console",
            "a browser shows 1,000 groups, the one with load, and a node that is killed",
            f"ROADSTEAD=$PWD/{DEBUG}/roadstead conformance/console/run",
            15,
            BUILT,
        ),
        Step(
            "monitoring",
            "Prometheus answers the dashboard's queries, and fires the alerts of real faults",
            f"ROADSTEAD=$PWD/{DEBUG}/roadstead conformance/monitoring/run",
            15,
            BUILT,
        ),
    ],
    "timing": [
        Step(
            "timing",
            "on an idle machine, real nodes meet the timing targets of the tests' scenarios",
            f"ROADSTEAD_TIMING=1 {CARGO_TEST} --include-ignored --test-threads 1 {' '.join(timed())}",
            20,
            BUILT,
        ),
    ],
    "etcd": [
        Step(
            "random-requests",
            "100,000 random requests to any of three members get etcd's answers",
            f"cargo test --workspace --test etcd -- --ignored {RANDOM_REQUESTS}",
            45,
            BUILT,
        ),
        sessions("programs", "follower", "from a follower"),
        sessions("programs-alone", "alone", "from a single node"),
        sessions("programs-changing", "changing", "from changing members"),
        sessions("programs-guarded", "guarded", "with TLS and users"),
    ],
    "installs": [
        Step(
            "move",
            "Kubernetes moves from etcd and back by the manual",
            f"{AS_BUILT} conformance/kubernetes/move",
            15,
            BUILT,
        ),
        Step(
            "runbooks",
            "the steps that installers take against etcd work",
            f"{AS_BUILT} conformance/kubernetes/runbooks",
            15,
            BUILT,
        ),
        Step(
            "chart", "the pods of the Helm chart form a cluster", f"{AS_BUILT} conformance/kubernetes/chart", 15, BUILT
        ),
        Step("resize", "the chart scales, and loses volumes", f"{AS_BUILT} conformance/kubernetes/resize", 15, BUILT),
        Step("events", "Kubernetes uses a tenant for events", f"{AS_BUILT} conformance/kubernetes/events", 15, BUILT),
        Step(
            "hosting",
            "two Kubernetes API servers and Patroni run beside 1,000 idle tenants",
            "cargo build --release -p roadstead; conformance/kubernetes/hosting",
            45,
        ),
        Step("packages", "each way to install gives a program that serves", "packaging/check deb image git crates", 75),
        Step(
            "instructions",
            "no request takes a tenth more instructions than recorded",
            "cargo build --release -p roadstead; benches/compare/instructions",
            45,
        ),
    ],
    "recovery": [
        Step(
            "drill",
            "five nodes with 100 groups are destroyed, and restored from S3 by the manual",
            f"{AS_BUILT} conformance/drill/run",
            15,
            BUILT,
        ),
    ],
    "searches": [
        Step("optimized", "the programs build with optimizations", "cargo build --profile checked --workspace", 25),
        Step(
            "model",
            "the model's configurations hold, and every decision is reached",
            f"{CHECKED}/roadstead-model check --config ci; {CHECKED}/roadstead-model coverage --missing",
            45,
            OPTIMIZED,
            beside=True,
        ),
        Step(
            "model-mutants",
            "the model's mutants are killed",
            f"{CHECKED}/roadstead-model mutants",
            45,
            OPTIMIZED,
            beside=True,
        ),
        Step(
            "proof-mutants",
            "bugs of the protocols break the proofs",
            "model/proof/check mutants",
            45,
            ("tools",),
            beside=True,
        ),
        Step(
            "proof-steps",
            "the core takes only steps of the proved protocol",
            "; ".join(
                f"{CHECKED}/roadstead-model {it}" for it in ["steps | model/proof/check runs --every-rule", *REFUSED]
            ),
            45,
            OPTIMIZED,
            beside=True,
        ),
        Step(
            "simulation",
            "deterministic simulation, and mutants of the runtime",
            "; ".join(
                [
                    *(simulate(CHECKED, it, 1, seeds) for it, seeds in SIMULATIONS.items()),
                    f"{CHECKED}/roadstead-conformance mutants",
                ]
            ),
            45,
            OPTIMIZED,
            beside=True,
        ),
        Step(
            "nemesis",
            "fault injection on real nodes, with both protocols",
            "; ".join(nemesis(CHECKED, f"--minutes {it}") for it in NEMESES),
            20,
            OPTIMIZED,
        ),
        Step(
            "tie",
            "a run of real nodes takes only steps of the proved protocol",
            tie(CHECKED),
            10,
            OPTIMIZED,
        ),
        Step(
            "comparisons",
            "the comparisons of `benches` run",
            f"export {COMPARE} BENCH_OPTIONS=--allow-load; {CHECKED}/embedded --writers 8 --seconds 1; "
            f"python3 conformance/releases/catch_up.py {CHECKED}/roadstead --groups 16 --rates 12 --seconds 2; "
            "cd benches/compare; ./etcd; ./port-sharing; ./protocols; ./numbers; KEYS=1000 ./epochs; "
            "CLIENTS=4 ./services; RATES=100 LEASES=100 TTL=10 ./streams; KEYS=10000 ./backup numbers; "
            "RELEASE= MANY=100 KEYS=1000 ./scale",
            15,
            OPTIMIZED,
        ),
    ],
    "seeds": [
        Step(
            "new-seeds",
            "10,000 seeds of the simulation that never ran before",
            f"cargo build --profile checked --workspace; {CHECKED}/roadstead-conformance sim --vary --new-seeds 10000",
            120,
        ),
    ],
    "bugs": [
        Step("bugs", "tests notice each named bug", "conformance/mutants --bugs", 75, ("tools",)),
    ],
    "upgrades": [
        Step(
            "upgrade",
            "the previous release is upgraded under load, and older ones are refused",
            f"python3 conformance/releases/upgrade.py {DEBUG}/roadstead",
            35,
            BUILT,
        ),
        Step(
            "fuzz",
            "each reader of bytes from outside is fuzzed",
            'for target in $(ls conformance/fuzz/corpus); do conformance/fuzz/run "$target" 20 -verbosity=0; done',
            20,
        ),
    ],
    "mutants": [
        Step("mutants", "tests notice a sample of `cargo mutants`", "conformance/mutants-sample", 45, ("tools",)),
    ],
}
