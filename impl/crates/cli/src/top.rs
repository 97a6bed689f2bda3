//! `roadstead top`: the busiest and the slowest groups, live.

use super::{
    admin::Admin,
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::{Output, lines, seconds, table},
    signals::Stop,
    tenant_table::{self, group_label},
    text::node_or_none,
};
use crossterm::{cursor, execute, terminal};
use indicatif::HumanBytes;
use roadstead_api::overview::{GroupRow, Health, NodeRow, NodeState, Overview, Problem, TenantRow};
use serde::Serialize;
use std::{
    io::{IsTerminal, stdout},
    time::{Duration, Instant},
};

const AFTER_HELP: &str = "\
Rates and mean latencies cover the last two to four seconds, across all nodes. On a terminal, the \
display refreshes until you press Ctrl-C. Otherwise it is printed once.

Examples:
  roadstead top
  roadstead top --json --count 5 | jq '.busiest[0].id'";

/// Problems that are shown.
const PROBLEMS_MAX: usize = 4;
/// Lines beside those of problems and groups.
const FIXED_LINES: usize = 9;
/// Lines above the rows of tenants.
const TENANT_LINES: usize = 3;
/// Groups of each list where no terminal decides.
const GROUPS_DEFAULT: usize = 10;

/// Show the busiest and the slowest groups, live
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Number of groups in each list [default: as many as fit the terminal, or 10]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    groups: Option<u32>,
    /// Print this many updates, then exit
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
    #[command(flatten)]
    access: Writer,
}

/// What `--json` prints each time.
#[derive(Serialize)]
struct Top<'a> {
    health: Health,
    groups: usize,
    problems: &'a [Problem],
    nodes: &'a [NodeRow],
    busiest: Vec<&'a GroupRow>,
    slowest: Vec<&'a GroupRow>,
    /// The worst first.
    tenants: &'a [TenantRow],
    #[serde(skip)]
    tenant_section: String,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let endpoints = &args.access.endpoints;
    let admin = Admin::writer(&args.access)?;
    let look = async || Ok::<Overview, _>(admin.get_any(endpoints, "/v1/cluster").await?.1);
    let rows = args.groups.map(|count| count as usize);
    block_on(async {
        let mut view = look().await?;
        if args.count.is_none() && !output.json && stdout().is_terminal() {
            let (mut stop, _screen) = (Stop::listen()?, Screen::enter()?);
            return tokio::select! {
                () = stop.asked() => Ok(()),
                failed = live(view, rows, output, look) => failed,
            };
        }
        for left in (0..args.count.unwrap_or(1)).rev() {
            output.value(&Top::of(&view, rows.unwrap_or(GROUPS_DEFAULT)), Top::text)?;
            if left > 0 {
                pause(&view).await;
                view = look().await?;
            }
        }
        Ok(())
    })
}

async fn pause(view: &Overview) {
    let asked = Duration::try_from_secs_f64(view.interval_seconds).unwrap_or_default();
    tokio::time::sleep(asked.clamp(Duration::from_secs(1), Duration::from_secs(60))).await;
}

async fn live(
    mut view: Overview,
    rows: Option<usize>,
    output: Output,
    look: impl AsyncFn() -> Result<Overview, Failure>,
) -> Result<(), Failure> {
    let (mut seen, mut silence) = (Instant::now(), String::new());
    loop {
        // Some terminals, such as a container's, do not report their size.
        let height = terminal::size().ok().filter(|it| it.1 > 0).map_or(24, |it| usize::from(it.1));
        let room = height.saturating_sub(FIXED_LINES + view.problems.len().min(PROBLEMS_MAX));
        let each =
            if view.tenants.is_empty() { room / 2 } else { room.saturating_sub(TENANT_LINES) / 3 };
        let text = silence.clone() + &Top::of(&view, rows.unwrap_or(each.max(1))).text();
        execute!(stdout(), cursor::MoveTo(0, 0), terminal::Clear(terminal::ClearType::All))?;
        output.line(&Vec::from_iter(text.lines().take(height - 1)).join("\n"))?;
        pause(&view).await;
        match look().await {
            Ok(newer) => (view, seen, silence) = (newer, Instant::now(), String::new()),
            Err(_) => {
                let age = seconds(seen.elapsed().as_secs_f64());
                silence = format!("NO ENDPOINT IS REACHABLE; the data below is {age} old\n");
            }
        }
    }
}

/// The terminal's alternate screen, until this is dropped.
struct Screen;

impl Screen {
    fn enter() -> Result<Self, Failure> {
        execute!(
            stdout(),
            terminal::EnterAlternateScreen,
            terminal::DisableLineWrap,
            cursor::Hide
        )?;
        Ok(Self)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let _ = execute!(
            stdout(),
            cursor::Show,
            terminal::EnableLineWrap,
            terminal::LeaveAlternateScreen
        );
    }
}

impl<'a> Top<'a> {
    fn of(view: &'a Overview, rows: usize) -> Self {
        let first = |by: fn(&GroupRow) -> f32| {
            let mut groups = Vec::from_iter(view.groups.iter().filter(|it| by(it) > 0.0));
            groups.sort_by(|one, other| by(other).total_cmp(&by(one)));
            groups.truncate(rows);
            groups
        };
        Self {
            health: view.health,
            groups: view.groups.len(),
            problems: &view.problems,
            nodes: &view.nodes,
            busiest: first(|it| it.writes_per_second + it.reads_per_second),
            slowest: first(|it| it.latency_seconds),
            tenants: &view.tenants[..rows.min(view.tenants.len())],
            tenant_section: tenant_table::section(&view.tenants, rows),
        }
    }

    fn text(&self) -> String {
        let up = || self.nodes.iter().filter(|it| it.state == NodeState::Up);
        let mut text = format!(
            "{}: {} of {} nodes up, {} groups, {:.0} writes/s, {:.0} reads/s\n",
            self.health.name(),
            up().count(),
            self.nodes.len(),
            self.groups,
            up().fold(0.0, |sum, it| sum + it.writes_per_second),
            up().fold(0.0, |sum, it| sum + it.reads_per_second),
        );
        for problem in self.problems.iter().take(PROBLEMS_MAX) {
            text += &format!("! {}\n", problem.to_string().replace('\n', " "));
        }
        text += &self.tenant_section;
        if self.busiest.is_empty() {
            return text + "\nno group has received a request recently\n";
        }
        text + "\nbusiest\n" + &groups(&self.busiest) + "\nslowest\n" + &groups(&self.slowest)
    }
}

fn groups(groups: &[&GroupRow]) -> String {
    let mut table = table(&[
        ">GROUP",
        "LEADER",
        ">WRITES/S",
        ">READS/S",
        ">LATENCY",
        ">LAG",
        ">KEYS",
        ">SIZE",
        "HEALTH",
    ]);
    let rate = |rate: f32| format!("{rate:.*}", usize::from(rate > 0.0 && rate < 10.0));
    table.add_rows(groups.iter().map(|it| {
        [
            group_label(it.id, it.tenant.as_ref()),
            node_or_none(it.leader),
            rate(it.writes_per_second),
            rate(it.reads_per_second),
            seconds(it.latency_seconds.into()),
            if it.partial && it.lag == 0 { "?".to_owned() } else { it.lag.to_string() },
            it.keys.map_or("?".to_owned(), |keys| keys.to_string()),
            it.bytes.map_or("?".to_owned(), |bytes| HumanBytes(bytes).to_string()),
            it.health.name().to_owned(),
        ]
    }));
    lines(&table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_and_the_slowest_come_first_and_idle_groups_not_at_all() {
        let group = |(id, writes_per_second, latency_seconds)| GroupRow {
            id,
            writes_per_second,
            latency_seconds,
            ..GroupRow::default()
        };
        let loads = [(1, 0.0, 0.0), (2, 5.0, 0.9), (3, 900.0, 0.001), (4, 70.0, 0.02)];
        let view = Overview { groups: loads.map(group).into(), ..Overview::default() };
        let ids = |groups: &[&GroupRow]| Vec::from_iter(groups.iter().map(|it| it.id));
        let (two, all) = (Top::of(&view, 2), Top::of(&view, 9));
        assert_eq!((ids(&two.busiest), ids(&two.slowest)), (vec![3, 4], vec![2, 4]));
        assert_eq!(ids(&all.busiest), [3, 4, 2]);
    }
}
