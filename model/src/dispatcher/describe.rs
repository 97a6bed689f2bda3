//! How a step of the dispatcher model is reported.

use super::{Action, Frame, Link, Local, State};
use crate::Step;
use std::fmt;

pub(super) fn describe(before: &State, action: Action, after: &State) -> Step {
    let node = |event: &str| Step::local("node", event);
    let life = |mailbox| before.life(Local(mailbox));
    let owner = |mailbox| {
        life(mailbox).map_or("a stopped group".to_owned(), |it| incarnation(it.group, it.life))
    };
    let mut step = match action {
        Action::Send { link, group, life } => {
            Step::local(peer(link), &format!("sends a frame for {}", incarnation(group, life)))
        }
        Action::Forge { group, life } => Step::local(
            peer(Link::Extended),
            &format!("sends a frame for {} in peer B's name", incarnation(group, life)),
        ),
        Action::Read(link) => Step::message(peer(link), "node", "next frame"),
        Action::Post(link) => node(&format!("puts the frame from {} in its mailbox", peer(link))),
        Action::Handle(mailbox) => {
            let frame = life(mailbox).and_then(|it| it.mailbox.first());
            let frame = frame.map_or("nothing".to_owned(), Frame::to_string);
            node(&format!("{} handles {frame}", owner(mailbox)))
        }
        Action::Register { group, life } => {
            node(&format!("is asked to register {}", incarnation(group, life)))
        }
        Action::Take(at) => {
            let (group, life) = before.looked[usize::from(at)];
            node(&format!("finishes registering {}", incarnation(group, life)))
        }
        Action::Stop { group, remove: true } => node(&format!("removes group {group} permanently")),
        Action::Stop { group, remove: false } => node(&format!("stops group {group}")),
        Action::Return(mailbox) => node(&format!("the call that stops {} returns", owner(mailbox))),
        Action::Fail(mailbox) => node(&format!("{} fails", owner(mailbox))),
        Action::Break(link) => Step::local(peer(link), "disconnects"),
        Action::Dial(link) => Step::local(peer(link), "reconnects"),
    };
    for (was, is) in before.registered.iter().zip(&after.registered) {
        if was != is {
            step.effects.push(if is.is_some() { "registered" } else { "unregistered" }.to_owned());
        }
    }
    step.details.push(format!("frames in flight: {}", after.under_way().count()));
    step
}

const fn peer(link: Link) -> &'static str {
    match link {
        Link::Extended => "peer A",
        Link::Legacy => "peer B",
        Link::Client => "client",
    }
}

/// Clients name no incarnation.
fn incarnation(group: u8, life: u8) -> String {
    if life == 0 { format!("group {group}") } else { format!("group {group} incarnation {life}") }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}'s frame for {}", peer(self.link), incarnation(self.group, self.life))
    }
}
