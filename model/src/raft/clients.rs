//! Client histories: one register that clients write and read, checked by Stateright's
//! linearizability tester (I-L1).
//!
//! Each operation is a client of its own: one that gets no answer may take effect at any later
//! time, or never. A write's value is its client's number, so that no two writes are alike.

use super::history::Committed;
use crate::violation::holds;
use roadstead_spec::{EntryId, Index, invariants::Broken};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};

/// A client's number.
pub type Client = u8;

/// What clients did, and what they were told.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Clients {
    /// In the order of time.
    events: Vec<(Client, Event)>,
    /// Whose write an entry is; ascending by entry.
    writes: Vec<(EntryId, Client)>,
}

/// One end of a client's operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Event {
    Asks(Asks),
    Told(Told),
}

/// A register of one number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register(Client);

/// What a client asks of it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Asks {
    /// Write this.
    Write(Client),
    /// Read.
    Read,
}

/// What it is reported.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Told {
    /// It is written.
    Written,
    /// This was read.
    Value(Client),
}

impl SequentialSpec for Register {
    type Op = Asks;
    type Ret = Told;

    fn invoke(&mut self, asks: &Asks) -> Told {
        match asks {
            Asks::Write(value) => {
                self.0 = *value;
                Told::Written
            }
            Asks::Read => Told::Value(self.0),
        }
    }
}

impl Clients {
    /// A client asks for a write, which becomes this entry.
    pub fn writes(&mut self, entry: EntryId) {
        let client = self.enter(Asks::Write);
        self.writes.push((entry, client));
    }

    /// A client asks for a read.
    pub fn reads(&mut self) -> Client {
        self.enter(|_| Asks::Read)
    }

    /// A client hears that its write is done.
    pub fn written(&mut self, entry: EntryId) -> Result<(), Broken> {
        let client = self.writes.iter().find(|(own, _)| *own == entry).map(|(_, client)| *client);
        client.map_or(Ok(()), |client| self.told(client, Told::Written))
    }

    /// A client reads what a state machine holds that has applied entries through `through`.
    pub fn read(
        &mut self,
        client: Client,
        committed: &[Committed],
        through: Index,
    ) -> Result<(), Broken> {
        let held = |entry: EntryId| {
            entry.index <= through
                && committed
                    .get(entry.index.0 as usize - 1)
                    .is_some_and(|first| first.term == entry.term)
        };
        let newest = self
            .writes
            .iter()
            .filter(|(entry, _)| held(*entry))
            .max_by_key(|(entry, _)| entry.index);
        let value = newest.map_or(0, |(_, client)| *client);
        self.told(client, Told::Value(value))
    }

    fn enter(&mut self, asks: impl Fn(Client) -> Asks) -> Client {
        let client = 1 + self.events.iter().map(|(client, _)| *client).max().unwrap_or(0);
        self.events.push((client, Event::Asks(asks(client))));
        client
    }

    fn told(&mut self, client: Client, told: Told) -> Result<(), Broken> {
        // An answer that comes twice.
        if self.is_answered(client) {
            return Ok(());
        }
        self.events.push((client, Event::Told(told)));
        holds("I-L1", self.tester(|client| self.matters(client)).is_consistent(), || {
            format!("the responses to clients are not linearizable: {:?}", self.tester(|_| true))
        })
    }

    fn is_answered(&self, client: Client) -> bool {
        self.events.iter().any(|(own, event)| *own == client && matches!(event, Event::Told(_)))
    }

    /// Whether a client was answered, or its write was read. Any other may never have taken effect,
    /// and explains nothing if it did: the verdict is the same without it. The tester would try it
    /// at every place of every order.
    fn matters(&self, client: Client) -> bool {
        let read = Event::Told(Told::Value(client));
        self.is_answered(client) || self.events.iter().any(|(_, event)| *event == read)
    }

    /// The history of some clients.
    fn tester(&self, of: impl Fn(Client) -> bool) -> LinearizabilityTester<Client, Register> {
        let mut tester = LinearizabilityTester::new(Register::default());
        for (client, event) in self.events.iter().filter(|(client, _)| of(*client)) {
            match event.clone() {
                Event::Asks(asks) => tester.on_invoke(*client, asks),
                Event::Told(told) => tester.on_return(*client, told),
            }
            .expect("each client request gets exactly one response");
        }
        tester
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goal: leaving clients out changes no verdict. Method: every history of six events.
    #[test]
    fn the_verdict_is_that_of_the_whole_history() {
        let mut verdicts = [0; 2];
        extend(&Clients::default(), &mut verdicts);
        assert!(verdicts.iter().all(|count| *count > 100), "{verdicts:?}");
    }

    fn extend(clients: &Clients, verdicts: &mut [u32; 2]) {
        if clients.events.len() == 6 {
            return;
        }
        for asks in [Asks::Write, |_| Asks::Read] {
            let mut next = clients.clone();
            next.enter(asks);
            extend(&next, verdicts);
        }
        for (client, event) in clients.events.iter().filter(|(it, _)| !clients.is_answered(*it)) {
            let answers = match event {
                Event::Asks(Asks::Read) => (0..4).map(Told::Value).collect(),
                _ => vec![Told::Written],
            };
            for told in answers {
                let mut next = clients.clone();
                let is_legal = next.told(*client, told).is_ok();
                assert_eq!(is_legal, next.tester(|_| true).is_consistent(), "{next:?}");
                verdicts[usize::from(is_legal)] += 1;
                extend(&next, verdicts);
            }
        }
    }
}
