//! `roadstead backup show` and `verify`: what a file holds. They need no node.

use crate::{
    failure::Failure,
    output::{Output, lines, list, table},
    text::joined,
    time::rfc3339,
};
use indicatif::HumanBytes;
use roadstead_backup::{
    Format, Manifest, Plan, Source,
    archive::Archive,
    file::{Header, Totals},
};
use roadstead_kv::tenant::parse_genesis;
use roadstead_spec::tenant::{TENANT, TenantName};
use serde::Serialize;
use std::path::PathBuf;

/// How many tenants of an archive `verify` restores twice.
const SAMPLE: usize = 10;

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// A file written by `backup save`, `kv save` or `etcdctl snapshot save`, an archive, or
    /// several partial backups; each is a path or s3://BUCKET/KEY
    #[arg(required = true)]
    file: Vec<PathBuf>,
}

#[derive(Serialize)]
pub(super) struct Listing {
    format: Kind,
    groups: Vec<Row>,
    gaps: Vec<String>,
    scope: Scope,
    /// Whether it has the catalog's intent.
    catalog: bool,
}

/// The format of a file.
#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Backup,
    Kv,
    State,
    Etcd,
}

/// What the gaps are measured against.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum Scope {
    Cluster,
    Selection,
    Unknown,
}

impl Scope {
    const fn of(manifest: &Manifest) -> Self {
        if manifest.is_selection { Self::Selection } else { Self::Cluster }
    }
}

/// Only a file of `backup save` knows more than the id and the service.
#[derive(Serialize)]
struct Row {
    group: i32,
    service: String,
    #[serde(flatten)]
    saved: Option<Saved>,
}

#[derive(Serialize)]
struct Saved {
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<TenantName>,
    generation: u64,
    consensus_protocol: String,
    members: Vec<u32>,
    node: u32,
    applied: u64,
    saved_at: String,
    bytes: u64,
    sha256: String,
}

impl Saved {
    fn of(header: &Header, totals: &Totals) -> Self {
        let policy = (header.service == TENANT).then(|| parse_genesis(&header.origin.genesis));
        Self {
            tenant: policy.and_then(Result::ok).map(|it| it.name),
            generation: header.generation,
            consensus_protocol: header.protocol.clone(),
            members: header.members.clone(),
            node: header.node,
            applied: header.applied,
            saved_at: rfc3339(header.saved_at),
            bytes: totals.bytes,
            sha256: hex::encode(totals.sha256),
        }
    }
}

impl Listing {
    pub(super) fn of_saved(
        groups: &[(Header, Totals)],
        manifest: &Manifest,
        gaps: Vec<String>,
    ) -> Self {
        let groups = groups.iter().map(|(header, totals)| Row {
            group: header.group,
            service: header.service.clone(),
            saved: Some(Saved::of(header, totals)),
        });
        let catalog = manifest.catalog.is_some() && !manifest.is_selection;
        Self {
            format: Kind::Backup,
            groups: groups.collect(),
            gaps,
            scope: Scope::of(manifest),
            catalog,
        }
    }

    fn of_source(source: &Source) -> Self {
        let format = match source.format {
            Format::Keys => Kind::Kv,
            Format::Etcd => Kind::Etcd,
            Format::State => Kind::State,
            _ => Kind::Backup,
        };
        let groups = source.parts.iter().map(|part| Row {
            group: part.group,
            service: part.service().to_owned(),
            saved: part.saved.as_ref().map(|(header, totals)| Saved::of(header, totals)),
        });
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_key(|it| it.group);
        let implied = if source.format == Format::Etcd { Scope::Cluster } else { Scope::Unknown };
        let scope = source.manifest().map_or(implied, Scope::of);
        let catalog = source.catalog.is_some() && !source.is_selection;
        Self { format, groups, gaps: source.gaps.clone(), scope, catalog }
    }

    pub(super) fn table(&self) -> String {
        if self.format == Kind::Etcd {
            return "a snapshot of etcd\n".to_owned();
        }
        let headings =
            [">GROUP", "SERVICE", "PROTOCOL", "MEMBERS", ">APPLIED", ">SIZE", "SAVED", "DIGEST"];
        let mut table =
            table(&headings[..if self.format == Kind::Backup { headings.len() } else { 2 }]);
        for Row { group, service, saved } in &self.groups {
            let more = saved.iter().flat_map(|it| {
                let size = HumanBytes(it.bytes).to_string();
                [
                    it.consensus_protocol.clone(),
                    list(&it.members),
                    it.applied.to_string(),
                    size,
                    it.saved_at.clone(),
                    it.sha256[..16].to_owned(),
                ]
            });
            let tenant = saved.as_ref().and_then(|it| it.tenant.as_ref());
            let service = tenant.map_or_else(|| service.clone(), |name| format!("tenant {name}"));
            table.add_row([group.to_string(), service].into_iter().chain(more));
        }
        lines(&table)
    }
}

fn open(args: &Args) -> Result<Source, Failure> {
    let open = |file: &PathBuf| Source::open(file, true).map_err(|it| Failure::of_file(file, &it));
    Source::merge(args.file.iter().map(open).collect::<Result<_, _>>()?).map_err(Failure::refused)
}

pub(super) fn show(args: &Args, output: Output) -> Result<(), Failure> {
    output.value(&Listing::of_source(&open(args)?), |listing| {
        listing.table()
            + &String::from_iter(listing.gaps.iter().map(|gap| format!("incomplete: {gap}\n")))
    })
}

pub(super) fn verify(args: &Args, output: Output) -> Result<(), Failure> {
    let source = open(args)?;
    let listing = Listing::of_source(&source);
    let names = joined(args.file.iter().map(|it| it.display()), ", ");
    let failed = |why: &dyn std::fmt::Display| Failure::of_file(names.as_ref(), why);
    let verdict = match (source.format, listing.scope) {
        (Format::State, _) => "readable, but its format has no checksum",
        (_, Scope::Cluster) => "intact and complete",
        (_, Scope::Selection) => "intact, with the groups that were selected when it was saved",
        (_, Scope::Unknown) => {
            "intact, but the file does not record whether the cluster had other groups"
        }
    };
    Plan::new(source, 0).map_err(|error| failed(&error))?;
    if !listing.gaps.is_empty() {
        return Err(failed(&format!(
            "the backup is intact, but incomplete: {}",
            listing.gaps.join("; ")
        )));
    }
    let mut compared = String::new();
    for archive in args.file.iter().filter_map(|it| Archive::at(&it.into())) {
        let count = archive.verify(SAMPLE).map_err(Failure::refused)?.len();
        compared += &format!("; tenants whose changes were compared with a later base: {count}");
    }
    output
        .value(&listing, |it| format!("{names}: {verdict}; groups: {}{compared}", it.groups.len()))
}
