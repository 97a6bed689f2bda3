//! Decides which members found the cluster after an import.
//!
//! `import` takes them from its `--initial-cluster`, or else from the snapshot. The flags of the
//! first start only select one of them. Members that each fell back on their own flags could form
//! separate clusters with the same data.

use super::{
    flags::{FlagError, Flags},
    folder::{Folder, Imported},
    member::{self, ListError, MemberError},
    node,
};
use roadstead_backup::{EtcdBootstrap, EtcdMembership, Source};
use std::collections::BTreeSet;

const REPEAT: &str = "run `roadstead etcd import` on every member with the same --initial-cluster \
                      NAME=URL,… that lists all voters";

/// Why the founders are not known.
#[derive(Debug, thiserror::Error)]
pub(super) enum FoundersError {
    #[error("--initial-cluster: {0}")]
    List(#[from] ListError),
    #[error("the file has no peer URLs; {REPEAT}")]
    NoPeerUrls,
    #[error(
        "the snapshot's member list {doubt}. It lists {listed:?}. Compare the URLs with `etcdctl \
         member list`, and {REPEAT}"
    )]
    Doubtful { doubt: &'static str, listed: String },
    #[error(
        "a restored member has a duplicate or unsupported peer URL; correct --initial-cluster of \
         `etcdutl snapshot restore`"
    )]
    RestoredUrl,
}

/// The peer addresses of the founders, for `import`.
pub(super) fn founders(
    stored: Option<&EtcdMembership>,
    initial_cluster: Option<&str>,
) -> Result<Vec<String>, FoundersError> {
    if let Some(text) = initial_cluster {
        return Ok(member::initial_cluster(text)?.values().map(ToString::to_string).collect());
    }
    let stored = stored.filter(|it| !it.members.is_empty()).ok_or(FoundersError::NoPeerUrls)?;
    let voters = voters(stored);
    let has_urls = BTreeSet::from_iter(voters.iter().flatten()).len() == voters.len();
    let doubt = stored.doubt.or((!has_urls).then_some("has a duplicate or unsupported peer URL"));
    let Some(doubt) = doubt else { return Ok(voters.into_iter().flatten().collect()) };
    // Stored names can be empty or equal, and --initial-cluster would merge such members.
    let urls = stored.members.iter().filter_map(|it| it.peer_urls.first());
    let listed = Vec::from_iter((1..).zip(urls).map(|(n, url)| format!("m{n}={url}"))).join(",");
    Err(FoundersError::Doubtful { doubt, listed })
}

/// The same for a directory from `etcdutl snapshot restore`, in the order of its members.
pub(super) fn of_bootstrap(etcd: &EtcdBootstrap) -> Result<Vec<String>, FoundersError> {
    let peers = etcd.members.iter().filter_map(|it| address(it.peer_urls.iter().min()?));
    let peers = Vec::from_iter(peers);
    if BTreeSet::from_iter(&peers).len() < etcd.members.len() {
        return Err(FoundersError::RestoredUrl);
    }
    Ok(peers)
}

fn voters(stored: &EtcdMembership) -> Vec<Option<String>> {
    let voters = stored.members.iter().filter(|it| !it.is_learner);
    voters.map(|it| address(it.peer_urls.first()?)).collect()
}

fn address(url: &str) -> Option<String> {
    super::url::peer(url).map(|it| it.to_string())
}

/// This member's address and those of all founders, for the first start.
pub(super) fn cluster(
    flags: &Flags,
    folder: &Folder,
    imported: &Imported,
) -> Result<(String, BTreeSet<String>), MemberError> {
    if !imported.is_checked {
        check_staged_snapshot(folder, imported)?;
        // 0.3 let a cluster of one move to another address without --initial-cluster.
        let (own, all) = member::of_flags(flags)?;
        if imported.peers.len() == 1 && all.len() == 1 {
            return Ok((own, all));
        }
    }
    let founders = BTreeSet::from_iter(imported.peers.iter().cloned());
    let Some(own) = &imported.own else { return Ok((own_address(flags, &founders)?, founders)) };
    // As in etcd, the flags do not count, unless `etcdutl` was given no members.
    if imported.peers != ["localhost:2380"] {
        return Ok((own.clone(), founders));
    }
    let (own, all) = member::of_flags(flags)?;
    if all.len() > 1 {
        let why = "the snapshot was restored for a single member, so the listed members would \
             become separate clusters; list only this member, or run `etcdutl snapshot restore` \
             again with --initial-cluster, into an empty directory";
        return Err(flags.refuse("initial-cluster", why).into());
    }
    Ok((own, all))
}

/// 0.3 took the snapshot's voters unchecked.
fn check_staged_snapshot(folder: &Folder, imported: &Imported) -> Result<(), MemberError> {
    let Some([file, _]) = folder.snapshot() else { return Ok(()) };
    let read = Source::open(&file, false).and_then(|source| source.etcd_cluster());
    let (stored, _) = read.map_err(|source| MemberError::StagedSnapshot { file, source })?;
    if voters(&stored).iter().flatten().eq(&imported.peers) {
        founders(Some(&stored), None)?;
    }
    Ok(())
}

fn own_address(flags: &Flags, founders: &BTreeSet<String>) -> Result<String, FlagError> {
    let listed = Vec::from_iter(founders.iter().map(String::as_str)).join(", ");
    let refuse = |flag, why: &str| {
        let why = format!(
            "the import is for the members at {listed}; {why}. If the imported addresses are \
             wrong, {REPEAT}"
        );
        flags.refuse(flag, &why)
    };
    if member::named_cluster(flags).is_some() {
        let (own, named) = member::of_flags(flags)?;
        // A subset is no contradiction: a member's flags lack those that joined after it.
        return named.difference(founders).next().map_or(Ok(own), |other| {
            Err(refuse("initial-cluster", &format!("remove or correct {other} in this setting")))
        });
    }
    let flag = "initial-advertise-peer-urls";
    let mut own = BTreeSet::from_iter(flags.list(flag).iter().filter_map(|url| address(url)));
    // All members have the same default, so it identifies none of several.
    if founders.len() == 1 {
        own.insert(node::advertised(flags)?.to_string());
    }
    match Vec::from_iter(own.intersection(founders))[..] {
        [own] => Ok(own.clone()),
        _ => Err(refuse(flag, "set this flag to the peer URL of one of these members")),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::flags::tests::read, *};

    #[test]
    fn flags_select_an_imported_member_and_never_change_the_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::open(dir.path()).unwrap();
        let start = |peers: &str, arguments| {
            let peers = Vec::from_iter(peers.split(' ').map(String::from));
            let imported = Imported { peers, is_checked: true, ..Imported::default() };
            let (own, all) = cluster(&read(arguments, &[])?, &folder, &imported)?;
            assert_eq!(Vec::from_iter(all), imported.peers);
            Ok::<_, MemberError>(own)
        };
        let b_of_two = "--name b --initial-cluster a=http://a:1,b=http://b:1";
        let b_alone = "--initial-advertise-peer-urls http://z:1,http://b:1";
        for arguments in [b_of_two, b_alone] {
            assert_eq!(start("a:1 b:1 c:1", arguments).unwrap(), "b:1");
        }
        assert_eq!(start("localhost:2380", "").unwrap(), "localhost:2380");
        for (peers, arguments, flag) in [
            ("a:1 b:1 c:1", "", "--initial-advertise-peer-urls: "),
            ("localhost:2380 localhost:2381", "", "--initial-advertise-peer-urls: "),
            ("a:1", b_alone, "--initial-advertise-peer-urls: "),
            ("a:1", b_of_two, "--initial-cluster: "),
            ("b:1", b_of_two, "--initial-cluster: "),
        ] {
            assert!(
                start(peers, arguments).unwrap_err().to_string().starts_with(flag),
                "{peers} {arguments}"
            );
        }
    }
}
