//! Searches and mutants.

use super::Invitations;
use crate::{
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    pbft::{
        Paper,
        epoch::{
            Roster, Rules as _, Seat,
            invitation::{Rules, check},
        },
    },
    wire::body::{Founding, Resolution},
};

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("invitations", "an adversary assembles invitations to a PBFT group");
    let paper = |certificates_max| Invitations { check: check::<Paper>, certificates_max };
    let bounds = "2 changes; invitations with 2 certificates";
    model.search("invitations-quick", Tier::Quick, bounds, paper(2)).golden(7_786, 17);
    let bounds = "2 changes; invitations with 4 certificates";
    model.search("invitations-long", Tier::Ci, bounds, paper(4)).golden(279_946, 19);

    macro_rules! mutant {
        ($id:literal, $invariant:literal, $mechanism:literal, { $rule:item }) => {{
            struct Mutant;
            impl Rules for Mutant {
                $rule
            }
            let system = Invitations { check: check::<Mutant>, certificates_max: 2 };
            let mutant = model.mutant($id, $mechanism, "a rule, weakened", &[$invariant]);
            mutant.breadth("as invitations-quick", system, Limits::DEFAULT);
        }};
    }
    mutant!("B-IN.group", "I-E5", "the incarnation is not compared", {
        fn is_for(founding: &Founding, (cluster, group, _): (u128, GroupId, Incarnation)) -> bool {
            (founding.cluster, founding.group) == (cluster, group)
        }
    });
    mutant!("B-IN.genesis", "I-E5", "the genesis is not compared with its digest", {
        fn has_genesis(_: &Founding, _: [u8; 32]) -> bool {
            true
        }
    });
    mutant!("B-IN.listed", "I-E5", "two listed signers are trusted", {
        fn is_trusted(listed_signers: usize) -> bool {
            listed_signers >= 2
        }
    });
    mutant!("B-IN.stage", "I-E5", "an approval passes as a certificate", {
        fn certifies(members: &Roster, it: &Resolution, signed: impl Fn(&Seat) -> bool) -> bool {
            Paper::is_certified(members, &it.ballot.next, signed)
        }
    });
    mutant!("B-IN.chain", "I-E5", "a certificate needs only the members that it names", {
        fn certifies(_: &Roster, it: &Resolution, signed: impl Fn(&Seat) -> bool) -> bool {
            Paper::certifies(&it.ballot.next, it, signed)
        }
    });
    mutant!("B-IN.approval", "I-E6", "the approval's signatures are not counted", {
        fn invites(_: &Roster, node: NodeId, it: &Resolution, _: impl Fn(&Seat) -> bool) -> bool {
            it.ballot.next.seat(node).is_some()
        }
    });
    mutant!("B-IN.other", "I-E6", "the approval of another node is accepted", {
        fn invites(of: &Roster, _: NodeId, _: &Resolution, signed: impl Fn(&Seat) -> bool) -> bool {
            Paper::is_approved(of, signed)
        }
    });
}
