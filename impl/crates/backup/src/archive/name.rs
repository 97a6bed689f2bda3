//! The names of directories and objects, which are part of the format. A listing alone tells what
//! can be restored, so retention needs no key.
//!
//! ```text
//! tenant.NAME.ID.GROUP.GENERATION/NUMBER-SAVED-APPLIED-MARK-base-SINCE.v1.lz4
//! group.GROUP.GENERATION/         NUMBER-SAVED-APPLIED-MARK-changes-MARK.v1.lz4.age
//! cluster/                        NUMBER-SAVED-APPLIED-MARK-end-0.v1.lz4
//! ```
//! A mark is `ENTRY_TIME_REVISION`.

use crate::Error;
use roadstead_spec::{
    archive::{Content, Mark, Object},
    tenant::{TenantId, TenantName},
};
use std::fmt;

/// The format that is written.
const FORMAT: u32 = 1;
pub(super) const ENCRYPTED: &str = ".age";

/// What a directory of an archive is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The catalog, and which groups there are.
    Cluster,
    /// One group.
    Group {
        /// Its id.
        id: i32,
        /// Its generation.
        generation: u64,
        /// The tenant that it stores.
        tenant: Option<(TenantName, TenantId)>,
    },
}

impl Subject {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (id, generation, tenant) = match Vec::from_iter(name.split('.'))[..] {
            ["cluster"] => return Some(Self::Cluster),
            ["group", id, generation] => (id, generation, None),
            ["tenant", name, tenant, id, generation] => {
                (id, generation, Some((name.parse().ok()?, tenant.parse().ok()?)))
            }
            _ => return None,
        };
        let subject =
            Self::Group { id: id.parse().ok()?, generation: generation.parse().ok()?, tenant };
        (subject.to_string() == name).then_some(subject)
    }

    /// Its group's id and generation.
    pub const fn group(&self) -> Option<(i32, u64)> {
        match self {
            Self::Cluster => None,
            Self::Group { id, generation, .. } => Some((*id, *generation)),
        }
    }

    /// Its tenant.
    pub const fn tenant(&self) -> Option<&(TenantName, TenantId)> {
        match self {
            Self::Cluster => None,
            Self::Group { tenant, .. } => tenant.as_ref(),
        }
    }

    /// As messages call it.
    pub fn label(&self) -> String {
        match self {
            Self::Cluster => "the catalog".to_owned(),
            Self::Group { id, tenant: None, .. } => format!("group {id}"),
            Self::Group { tenant: Some((name, _)), .. } => format!("tenant {name}"),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Group { id, generation, tenant: None } => write!(f, "group.{id}.{generation}"),
            Self::Group { id, generation, tenant: Some((name, tenant)) } => {
                write!(f, "tenant.{name}.{tenant}.{id}.{generation}")
            }
        }
    }
}

pub(super) fn of(object: &Object, is_encrypted: bool) -> String {
    let mark = |it: Mark| format!("{}_{}_{}", it.entry, it.time, it.revision);
    let content = match object.content {
        Content::Base { after: 0, since } => format!("base-{since}"),
        Content::Base { after, since } => format!("base-{since}_{after}"),
        Content::Changes { from } => format!("changes-{}", mark(from)),
        Content::End => "end-0".to_owned(),
    };
    let Object { number, saved_at, applied, to, .. } = *object;
    let cipher = if is_encrypted { ENCRYPTED } else { "" };
    format!("{number:014}-{saved_at}-{applied}-{}-{content}.v{FORMAT}.lz4{cipher}", mark(to))
}

/// `None` for a name of something else.
pub(super) fn parse(name: &str) -> Result<Option<Object>, Error> {
    let Some((stem, extension)) = name.split_once(".v") else { return Ok(None) };
    let format = extension.split('.').next().and_then(|it| it.parse::<u32>().ok());
    if let Some(later) = format.filter(|it| *it > FORMAT && stem.starts_with(char::is_numeric)) {
        return Err(Error::Unfit(format!(
            "the archive has format {later}, but this program reads format {FORMAT}; use the \
             release that wrote it, or a later one"
        )));
    }
    Ok(fields(stem).filter(|it| of(it, name.ends_with(ENCRYPTED)) == name))
}

fn fields(stem: &str) -> Option<Object> {
    // Small enough that no sum overflows.
    let number = |text: &str| text.parse::<u64>().ok().filter(|it| *it < 1 << 62);
    let mark = |text: &str| match Vec::from_iter(text.split('_').map(number))[..] {
        [Some(entry), Some(time), Some(revision)] => {
            Some(Mark { entry, time, revision: revision as i64 })
        }
        _ => None,
    };
    let [first, saved_at, applied, to, kind, from] = Vec::from_iter(stem.split('-'))[..] else {
        return None;
    };
    let content = match kind {
        "base" => {
            let (since, after) = from.split_once('_').unwrap_or((from, "0"));
            Content::Base { after: number(after)?, since: number(since)? }
        }
        "changes" => Content::Changes { from: mark(from)? },
        _ => Content::End,
    };
    let (saved_at, applied) = (number(saved_at)?, applied.parse().ok()?);
    Some(Object { number: number(first)?, saved_at, applied, to: mark(to)?, content })
}
