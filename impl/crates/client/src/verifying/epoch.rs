//! Follows the changes of a group's members. Anybody may bring their certificates: they count if
//! they lead on from the members that this client knows.

use super::Members;
use crate::{Client, ClientOptions, GroupClient, request::End};
use roadstead_base::{epochs::Epoch, keys::PublicKey};
use roadstead_env::rt::{
    spawn,
    task::JoinSet,
    time::{Instant, timeout_at},
};
use roadstead_spec::{
    GroupId, NodeId,
    pbft::epoch::Seat,
    wire::body::{Epochs, EpochsAnswer, Operation},
};
use std::{collections::BTreeSet, time::Duration};

/// After news, further answers are awaited so long: they outvote a wrong address.
const STRAGGLERS: Duration = Duration::from_millis(100);
/// Nodes that are asked on the word of one other.
const NAMED_MAX: usize = 64;

/// The members, as far as this client knows.
#[derive(Debug)]
pub(super) struct Known {
    /// Their epoch is this one, or a later one: a file does not say.
    pub(super) epoch: u64,
    pub(super) members: Members,
    /// One for each member, in their order.
    pub(super) clients: Vec<GroupClient>,
}

/// Who was asked, and what it said.
type Answers = Vec<(String, EpochsAnswer)>;

fn connect(group: GroupId, options: &ClientOptions, address: &str) -> GroupClient {
    let options = ClientOptions { endpoints: vec![address.to_owned()], ..options.clone() };
    Client::with(options, None).group(group)
}

impl Known {
    pub(super) fn new(
        group: GroupId,
        options: &ClientOptions,
        epoch: u64,
        members: Members,
    ) -> Self {
        let clients = members.all().iter().map(|(at, _)| connect(group, options, at)).collect();
        Self { epoch, members, clients }
    }

    /// Asks the members and the endpoints for later members. If most of the members lack the group
    /// or are silent, the nodes that the others name are asked too.
    pub(super) async fn next(
        &self,
        group: GroupId,
        options: &ClientOptions,
        wait: Duration,
    ) -> Option<Self> {
        let members = self.members.all().iter().map(|(address, _)| address);
        let first = BTreeSet::from_iter(members.chain(&options.endpoints).cloned());
        let mut answers = self.ask(group, options, &first, wait).await;
        let hosts = answers.iter().filter(|(_, it)| it.epochs.is_some()).count();
        if hosts <= self.members.faults()
            && self.newest(group, &answers).is_none_or(|it| it.number == self.epoch)
        {
            let named = answers.iter().flat_map(|(_, it)| it.addresses.iter().take(NAMED_MAX));
            let named = named.map(|(_, at)| at.clone()).filter(|at| !first.contains(at)).collect();
            answers.extend(self.ask(group, options, &named, wait).await);
        }
        let epoch = self.newest(group, &answers).filter(|it| it.number > 0)?;
        let member = |seat: &Seat| {
            let key = PublicKey::from_bytes(&seat.key)?;
            let known =
                self.members.all().iter().find(|(_, it)| *it == key).map(|it| it.0.as_str());
            Some((address(seat.node, known, &answers).to_owned(), key))
        };
        let members =
            Members::new(epoch.members.seats().iter().map(member).collect::<Option<_>>()?).ok()?;
        let is_news = epoch.number > self.epoch || members.all() != self.members.all();
        is_news.then(|| Self::new(group, options, epoch.number, members))
    }

    async fn ask(
        &self,
        group: GroupId,
        options: &ClientOptions,
        nodes: &BTreeSet<String>,
        wait: Duration,
    ) -> Answers {
        let (mut asked, mut answers, mut deadline) =
            (JoinSet::default(), Vec::new(), Instant::now() + wait);
        for address in nodes.iter().cloned() {
            let place = self.members.all().iter().position(|(it, _)| *it == address);
            let client = place
                .map_or_else(|| connect(group, options, &address), |it| self.clients[it].clone());
            asked.insert(spawn(async move {
                (address, client.request(Operation::Epochs, deadline).await)
            }));
        }
        while let Ok(Some(done)) = timeout_at(deadline, asked.join_next()).await {
            if let Ok((address, End::Answered(answer))) = done
                && let Ok(answer) = postcard::from_bytes::<EpochsAnswer>(&answer.bytes)
            {
                let last = answer.epochs.as_ref().and_then(|it| self.follow(group, it));
                if last.is_some_and(|it| it.number > self.epoch) {
                    deadline = deadline.min(Instant::now() + STRAGGLERS);
                }
                answers.push((address, answer));
            }
        }
        answers
    }

    fn newest(&self, group: GroupId, answers: &Answers) -> Option<Epoch> {
        let chains = answers.iter().filter_map(|(_, it)| it.epochs.as_ref());
        chains.filter_map(|it| self.follow(group, it)).max_by_key(|it| it.number)
    }

    /// The last of these epochs, if valid certificates lead to it from one with the known keys.
    fn follow(&self, group: GroupId, epochs: &Epochs) -> Option<Epoch> {
        let known = BTreeSet::from_iter(self.members.all().iter().map(|(_, key)| key.as_bytes()));
        let is_known = |it: &Epoch| {
            BTreeSet::from_iter(it.members.seats().iter().map(|seat| &seat.key)) == known
        };
        let own = Epoch::all(epochs).skip(self.epoch as usize).find(is_known)?;
        // The known members have signed the certificate before theirs too, and so its number.
        let from = own.number.saturating_sub(1) as usize;
        let last = Epoch::all(epochs).nth(from)?.follow(&epochs.certificates[from..])?;
        (epochs.founding.group == group).then_some(last)
    }
}

/// Where a node is: where it is known and answers, or else where most say. A wrong address only
/// makes a member look silent.
fn address<'a>(node: NodeId, known: Option<&'a str>, answers: &'a Answers) -> &'a str {
    if let Some((at, _)) =
        answers.iter().find(|(at, it)| Some(at.as_str()) == known && it.node == node)
    {
        return at;
    }
    let says = |(asked, answer): &'a (String, EpochsAnswer)| {
        let listed = answer.addresses.iter().find(|(id, _)| *id == node).map(|(_, at)| at);
        if answer.node == node { Some(asked) } else { listed }
    };
    let said = Vec::from_iter(answers.iter().filter_map(says).map(String::as_str).chain(known));
    said.iter().max_by_key(|at| said.iter().filter(|it| it == at).count()).map_or("", |at| at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::keys::SecretKey;
    use roadstead_spec::{
        Incarnation,
        pbft::epoch::{Roster, Stage},
        wire::body::{Ballot, Founding, Resolution, Vote},
    };

    const GROUP: GroupId = GroupId::DEFAULT;

    fn key(node: u32) -> SecretKey {
        SecretKey::from_bytes([node as u8; 32])
    }

    /// Four nodes from `first` on.
    fn roster(first: u32) -> Roster {
        let seat = |node| Seat { node: NodeId(node), key: *key(node).public().as_bytes() };
        Vec::from_iter((first..first + 4).map(seat)).try_into().unwrap()
    }

    /// Epochs with these first members, whose certificates these nodes have signed.
    fn chain(firsts: &[u32], signers: &[u32]) -> Epochs {
        let (incarnation, service, founders) = (Incarnation(1), String::new(), roster(firsts[0]));
        let founding = Founding {
            cluster: 1,
            group: GROUP,
            generation: 1,
            incarnation,
            service,
            genesis: [0; 32],
            founders,
        };
        let mut epochs = Epochs { founding, certificates: Vec::new() };
        for first in &firsts[1..] {
            let epoch = Epoch::all(&epochs).last().unwrap();
            let ballot = Ballot { stage: Stage::End(Default::default()), next: roster(*first) };
            let vote =
                |&by| Vote { by: NodeId(by), signature: epoch.sign(&key(by), NodeId(by), &ballot) };
            epochs
                .certificates
                .push(Resolution { votes: signers.iter().map(vote).collect(), ballot });
        }
        epochs
    }

    #[test]
    fn only_a_chain_that_the_known_members_have_signed_is_followed() {
        let members = Members::new((2..6).map(|it| (String::new(), key(it).public())).collect());
        let known = Known { epoch: 0, members: members.unwrap(), clients: Vec::new() };
        let follow = |group, it| known.follow(group, &it).map(|it| (it.number, it.members));
        let (all, liars) = (Vec::from_iter(1..10), [2, 11, 12, 13, 14]);
        assert_eq!(follow(GROUP, chain(&[2, 3, 6], &all)), Some((2, roster(6))));
        assert_eq!(follow(GROUP, chain(&[1, 2, 3], &all)), Some((2, roster(3))));
        assert_eq!(follow(GroupId::new(7).unwrap(), chain(&[2, 3], &all)), None);
        for forged in [&[2, 11][..], &[11, 11], &[11, 2], &[11, 2, 11]] {
            assert_eq!(follow(GROUP, chain(forged, &liars)), None, "{forged:?}");
        }
    }
}
