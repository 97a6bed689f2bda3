//! A member that cannot reach another one asks the rest of its group for the address. It may have
//! been down when that node was added or moved.
//!
//! Nodes [announce](crate::announcements) the addresses that were set at run time. But those are
//! unsigned, so a node with a PBFT group ignores them, and addresses in files are not announced.
//!
//! - In a PBFT group, f + 1 members of the current epoch must sign the same address. Members forward
//!   the request, so the caller needs to reach only one correct member.
//! - In a Raft group any member is believed, but only about a node that has no address here and is
//!   in no PBFT group with this one.

use crate::{context::Context, groups::Groups, io::Lifecycle, slot::Running, timers::Millis};
use roadstead_base::settings::HostPort;
use roadstead_spec::{
    NodeId,
    pbft::epoch::vouched_version,
    wire::body::{Address, Locate, Located, Members, Route},
};
use roadstead_store::Local;
use std::collections::BTreeMap;

/// Groups that are checked for unreachable members per election timeout, in round robin.
const CHECKS_MAX: usize = 500;
/// The longest DNS name, and a port.
const ADDRESS_BYTES_MAX: usize = 260;

/// The searches of a node.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    due: Millis,
    next_place: usize,
    /// By the node that is searched for. They end when the next ones begin.
    open: BTreeMap<NodeId, Search>,
}

#[derive(Debug)]
struct Search {
    /// The group that was asked.
    group: Local,
    /// The address and version that each member has signed.
    signed: BTreeMap<NodeId, (String, u64)>,
}

/// Asks for addresses, and answers others.
pub(crate) struct Locator<'a> {
    pub(crate) ctx: &'a mut Context,
    pub(crate) groups: &'a Groups,
    pub(crate) searches: &'a mut Searches,
    pub(crate) addresses: &'a [(NodeId, Address)],
}

impl Locator<'_> {
    /// Once per tick. However many groups miss a node, one of them asks per election timeout.
    pub(crate) fn locate_members(&mut self) {
        if self.ctx.now < self.searches.due {
            return;
        }
        let (places, next_place) = self.groups.places_from(self.searches.next_place, CHECKS_MAX);
        let due = self.ctx.now.plus(self.ctx.election_ms());
        *self.searches = Searches { due, next_place, open: BTreeMap::new() };
        for group in places.map(|place| Local(place as u32)) {
            for node in self.missing(group) {
                let (caller, known) = (self.ctx.options.node, self.address_version(node));
                if !self.searches.open.contains_key(&node)
                    && self.ask_members(group, Locate { caller, node, known })
                {
                    self.searches.open.insert(node, Search { group, signed: BTreeMap::new() });
                }
            }
        }
    }

    /// Responds if this node knows a newer address than the caller.
    pub(crate) fn on_locate(&mut self, group: Local, from: NodeId, request: Locate) {
        let Locate { caller, node, known } = request;
        let Some(running) = self.groups.running_at(group) else { return };
        let others = running.member().others();
        let is_member = |id: &NodeId| *id == self.ctx.options.node || others.contains(id);
        let version = self.address_version(node).filter(|version| Some(*version) > known);
        if let Some((version, host_port)) = version.zip(self.ctx.options.addresses.get(&node))
            && [from, node].iter().all(is_member)
        {
            let host_port = host_port.clone();
            let mut located = Located { caller, node, version, host_port, vote: None };
            if let Running::Pbft(replica) = running {
                located.vote = Some(replica.core.sign_address(&located));
            }
            if located.vote.is_some() && from == caller {
                self.ask_members(group, request);
            }
            self.send_in(group, from, &Members::Located(Box::new(located)));
        }
    }

    pub(crate) fn on_located(&mut self, group: Local, from: NodeId, located: Located) {
        let Some(running) = self.groups.running_at(group) else { return };
        let is_valid = located.host_port.len() <= ADDRESS_BYTES_MAX
            && located.host_port.parse::<HostPort>().is_ok();
        if !is_valid || !running.member().others().contains(&from) {
            return;
        }
        if located.caller != self.ctx.options.node {
            if matches!(running, Running::Pbft(_)) {
                self.send_in(group, located.caller, &Members::Located(Box::new(located)));
            }
        } else if let Some(version) = self.believed_version(group, &located)
            && Some(version) > self.address_version(located.node)
        {
            self.searches.open.remove(&located.node);
            let address = Address { version, host_port: Some(located.host_port) };
            self.ctx.out.lifecycle.push(Lifecycle::Addresses(vec![(located.node, address)]));
        }
    }

    /// Counts a response, and returns the version at which its address is believed.
    fn believed_version(&mut self, group: Local, located: &Located) -> Option<u64> {
        self.searches.open.get(&located.node).filter(|search| search.group == group)?;
        let Running::Pbft(replica) = self.groups.running_at(group)? else { return Some(0) };
        let (signer, needed) = (replica.core.signer_of(located)?, replica.core.signers_needed());
        let signed = &mut self.searches.open.get_mut(&located.node)?.signed;
        signed.insert(signer, (located.host_port.clone(), located.version));
        let same = signed.values().filter(|(host_port, _)| *host_port == located.host_port);
        vouched_version(same.map(|(_, version)| *version).collect(), needed)
    }

    /// The nodes that a group needs, does not reach, and may learn the address of.
    fn missing(&self, group: Local) -> Vec<NodeId> {
        let is_unreached =
            |node: &NodeId| *node != self.ctx.options.node && !self.ctx.net.links.contains(node);
        match self.groups.running_at(group) {
            Some(Running::Raft(replica)) => replica.membership.needed(&replica.core, |it| {
                is_unreached(it)
                    && self.address_version(*it).is_none()
                    && !self.ctx.net.may_lie.contains(it)
            }),
            Some(pbft) => pbft.member().others().into_iter().filter(is_unreached).collect(),
            None => Vec::new(),
        }
    }

    /// The version of a node's address, also if the node was forgotten; 0 for one from a file.
    fn address_version(&self, node: NodeId) -> Option<u64> {
        let set = self.addresses.iter().find(|(id, _)| *id == node).map(|(_, it)| it.version);
        set.or_else(|| self.ctx.options.addresses.contains_key(&node).then_some(0))
    }

    /// Returns whether any member gets the request.
    fn ask_members(&mut self, group: Local, request: Locate) -> bool {
        let mut others =
            self.groups.running_at(group).map(|it| it.member().others()).unwrap_or_default();
        others.retain(|to| *to != request.caller && self.ctx.net.links.contains(to));
        others.iter().for_each(|to| self.send_in(group, *to, &Members::Locate(request)));
        !others.is_empty()
    }

    fn send_in(&mut self, group: Local, to: NodeId, message: &Members) {
        if let Some(slot) = self.groups.slot_at(group) {
            let (group, incarnation) = (slot.record.group, slot.key.incarnation);
            let route = Route { from: self.ctx.options.node, to, group, incarnation };
            self.ctx.net.send_members(&route, message);
        }
    }
}
