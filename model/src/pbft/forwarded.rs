//! The copy of the core that all mutants share.

use crate::forward::forward_rules;
use roadstead_spec::{
    NodeId,
    pbft::{
        Certificate, Change, Effect, Event, Log, Params, Position, Rules, Stage, State, View,
        step_with,
    },
    raft::{Gate, NodeSet},
};

forward_rules! {
    fn faults(n: usize) -> usize;
    fn quorum(n: usize) -> usize;
    fn weak_quorum(n: usize) -> usize;
    fn primary(params: &Params, view: View) -> NodeId;
    fn hears(params: &Params, from: NodeId) -> bool;
    fn may_propose(params: &Params, state: &State) -> bool;
    fn accepts(
        params: &Params, state: &State, from: NodeId, view: View, prev: Position, end: Position
    ) -> bool;
    fn counts_vote(own: View, signed: View) -> bool;
    fn supports(log: &Log, stage: Stage, voted: Position, end: Position) -> bool;
    fn lock_after(lock: Certificate, certificate: Certificate) -> Certificate;
    fn prepare_gate() -> Gate;
    fn commit_gate() -> Gate;
    fn leaves(params: &Params, view: View, complaints: &NodeSet) -> bool;
    fn joins(params: &Params, own: View, changes: &[(View, Change)]) -> Option<View>;
    fn reports(state: &State) -> Certificate;
    fn view_change_gate() -> Gate;
    fn is_new_view(params: &Params, view: View, changes: &[Change]) -> bool;
    fn begins(changes: &[Change]) -> Certificate;
}
