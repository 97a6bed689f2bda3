//! Deterministic simulation: they hold, a seed repeats its run, and what is broken on purpose is
//! noticed.

use clap::{CommandFactory, Parser, ValueEnum};
use roadstead_conformance::sim::{
    self,
    bug::Bug,
    hunt::{Hunted, document, hunt, words},
    injected::{CONTROLS, Injected, MUTANTS},
    log_store::{self, Coverage, Fsync},
    losses::Forgetting,
    mix::Mix,
    plan::{FAULTS_UNTIL_MIN, Fault, FaultKind, KINDS_MIN, Plan},
    tally::{Check, Excuse, Situation},
};
use roadstead_spec::NodeId;
use serde_json::json;
use std::{collections::BTreeSet, mem::discriminant, process::Command};

fn check_log_store(seeds: u64) {
    let mut coverage = Coverage::default();
    for seed in 1..=seeds {
        log_store::run(seed, None, &mut coverage)
            .unwrap_or_else(|why| panic!("seed {seed}, {why}"));
    }
    let Coverage { recycled, io_errors, refused, harmless, left_to_witness, .. } = coverage;
    assert!(![recycled, io_errors, refused, harmless, left_to_witness].contains(&0), "{coverage}");
}

#[test]
fn the_log_store_survives_crashes_and_refuses_damage() {
    check_log_store(3);
}

#[test]
#[ignore = "long tier"]
fn the_log_store_passes_many_seeds() {
    check_log_store(300);
}

#[test]
#[ignore = "step sim-tests"]
fn every_omitted_fsync_of_the_log_store_is_noticed() {
    for &omitted in Fsync::value_variants() {
        let run = |seed, omitted| log_store::run(seed, omitted, &mut Coverage::default());
        let seed = (1..=100).find(|seed| run(*seed, Some(omitted)).is_err());
        run(seed.unwrap_or_else(|| panic!("{omitted:?} is not missed")), None).unwrap();
    }
}

#[test]
#[ignore = "step sim-tests"]
fn the_first_seeds_hold() {
    for seed in 1..=4 {
        let report = sim::run(&Plan::new(seed), None);
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(report.answered > 100 && report.records > 10_000, "seed {seed}: {report:?}");
    }
}

/// Goal: pbft groups survive what Raft's do, and a member that lies besides. Method: seeds with a
/// liar and without one, and one in which no view could begin without a member that lacked a state.
#[test]
#[ignore = "step sim-tests"]
fn members_that_lie_change_nothing() {
    for seed in [1, 2, 3, 76] {
        let report = sim::run(&Plan::pbft(seed), None);
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(report.answered > 100, "seed {seed}: {report:?}");
    }
}

#[test]
#[ignore = "step sim-tests"]
fn members_change_under_faults() {
    let mix = Mix { members: true, ..Mix::default() };
    let reports = [1, 3].map(|seed| sim::run(&mix.plan(seed), None));
    assert!(reports.iter().all(|report| report.violation.is_none()), "{reports:#?}");
}

#[test]
#[ignore = "step sim-tests"]
fn pbft_groups_change_their_members_beside_twins() {
    let report = sim::run(&Mix { twins: true, epochs: true, ..Mix::default() }.plan(1), None);
    assert!(report.violation.is_none() && report.epochs > 1, "{report:#?}");
}

#[test]
#[ignore = "step sim-tests"]
fn a_run_with_an_offline_restore_passes_and_is_reproducible() {
    let plan = Mix { restore: true, ..Mix::default() }.plan(2);
    let report = sim::run(&plan, None);
    assert_eq!(report.violation, None);
    assert!(report.tally.decisions(Check::OfflineRestore) >= plan.nodes.into(), "{report:#?}");
    assert_eq!(sim::run(&plan, None), report);
}

#[test]
#[ignore = "step sim-tests"]
fn tenants_are_isolated_and_their_runs_are_reproducible() {
    let plan = Mix { tenants: true, ..Mix::default() }.plan(5);
    let report = sim::run(&plan, None);
    assert_eq!(report.violation, None);
    assert!(report.tally.decisions(Check::Isolation) > 0, "{report:#?}");
    assert_eq!(sim::run(&plan, None), report);
}

#[test]
#[ignore = "step sim-tests"]
fn tenants_survive_aimed_faults_and_a_node_that_is_unaware_of_its_loss() {
    let report = sim::run(&typed("--tenants --aimed --lose wipe,old-copy").plan(1), None);
    assert!(report.violation.is_none() && report.struck > 0 && !report.excused, "{report:#?}");
    assert!(report.tally.decisions(Check::Detection) > 0, "{report:#?}");
    assert!(report.tally.has_reached(Situation::Tenant), "{report:#?}");
}

#[test]
#[ignore = "step sim-tests"]
fn a_restored_quorum_copies_users_before_it_has_met_all_members() {
    let plan = Mix { restore: true, beside_pbft: true, ..Mix::default() }.plan(10112);
    assert_eq!(sim::run(&plan, None).violation, None);
}

#[test]
#[ignore = "step sim-tests"]
fn a_restored_group_is_not_empty_after_a_power_cut() {
    for seed in [10387, 10622] {
        let plan = Mix { restore: true, ..Mix::default() }.plan(seed);
        assert_eq!(sim::run(&plan, None).violation, None);
    }
}

#[test]
#[ignore = "step sim-tests"]
fn aimed_faults_meet_their_moments() {
    let report = sim::run(&Mix { aimed: true, ..Mix::default() }.plan(6), None);
    assert!(report.violation.is_none() && report.struck >= 3, "{report:#?}");
}

#[test]
#[ignore = "step sim-tests"]
fn a_follower_that_is_permanently_cut_off_from_its_leader_catches_up() {
    let mut plan = Mix { liveness: true, ..Mix::default() }.plan(12);
    plan.faults.retain(|it| it.lasts > plan.faults_until);
    // One of them leads.
    for node in 1..=3 {
        let kind = FaultKind::Partition { other: NodeId(node % 3 + 1) };
        plan.faults = vec![Fault { node: NodeId(node), kind, ..plan.faults[0] }];
        let report = sim::run(&plan, None);
        assert!(report.violation.is_none(), "{report:#?}");
    }
}

#[test]
#[ignore = "step sim-tests"]
fn a_node_that_is_cut_off_from_the_controller_follows_the_catalog() {
    let mut plan = Mix { controller: true, liveness: true, ..Mix::default() }.plan(1722);
    plan.faults.retain(|it| it.lasts > plan.faults_until);
    // One of them runs the controller.
    for node in 1..=5 {
        let kind = FaultKind::Partition { other: NodeId((node + 3) % 5 + 1) };
        plan.faults = vec![Fault { node: NodeId(node), kind, ..plan.faults[0] }];
        let report = sim::run(&plan, None);
        assert!(report.violation.is_none(), "{report:#?}");
    }
}

/// Goal: a founder that has forgotten that its groups grew serves no history of its own, once a
/// peer has refused it. Method: seeds in which it did.
#[test]
#[ignore = "step sim-tests"]
fn a_founder_that_forgot_is_fenced() {
    let lose = vec![Forgetting::Wipe, Forgetting::Replace, Forgetting::OldCopy];
    let mix = Mix { founder: true, lose, ..Mix::default() };
    for seed in [15, 18, 19] {
        let report = sim::run(&mix.plan(seed), None);
        let only_before_refusal = report.tally.excuses().iter().all(|it| *it == Excuse::Unaware);
        assert!(report.violation.is_none() && only_before_refusal, "seed {seed}: {report:#?}");
        assert!(report.lost > 0 && report.waiting == 0, "seed {seed}: {report:#?}");
    }
}

/// Runs a seed in which a founder starts on a copy, and leads alone, unaware of it.
fn no_member_stops(options: &str, seed: u64) {
    let mix = typed(&format!("--founder {options} --lose wipe,replace,old-copy,live-copy"));
    let report = sim::run(&mix.plan(seed), None);
    assert!(report.violation.is_none() && report.lost > 0, "{report:#?}");
}

#[test]
#[ignore = "step sim-tests"]
fn a_founder_on_a_copy_ignores_answers_to_its_earlier_start() {
    no_member_stops("--liveness", 131_468_313_779_713);
}

#[test]
#[ignore = "step sim-tests"]
fn a_founder_on_a_copy_outvotes_no_member_that_lost_nothing() {
    no_member_stops("--members --aimed", 131_468_313_783_323);
}

/// Two of three lose their disks at once, and one of them starts without `--replaces`.
#[test]
#[ignore = "step sim-tests"]
fn a_recovery_on_the_word_of_an_unaware_node_is_excused() {
    let fault = |node, kind, lasts| Fault { at: 2_000_000, lasts, node: NodeId(node), kind };
    let faults = vec![
        fault(1, FaultKind::Loses(Forgetting::Wipe), 500_000),
        fault(2, FaultKind::Loses(Forgetting::Replace), 500_000),
        Fault { at: 1_000_000, ..fault(3, FaultKind::Isolated, 4_000_000) },
    ];
    let report =
        sim::run(&Plan { nodes: 3, faults, faults_until: 8_000_000, ..Plan::new(1) }, None);
    assert!(report.violation.is_none() && report.excused, "{report:#?}");
}

/// Nodes 1 and 2 write while node 3 is down. Then node 1 starts on a live copy from before.
fn rollback(is_node_2_reachable: bool) -> Plan {
    let fault = |node, kind, from_ms: u64, until_ms: u64| Fault {
        at: from_ms * 1000,
        lasts: (until_ms - from_ms) * 1000,
        node: NodeId(node),
        kind,
    };
    let mut faults = vec![
        fault(3, FaultKind::Kill, 1500, 4100),
        fault(1, FaultKind::Loses(Forgetting::LiveCopy), 1600, 4000),
    ];
    faults.extend((!is_node_2_reachable).then(|| fault(2, FaultKind::Isolated, 3990, 7900)));
    Plan { nodes: 3, faults, faults_until: 8_000_000, ..Plan::new(1) }
}

#[test]
#[ignore = "step sim-tests"]
fn a_live_copy_needs_no_excuse_while_a_peer_that_knows_is_reachable() {
    let report = sim::run(&rollback(true), None);
    assert!(report.violation.is_none() && !report.excused, "{report:#?}");
    assert_eq!((report.lost, report.set_aside, report.waiting), (1, 0, 0), "{report:#?}");
}

/// Node 1 starts on a copy and elects node 3, which lacks what node 2 has acknowledged.
#[test]
#[ignore = "step sim-tests"]
fn an_unwitnessed_loss_leaves_most_operations_checked() {
    let report = sim::run(&rollback(false), None);
    assert!(report.violation.is_none() && report.set_aside > 0, "{report:#?}");
    assert!(report.tally.excuses().contains(&Excuse::Unwitnessed), "{report:#?}");
    assert!(2 * report.tally.decisions(Check::Linearizability) > report.answered, "{report:#?}");
}

#[test]
#[ignore = "step sim-tests"]
fn a_half_copied_learner_may_yield_to_its_only_voter_on_a_copy() {
    no_member_stops("--aimed", 54_925_618_753_606);
}

/// Runs a seed in which a founder's groups change their members, and folders are lost.
fn holds_with_changes_and_losses(seed: u64) {
    let lose = Forgetting::value_variants().to_vec();
    let mix = Mix { founder: true, members: true, aimed: true, lose, ..Mix::default() };
    let report = sim::run(&mix.plan(seed), None);
    assert!(report.violation.is_none() && report.lost > 0, "seed {seed}: {report:#?}");
}

#[test]
#[ignore = "step sim-tests"]
fn a_founder_on_a_copy_may_send_entries_of_a_term_that_it_leads_again() {
    holds_with_changes_and_losses(432);
}

#[test]
#[ignore = "step sim-tests"]
fn a_history_with_one_voter_does_not_yield_to_a_founder_on_a_copy() {
    holds_with_changes_and_losses(1124);
}

/// Goal: new seeds differ from run to run, and what is printed repeats them. Method: no time
/// to run any.
#[test]
fn new_seeds_are_printed() {
    let printed = || {
        let output = Command::new(env!("CARGO_BIN_EXE_roadstead-conformance"))
            .args(["sim", "--vary", "--new-seeds", "3", "--minutes", "0"])
            .output()
            .unwrap();
        let text = String::from_utf8(output.stderr).unwrap();
        let (first, last) =
            text.trim().strip_prefix("sim: --seeds ").unwrap().split_once("..").unwrap();
        [first, last].map(|seed| seed.parse::<u64>().unwrap())
    };
    let ([first, last], again) = (printed(), printed());
    assert_eq!(last - first, 2);
    assert_ne!([first, last], again);
}

#[derive(Parser)]
struct Typed {
    #[command(flatten)]
    mix: Mix,
}

#[test]
fn every_accepted_combination_of_options_draws_plans() {
    let parse = |line: &str| Typed::try_parse_from(line.split(' ')).ok().map(|typed| typed.mix);
    let command = Typed::command();
    let flags = command.get_arguments().filter(|it| !it.get_action().takes_values());
    let with_values = ["protocol raft", "protocol pbft", "lose wipe,replace,old-copy,live-copy"];
    let mut accepted = vec!["sim".to_owned()];
    for option in flags.filter_map(clap::Arg::get_long).chain(with_values) {
        let longer = accepted.iter().map(|line| format!("{line} --{option}"));
        accepted.extend(Vec::from_iter(longer.filter(|line| parse(line).is_some())));
    }
    assert!(accepted.iter().any(|line| line == "sim --twins --epochs --liveness"));
    for line in accepted {
        let mix = parse(&line).unwrap();
        for seed in (1..=30).chain(u64::MAX - 9..=u64::MAX) {
            assert!(mix.plan(seed).faults_until >= FAULTS_UNTIL_MIN, "{line} --seeds {seed}");
        }
    }
}

fn typed(options: &str) -> Mix {
    Typed::try_parse_from(format!("sim {options}").split_whitespace()).unwrap().mix
}

/// Goal: the options that are printed for a seed of `--vary` give the same plan.
#[test]
fn drawn_options_can_be_typed() {
    for vary in ["--vary", "--vary --liveness", "--vary --lose wipe,old-copy"].map(typed) {
        for seed in 1..=200 {
            let drawn = typed(&vary.of(seed).to_string());
            assert_eq!(format!("{:?}", drawn.plan(seed)), format!("{:?}", vary.plan(seed)));
        }
    }
}

#[test]
fn most_servers_of_vary_have_tenants_beside_everything_else() {
    let vary = typed("--vary");
    let mut servers = Vec::from_iter((1..=1_000).map(|seed| vary.of(seed)));
    servers.retain(|it| it.etcd || it.restore || it.admin || it.controller || it.tenants);
    let (tenants, others): (Vec<_>, Vec<_>) = servers.iter().partition(|it| it.tenants);
    assert!(tenants.len() > 250 && tenants.len() > others.len(), "{}", tenants.len());
    let count = |mixes: &[&Mix], option| {
        mixes
            .iter()
            .filter(|it| it.to_string().split(" --").any(|it| it.starts_with(option)))
            .count()
    };
    for option in ["etcd", "restore", "beside-pbft", "aimed", "liveness", "lose"] {
        assert!(count(&tenants, option) >= 25, "{option}: {}", count(&tenants, option));
    }
    for option in ["etcd", "restore", "admin", "controller", "lose"] {
        assert!(count(&others, option) >= 10, "{option}: {}", count(&others, option));
    }
}

#[test]
#[ignore = "step sim-tests"]
fn twins_change_nothing_and_are_exposed() {
    let reports = (1..=40).map(|seed| sim::run(&Plan::twins(seed), None));
    let checked = reports.inspect(|report| assert_eq!(report.violation, None));
    assert_eq!(checked.filter(|report| report.exposed).take(2).count(), 2);
}

#[test]
#[ignore = "long tier"]
fn a_pbft_member_that_forgets_a_synced_write_is_noticed() {
    let plan = |seed| Plan { bug: Some(Bug::OldBackup), ..Plan::pbft(seed) };
    let mut violations = (2..=9).filter_map(|seed| sim::run(&plan(2 * seed), None).violation);
    assert!(violations.any(|violation| violation.what.contains("DUTY-2")));
}

/// The line of the only seed, and the summary.
fn printed_as_json(options: &str) -> [serde_json::Value; 2] {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead-conformance"));
    let output = command.args(["sim", "--json"]).args(options.split(' ')).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    Vec::from_iter(text.lines().map(|it| serde_json::from_str(it).unwrap())).try_into().unwrap()
}

#[test]
#[ignore = "step sim-tests"]
fn the_summary_counts_what_the_seeds_have_exercised() {
    for (options, [controller, tenants, restore]) in [
        ("--controller --seeds 1 --faults", [1, 0, 0]),
        ("--tenants --restore --seeds 1", [1, 1, 1]),
    ] {
        let [_, summary] = printed_as_json(options);
        let had = json!({"controller": controller, "tenants": tenants, "restore": restore});
        assert_eq!(summary["summary"]["had"], had, "{options}");
    }
}

/// Goal: a seed names one run, also in another process, whose memory lies elsewhere and whose hash
/// maps would be in another order.
#[test]
#[ignore = "step sim-tests"]
fn a_seed_is_one_run() {
    let plan = Mix::default().plan(7);
    let (here, again) = (sim::run(&plan, None), sim::run(&plan, None));
    assert_eq!(here, again);
    let [line, _] = printed_as_json("--seeds 7");
    assert_eq!(line["digest"], format!("{:016x}", here.digest));
    assert_eq!(line["records"], here.records);
    assert_ne!(sim::run(&Plan::new(8), None).digest, here.digest);
}

#[test]
fn every_seed_has_many_kinds_of_fault() {
    for seed in 0..1_000 {
        let kinds: BTreeSet<String> = Plan::new(seed)
            .faults
            .iter()
            .map(|fault| format!("{:?}", discriminant(&fault.kind)))
            .collect();
        assert!(kinds.len() >= KINDS_MIN, "seed {seed}: {kinds:?}");
    }
}

/// Goal: a leader that sends small snapshots gives their views back. It kept each for a minute, and
/// at the eighth no follower got one any more. Method: the seed that found it.
#[test]
#[ignore = "step sim-tests"]
fn a_snapshot_that_was_sent_leaves_nothing_behind() {
    let plan = Plan::new(108).with_only(&[0, 2, 3]);
    assert_eq!(sim::run(&plan, None).violation, None);
}

/// Goal: who leads no more sends no snapshot. The chunks of one that was under way went on with the
/// term of the next leader, and the receiver, which knew two leaders of one term then, stopped for
/// good. Method: the seed that found it.
#[test]
#[ignore = "step sim-tests"]
fn a_deposed_leader_sends_no_snapshot() {
    assert_eq!(sim::run(&Plan::new(3360), None).violation, None);
}

/// Node 4 hosts a tenant, and is unreachable while a client adds it to another group.
#[test]
#[ignore = "step sim-tests"]
fn adding_a_member_removes_no_node_that_hosts_other_groups() {
    assert_eq!(sim::run(&typed("--etcd --tenants").plan(84), None).violation, None);
}

/// Goal: each bug is noticed, and as what it is. Method: some of the table;
/// `roadstead-conformance mutants` runs all, in CI too.
#[test]
#[ignore = "step sim-tests"]
fn injected_bugs_are_noticed() {
    let some: Vec<_> = MUTANTS.iter().filter(|it| !it.bug.needs_tenants()).step_by(9).collect();
    for one in hunt(&some, 1, |_| {}) {
        assert!(one.is_good(), "{one:?}");
    }
}

/// Goal: the bugs above are not noticed just because something is injected. Method: batches of
/// frames that are lost, which is no bug.
#[test]
#[ignore = "step sim-tests"]
fn lost_frames_are_stood() {
    for seed in 1..=2 {
        assert_eq!(
            sim::run(&Plan { bug: Some(Bug::FramesLost), ..Plan::new(seed) }, None).violation,
            None,
            "seed {seed}"
        );
    }
}

/// Goal: no kind of bug is forgotten in the table, and each is either one or none. Seeds beyond
/// those that CI runs without a bug show nothing.
#[test]
fn every_bug_is_in_the_table() {
    let names = |table: &[Injected]| {
        table.iter().map(|one| format!("{:?}", one.bug)).collect::<BTreeSet<_>>()
    };
    let (mutants, controls) = (names(MUTANTS), names(CONTROLS));
    assert_eq!(mutants.intersection(&controls).count(), 0, "{mutants:?} {controls:?}");
    assert_eq!(mutants.union(&controls).cloned().collect::<BTreeSet<_>>(), names_of_all());
    assert!(mutants.len() >= 32, "{}", mutants.len());
    let seeds = MUTANTS.iter().chain(CONTROLS).map(|one| one.seed);
    assert!(seeds.clone().all(|seed| (1..=300).contains(&seed)), "{:?}", seeds.collect::<Vec<_>>());
    assert!(
        CONTROLS.iter().all(|one| one.sign.is_none())
            && MUTANTS.iter().all(|one| one.sign.is_some())
    );
}

fn names_of_all() -> BTreeSet<String> {
    Bug::ALL.iter().map(|bug| format!("{bug:?}")).collect()
}

/// Goal: the report has a row for each mutant and control, with its verdict. Method: the report of
/// a run in which each ends as it should.
#[test]
fn the_document_holds_the_table() {
    let table: Vec<&Injected> = MUTANTS.iter().chain(CONTROLS).collect();
    let hunted: Vec<Hunted> = table
        .iter()
        .map(|&&injected| {
            let found = injected.sign.map(str::to_owned);
            Hunted { injected, found, after: 0, records: 0 }
        })
        .collect();
    let text = document(&hunted);
    let rows: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("| ") && !line.contains(" | mechanism | "))
        .collect();
    assert_eq!(rows.len(), table.len());
    for (row, injected) in rows.iter().zip(table) {
        assert!(
            row.starts_with(&words(injected)) && row.contains(injected.sign.unwrap_or("holds")),
            "{row}\n{}",
            words(injected)
        );
    }
}

/// Goal: a run that fails is reported with the faults that it takes, and still fails with them
/// alone.
#[test]
#[ignore = "step sim-tests"]
fn a_failing_run_is_made_small() {
    let plan = Plan { bug: Some(Bug::LogSyncLies), ..Plan::new(3) };
    let kept = sim::shrink(&plan);
    assert!(kept.len() < plan.faults.len(), "{kept:?} of {}", plan.faults.len());
    assert!(sim::run(&plan.with_only(&kept), None).violation.is_some());
}
