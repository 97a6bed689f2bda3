//! Searches and mutants.

use super::{CatchUp, Take};
use crate::{
    catalog::{Catalog, Tier},
    engine::{breadth::Limits, walk::Plan},
};
use roadstead_spec::{
    NodeId,
    pbft::{
        Paper, Params, Position,
        catch_up::{Entry, Rules},
    },
};

fn group(byzantine: u32, overlaps: bool, take: Take) -> CatchUp {
    let members = Vec::from_iter((1..=3 * byzantine + 1).map(NodeId));
    let params = Params::new(&members, Default::default()).expect("four or seven members");
    CatchUp { params, byzantine, overlaps, take }
}

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("catch-up", "a PBFT member fetches entries from a Byzantine one");
    let paper = |byzantine, overlaps| group(byzantine, overlaps, CatchUp::take::<Paper>);
    let bounds = "4 members, 2 commits, 6 logs";
    model.search("catch-up-quick", Tier::Quick, bounds, paper(1, false)).golden(17_336, 14);
    let bounds = "the same; votes arrive while a segment is fetched";
    model.search("catch-up-overlap", Tier::Ci, bounds, paper(1, true)).golden(165_003, 18);
    let (bounds, plan) = ("7 members, two are Byzantine", Plan::steps(1, 1_000_000));
    model.walks("catch-up-walk-7", Tier::Ci, bounds, paper(2, true), plan);

    macro_rules! mutant {
        ($id:literal, $invariant:literal, $source:expr, $mechanism:literal, { $rule:item }) => {{
            struct Mutant;
            impl Rules for Mutant {
                $rule
            }
            let system = group(1, false, CatchUp::take::<Mutant>);
            let mutant = model.mutant($id, $mechanism, $source, &[$invariant]);
            mutant.breadth("as catch-up-quick", system, Limits::DEFAULT);
        }};
    }
    let (changed, ours) = ("a modified rule", "Roadstead, before its fix");
    mutant!("B-CU.one", "I-B15", changed, "one claim proves a segment", {
        fn signers_needed(_: usize) -> usize {
            1
        }
    });
    mutant!("B-CU.digest", "I-B15", changed, "indexes are compared, but not digests", {
        fn matches(received: Position, signed: Position) -> bool {
            received.index == signed.index
        }
    });
    mutant!("B-CU.highest", "I-B15", changed, "the highest of f + 1 claims is committed", {
        fn covered(claims: &[Position], needed: usize) -> Option<Position> {
            claims.first().copied().filter(|_| claims.len() >= needed)
        }
    });
    mutant!("B-CU.prepared", "I-B15", changed, "COMMITs prove any target up to their index", {
        fn proves(proved: Position, target: Position) -> bool {
            target.index <= proved.index
        }
    });
    mutant!("B-CU.discard", "I-B17", changed, "COMMITs never prove a target", {
        fn proves(_: Position, _: Position) -> bool {
            false
        }
    });
    mutant!("B-CU.bundle", "I-B16", ours, "a claim may end inside a bundle", {
        fn is_boundary(_: Option<&Entry>) -> bool {
            true
        }
    });
    mutant!("B-CU.equal", "I-B17", changed, "all claims must be equal", {
        fn covered(claims: &[Position], needed: usize) -> Option<Position> {
            Paper::covered(claims, needed).filter(|_| claims.first() == claims.last())
        }
    });
}
