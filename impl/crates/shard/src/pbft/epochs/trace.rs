//! Records membership changes for trace replay. The signatures of changes and certificates are
//! verified again, but only if the run is traced.

use super::reconfiguration::Reconfiguration;
use crate::{pbft::core::Core, trace::Keeper};
use roadstead_base::epochs::Epoch;
use roadstead_spec::{
    Index,
    pbft::epoch::Seat,
    trace::{EpochFact, PbftFact},
    wire::body::Resolution,
};
use std::collections::BTreeSet;

fn signers(epoch: &Epoch, resolution: &Resolution) -> Vec<Seat> {
    let seats = epoch.members.seats().iter().chain(resolution.ballot.next.seats());
    let seats: BTreeSet<Seat> = seats.copied().collect();
    seats.into_iter().filter(|seat| epoch.has_voted(seat, resolution)).collect()
}

impl Core {
    /// Records a fact of the current epoch.
    pub(in crate::pbft) fn trace_epoch(
        &self,
        records: &mut Keeper,
        fact: impl FnOnce() -> EpochFact,
    ) {
        let name = self.epoch().name;
        self.trace(records, || PbftFact::Epoch { name, fact: Box::new(fact()) });
    }
}

impl Reconfiguration<'_> {
    pub(in crate::pbft) fn trace_entered(self, records: &mut Keeper) {
        let epoch = self.core.epoch();
        self.core.trace_epoch(records, || EpochFact::Entered {
            epoch: epoch.number,
            base: epoch.base,
            members: epoch.members.clone(),
            own: self.core.signer.seat(),
            approved: self.membership.approved.clone(),
            change: self.log.change.as_ref().map(|it| (it.at, it.resolution.ballot.next.clone())),
        });
    }

    /// Records the change, if it is among the entries that were appended from `first` on.
    pub(in crate::pbft) fn trace_ordered(self, records: &mut Keeper, first: Index) {
        if let Some(change) = self.log.change.as_ref().filter(|it| it.at.index >= first) {
            self.core.trace_epoch(records, || EpochFact::Ordered {
                at: change.at,
                ballot: change.resolution.ballot.clone(),
                signers: signers(self.core.epoch(), &change.resolution),
            });
        }
    }

    /// Records the certificates of the current epoch and of later ones.
    pub(super) fn trace_certificates(self, records: &mut Keeper) {
        if !records.is_whole() {
            return;
        }
        let certified =
            Epoch::all(&self.membership.epochs).zip(&self.membership.epochs.certificates);
        for (epoch, certificate) in certified.skip(self.core.epoch().number as usize) {
            let (ballot, signers) = (certificate.ballot.clone(), signers(&epoch, certificate));
            let fact = Box::new(EpochFact::Certified { ballot, signers });
            self.core.trace(records, || PbftFact::Epoch { name: epoch.name, fact });
        }
    }
}
