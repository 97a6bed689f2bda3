//! The model of invitations to a PBFT group, on production's `epoch::invitation::check`.
//!
//! The group changes its members twice, one signature at a time. Meanwhile an adversary assembles
//! invitations from any founding, certificates and approval. It has the keys of the Byzantine
//! members of all epochs, keys that it invented, and every signature of a correct member. Such a
//! signature is valid only after the founding and certificates that it was made for.

mod catalog;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step, violation::holds};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    invariants::Broken,
    pbft::{
        Position,
        epoch::{
            Roster, Seat, Stage,
            invitation::{Invitee, Refusal},
        },
    },
    wire::body::{Ballot, EpochInvitation, Epochs, Founding, Resolution},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Keys by number. Key `n` is that of node `n`, and key `10 + n` was invented for node `n`.
type Keys = [u8; 4];

/// The members of each epoch.
const EPOCHS: [Keys; 3] = [[1, 2, 3, 4], [1, 2, 5, 6], [1, 5, 6, 7]];
const BYZANTINE: [u8; 2] = [4, 6];
/// The adversary has a quorum of these.
const FORGED: Keys = [11, 4, 6, 7];
const CANDIDATES: [Keys; 3] = [EPOCHS[1], EPOCHS[2], FORGED];
const GROUP: (u128, GroupId, Incarnation) = (1, GroupId::DEFAULT, Incarnation(1));

/// What the group signs, in this order: two ballots in each epoch.
const HISTORY: [Motion; 4] = [
    Motion::Approve(EPOCHS[1]),
    Motion::End(EPOCHS[1]),
    Motion::Approve(EPOCHS[2]),
    Motion::End(EPOCHS[2]),
];

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-E5",
        statement: "an accepted invitation has the group's founding and genesis, and only \
                    certified epochs, provided that at most two listed keys are Byzantine",
        source: "ours",
    },
    Invariant {
        id: "I-E6",
        statement: "a node accepts an invitation to an epoch only if it is a member, or a quorum \
                    of that epoch has approved it",
        source: "ours",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "an approved node joins", twin_of: &["I-E6"] },
    Sometimes { name: "a node that lists only founders joins epoch 2", twin_of: &["I-E5"] },
    Sometimes { name: "another group is refused", twin_of: &["I-E5"] },
    Sometimes { name: "invented founders are refused", twin_of: &["I-E5"] },
    Sometimes { name: "a forged certificate is refused", twin_of: &["I-E5"] },
    Sometimes { name: "too few approvals are refused", twin_of: &["I-E6"] },
];

/// In the order of [`SOMETIMES`].
enum Reach {
    Approved,
    ThroughCertificates,
    OtherGroup,
    Invented,
    ForgedCertificate,
    Unapproved,
}

struct Invitations {
    check: fn(&dyn Invitee, &EpochInvitation) -> Result<(), Refusal>,
    certificates_max: usize,
}

/// A ballot, with the next members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Motion {
    Approve(Keys),
    End(Keys),
}

/// What an invitation begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Origin {
    Authentic,
    OtherGenesis,
    /// An earlier incarnation, whose members have signed all of [`HISTORY`].
    OtherGroup,
    InventedFounders,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    /// How many ballots of [`HISTORY`] all correct members have signed, and who has signed the next.
    complete: usize,
    signers: BTreeSet<u8>,
    /// The adversary's invitation so far. Signatures only accumulate, so it is assembled last.
    origin: Option<Origin>,
    certificates: Vec<Motion>,
    is_delivered: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Sign(u8),
    Begin(Origin),
    Append(Motion),
    /// The receiver's configuration lists the keys from 1 to `listed`.
    Deliver {
        to: u8,
        listed: u8,
        wanted: Option<Keys>,
    },
}

fn roster(keys: Keys) -> Roster {
    let seat = |key: u8| Seat { node: NodeId((key % 10).into()), key: [key; 32] };
    keys.map(seat).to_vec().try_into().expect("four different seats")
}

impl Motion {
    /// Its votes are implied: the adversary includes all that it can get.
    fn resolution(self) -> Resolution {
        let (stage, next) = match self {
            Self::Approve(next) => (Stage::Approve, next),
            Self::End(next) => (Stage::End(Position::default()), next),
        };
        Resolution { ballot: Ballot { stage, next: roster(next) }, votes: Vec::new() }
    }
}

/// The members that sign a ballot of [`HISTORY`]. An End needs both epochs.
fn electorates(ballot: usize) -> &'static [Keys] {
    &EPOCHS[ballot / 2..=ballot.div_ceil(2)]
}

impl State {
    fn has_signed(&self, ballot: usize, key: u8) -> bool {
        BYZANTINE.contains(&key)
            || ballot < self.complete
            || (ballot == self.complete && self.signers.contains(&key))
    }

    fn missing_signers(&self) -> BTreeSet<u8> {
        let all = if self.complete < HISTORY.len() { electorates(self.complete) } else { &[] };
        all.iter().flatten().copied().filter(|key| !self.has_signed(self.complete, *key)).collect()
    }

    /// Counts without the rules under test.
    fn has_quorum(&self, ballot: usize) -> bool {
        let count = |keys: &Keys| keys.iter().filter(|key| self.has_signed(ballot, **key)).count();
        electorates(ballot).iter().all(|keys| count(keys) >= 3)
    }

    /// Whether the invitation's first certificates are the group's End ballots.
    fn follows_history(&self, epochs: usize) -> bool {
        (0..epochs).all(|epoch| self.certificates.get(epoch) == HISTORY.get(2 * epoch + 1))
    }
}

struct Delivery<'a> {
    state: &'a State,
    to: u8,
    listed: u8,
    wanted: Option<Keys>,
}

impl Invitee for Delivery<'_> {
    fn node(&self) -> NodeId {
        NodeId(self.to.into())
    }

    fn group(&self) -> (u128, GroupId, Incarnation) {
        GROUP
    }

    fn digest(&self, genesis: &str) -> [u8; 32] {
        [genesis.len() as u8; 32]
    }

    fn lists(&self, seat: &Seat) -> bool {
        seat.key[0] <= self.listed
    }

    fn has_voted(&self, epoch: usize, seat: &Seat, resolution: &Resolution) -> bool {
        let (state, key) = (self.state, seat.key[0]);
        if key > 10 || BYZANTINE.contains(&key) {
            return true;
        }
        let ballot = 2 * epoch + usize::from(resolution.end().is_some());
        state.origin != Some(Origin::InventedFounders)
            && state.follows_history(epoch)
            && HISTORY.get(ballot).is_some_and(|it| it.resolution() == *resolution)
            && electorates(ballot).as_flattened().contains(&key)
            && (state.origin == Some(Origin::OtherGroup) || state.has_signed(ballot, key))
    }
}

impl Delivery<'_> {
    fn invitation(&self) -> EpochInvitation {
        let is = |origin| self.state.origin == Some(origin);
        let founding = Founding {
            cluster: GROUP.0,
            group: GROUP.1,
            generation: 1,
            incarnation: if is(Origin::OtherGroup) { Incarnation(0) } else { GROUP.2 },
            service: String::new(),
            genesis: self.digest(""),
            founders: roster(if is(Origin::InventedFounders) { FORGED } else { EPOCHS[0] }),
        };
        let certificates = self.state.certificates.iter().map(|it| it.resolution()).collect();
        EpochInvitation {
            epochs: Epochs { founding, certificates },
            genesis: if is(Origin::OtherGenesis) { "other" } else { "" }.to_owned(),
            wanted: self.wanted.map(|next| Motion::Approve(next).resolution()),
        }
    }

    fn check_accepted(&self, seen: &mut Seen) -> Result<(), Broken> {
        let (state, to, epoch) = (self.state, self.to, self.state.certificates.len());
        let is_authentic = state.origin == Some(Origin::Authentic)
            && state.follows_history(epoch)
            && (0..epoch).all(|ended| state.has_quorum(2 * ended + 1));
        holds("I-E5", is_authentic, || format!("R{to} joins a forged epoch {epoch}"))?;
        let is_member = EPOCHS[epoch].contains(&to);
        let is_next = EPOCHS.get(epoch + 1).is_some_and(|next| next.contains(&to));
        seen.note_if(Reach::Approved as usize, !is_member);
        seen.note_if(Reach::ThroughCertificates as usize, epoch == 2 && self.listed == 4);
        holds("I-E6", is_member || (is_next && state.has_quorum(2 * epoch)), || {
            format!("R{to} joins epoch {epoch}, which has not approved it")
        })
    }

    fn note_refused(&self, why: Refusal, seen: &mut Seen) {
        let reach = match (why, self.state.origin) {
            (Refusal::WrongGroup, Some(Origin::OtherGroup)) => Reach::OtherGroup,
            (Refusal::UnknownSigners, Some(Origin::InventedFounders)) => Reach::Invented,
            (Refusal::InvalidCertificate, _) => Reach::ForgedCertificate,
            (Refusal::NotInvited, _) if self.wanted.is_some_and(|it| it.contains(&self.to)) => {
                Reach::Unapproved
            }
            _ => return,
        };
        seen.note(reach as usize);
    }
}

impl Model for Invitations {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["sign", "assemble", "deliver"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        State::default()
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        use Origin::{Authentic, InventedFounders, OtherGenesis, OtherGroup};
        if state.is_delivered {
            return;
        }
        if state.origin.is_none() {
            out.extend(state.missing_signers().into_iter().map(Action::Sign));
            return out.extend(
                [Authentic, OtherGenesis, OtherGroup, InventedFounders].map(Action::Begin),
            );
        }
        if state.certificates.len() < self.certificates_max {
            let motions =
                CANDIDATES.into_iter().flat_map(|it| [Motion::End(it), Motion::Approve(it)]);
            out.extend(motions.map(Action::Append));
        }
        for wanted in [None].into_iter().chain(CANDIDATES.map(Some)) {
            let receivers = [(5, 7), (7, 7), (7, 4)];
            out.extend(receivers.map(|(to, listed)| Action::Deliver { to, listed, wanted }));
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Sign(_) => 0,
            Action::Begin(_) | Action::Append(_) => 1,
            Action::Deliver { .. } => 2,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        match action {
            Action::Sign(key) => {
                state.signers.insert(key);
                if state.missing_signers().is_empty() {
                    *state = State { complete: state.complete + 1, ..State::default() };
                }
            }
            Action::Begin(origin) => state.origin = Some(origin),
            Action::Append(motion) => state.certificates.push(motion),
            Action::Deliver { to, listed, wanted } => {
                let delivery = Delivery { state, to, listed, wanted };
                match (self.check)(&delivery, &delivery.invitation()) {
                    Ok(()) => delivery.check_accepted(seen)?,
                    Err(why) => delivery.note_refused(why, seen),
                }
                *state = State { is_delivered: true, ..State::default() };
            }
        }
        Ok(Moved::Yes)
    }

    fn describe(&self, before: &State, action: Action, _: &State) -> Step {
        match action {
            Action::Sign(key) => {
                Step::local(&format!("R{key}"), &format!("signs {:?}", HISTORY[before.complete]))
            }
            Action::Begin(origin) => {
                Step::local("R4", &format!("begins an invitation: {origin:?}"))
            }
            Action::Append(it) => Step::local("R4", &format!("adds the certificate {it:?}")),
            Action::Deliver { to, listed, wanted } => {
                let wanted = wanted.map_or(String::new(), |it| format!(" with Approve({it:?})"));
                let text = format!("invitation{wanted}; R{to} lists the keys 1 to {listed}");
                Step::message("R4", &format!("R{to}"), &text)
            }
        }
    }

    fn legend(&self) -> String {
        "R1 to R4 found the group; Byzantine: R4 and R6; 11 is an invented key for R1".to_owned()
    }
}
