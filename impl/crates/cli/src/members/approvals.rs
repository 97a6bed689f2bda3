//! Changes the members of a PBFT group: asks each member for its approval, and waits for the group.

use super::{JOIN, Nodes, REPORT, Seen};
use crate::{copies::ask_each, failure::Failure, output::list};
use roadstead_api::types::{
    Approval, Approvals, ErrorBody, ErrorCode, MembersChange, PendingChange,
};
use roadstead_config::Protocol;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// Public keys by node.
pub(super) type Keys = BTreeMap<u32, String>;

pub(crate) fn path(id: i32) -> String {
    format!("/v1/groups/{id}/approvals")
}

impl Nodes {
    /// What a node says of a group's members, and of its own key.
    pub(super) async fn approvals(&self, node: u32, id: i32) -> Result<Approvals, Failure> {
        let address = self.addresses.get(&node).ok_or_else(|| {
            Failure::unavailable(
                format!("group {id}: node {node} does not respond, so its public key is unknown"),
                format!(
                    "start the node, or pass its public key with `--member-key {node}=ed25519:…`"
                ),
            )
        })?;
        Ok(self.admin.get(address, &path(id)).await?)
    }

    /// The request for a change. Newcomers that answer, and the members in `rekeyed`, name their
    /// own keys unless `keys` has them.
    pub(super) async fn approval(
        &self,
        seen: &Seen,
        change: &MembersChange,
        rekeyed: &[u32],
        mut keys: Keys,
    ) -> Result<Approval, Failure> {
        let id = seen.status.id;
        if !change.learners.is_empty() {
            return Err(Failure::refused(format!(
                "group {id} uses pbft, which has no learners; use `add` or `remove`"
            )));
        }
        let joins =
            |it: &&u32| !seen.status.members.contains(it) && self.addresses.contains_key(it);
        let asked = change.voters.iter().filter(joins).chain(rekeyed);
        for node in Vec::from_iter(asked.filter(|it| !keys.contains_key(it))) {
            keys.insert(*node, self.approvals(*node, id).await?.key);
        }
        let voters = BTreeSet::from_iter(change.voters.iter().copied());
        Ok(Approval::new(change.on, voters.into_iter().collect(), keys))
    }

    /// Asks the members in the order of their ids, so that of two commands one gets its quorum. A
    /// quorum must approve, or with `--own` all that are asked.
    pub(super) async fn approve(&self, seen: &Seen, approval: &Approval) -> Result<(), Failure> {
        let (id, members) = (seen.status.id, &seen.status.members);
        let is_withdrawal = approval.voters == *members && approval.keys.is_empty();
        let mut asked =
            Vec::from_iter(self.addresses.iter().filter(|(it, _)| members.contains(it)));
        // The member that goes may be the one that lies.
        asked
            .sort_by_key(|(it, _)| !approval.voters.contains(it) || approval.keys.contains_key(it));
        let quorum = Protocol::Pbft.quorum(members.len());
        let needed = if self.are_own { asked.len().clamp(1, quorum) } else { quorum };
        let (mut approved, mut refusal) = (Vec::new(), None);
        for (node, address) in asked {
            match self.admin.post::<Approvals>(address, &path(id), approval).await {
                Ok(_) => approved.push(*node),
                Err(error) => {
                    let is_second = error.code() == Some(ErrorCode::Busy) && approved.is_empty();
                    refusal.get_or_insert((*node, Failure::from(error)));
                    if is_second && !is_withdrawal {
                        break;
                    }
                }
            }
        }
        // With the approvals of an earlier command, the change may be over before all are asked.
        if approved.len() >= needed
            || (!is_withdrawal && self.has(&self.group(id).await?, approval).await)
        {
            return Ok(());
        }
        let others = Vec::from_iter(members.iter().copied().filter(|it| !approved.contains(it)));
        let why = match refusal {
            Some((_, failure)) if approved.is_empty() => return Err(failure),
            Some((node, Failure::Failed(ErrorBody { error, .. }))) => {
                format!("node {node}: {error}")
            }
            _ => "those nodes are unreachable".to_owned(),
        };
        let (done, verb, code) = if is_withdrawal {
            ("cancelled", "cancel --own", String::new())
        } else {
            let code = format!("; `roadstead group members {id}` shows the code");
            ("approved", "approve --change CODE", code)
        };
        Err(Failure::unavailable(
            format!(
                "group {id}: {done} on {}, but not on {} ({why})",
                if approved.is_empty() { "no node".to_owned() } else { list(&approved) },
                list(&others)
            ),
            format!(
                "{quorum} members must agree; run the command again when they are up, with \
                 credentials that each accepts (such as a client certificate, plus --user root \
                 if authentication is enabled), or have each operator run `roadstead group \
                 members {id} {verb} --endpoints OWN_NODE`{code}"
            ),
        ))
    }

    /// Whether a group has these members and keys.
    pub(super) async fn has(&self, seen: &Seen, wanted: &Approval) -> bool {
        let has_keys =
            |it: Approvals| wanted.keys.iter().all(|(node, key)| it.members.get(node) == Some(key));
        seen.status.members == wanted.voters
            && self.approvals(seen.node, seen.status.id).await.is_ok_and(has_keys)
    }

    /// Waits until it has, and reports its progress.
    pub(super) async fn wait_for_epoch(
        &self,
        id: i32,
        wanted: &Approval,
        report: &dyn Fn(&str),
    ) -> Result<Seen, Failure> {
        let (begun, mut last) = (Instant::now(), String::new());
        let (mut under_way, mut checked) = (begun, begun);
        loop {
            let seen = self.group(id).await?;
            if let Some(now) = &seen.status.configuration {
                if now.changing && now.index <= wanted.on {
                    under_way = Instant::now();
                } else if self.has(&seen, wanted).await {
                    return Ok(seen);
                } else if now.index > wanted.on || under_way.elapsed() >= JOIN {
                    return Err(super::superseded(&seen));
                }
            }
            if checked.elapsed() >= JOIN {
                self.can_join(&seen, wanted).await?;
                checked = Instant::now();
            }
            if begun.elapsed() >= REPORT && seen.progress() != last {
                last = seen.progress();
                report(&last);
            }
            super::pause(begun).await;
        }
    }

    /// Fails if a newcomer that has answered before lacks the group, or the approved key.
    async fn can_join(&self, seen: &Seen, wanted: &Approval) -> Result<(), Failure> {
        let id = seen.status.id;
        let said = ask_each::<Approvals>(&self.admin, &self.addresses, &path(id)).await.said;
        for (node, key) in wanted.keys.iter().filter(|(it, _)| self.addresses.contains_key(it)) {
            let why = match said.get(node) {
                Some(it) if it.key != *key => {
                    "the node's key has changed, so run the command again"
                }
                Some(it) if self.are_own || (!it.members.is_empty() && it.index >= wanted.on) => {
                    continue;
                }
                _ => "see the node's log for the cause",
            };
            return Err(Failure::unavailable(
                format!("node {node} has not joined the group; {}", seen.progress()),
                format!(
                    "{why}; the change stays pending until the node joins or you run `roadstead \
                     group members {id} cancel`"
                ),
            ));
        }
        Ok(())
    }
}

/// The request for the change that others have approved: the one with this code, or the only one.
pub(super) fn pending(id: i32, seen: &Approvals, code: Option<&str>) -> Result<Approval, Failure> {
    let is_meant =
        |it: &&PendingChange| code.is_none_or(|code| it.code.eq_ignore_ascii_case(code.trim()));
    match Vec::from_iter(seen.changes.iter().filter(is_meant))[..] {
        [change] => {
            let mut keys = change.members.clone();
            keys.retain(|node, key| seen.members.get(node) != Some(key));
            Ok(Approval::new(seen.index, change.members.keys().copied().collect(), keys))
        }
        [] => Err(Failure::refused(format!(
            "group {id}: no matching membership change is awaiting approval; list the pending \
             changes with `roadstead group members {id} --own`"
        ))),
        _ => Err(Failure::refused(format!(
            "group {id}: several membership changes are awaiting approval; list them with \
             `roadstead group members {id} --own`, and select one with --change"
        ))),
    }
}

/// The keys of the members, and of each change that waits.
pub(super) fn describe(seen: &Approvals) -> String {
    let line = |(node, key): (&u32, &String)| format!("\n  node {node}  {key}");
    let mut text = format!("PBFT epoch {}", seen.epoch);
    text.extend(seen.members.iter().map(line));
    if seen.members.get(&seen.node).is_some_and(|key| *key != seen.key) {
        text += &format!("\nthe new key of node {} is {}", seen.node, seen.key);
    }
    for change in &seen.changes {
        text += &format!("\nchange {}: {}", change.code, change.text);
        text.extend(
            change
                .members
                .iter()
                .filter(|(node, key)| seen.members.get(node) != Some(key))
                .map(line),
        );
    }
    text
}
