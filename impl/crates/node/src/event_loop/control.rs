//! Executes, in the event loop, the commands of the launcher, the API and the command line.

use super::{Ending, EventLoop};
use crate::{
    callers::Thread,
    command::{Attempt, Command, Exported, RelayCommand, Step},
    options::GroupError,
};
use roadstead_applier::{Failure, Job, Work};
use roadstead_shard::{Input, Operation, ReplyTo, Request};
use roadstead_spec::GroupId;
use std::time::Duration;
use tokio::sync::oneshot;

impl EventLoop {
    pub(crate) fn command(&mut self, command: Command) {
        self.command_of(None, command);
    }

    /// `thread` has sent the command in a batch.
    fn command_of(&mut self, thread: Option<Thread>, command: Command) {
        match command {
            Command::Request { group, operation, timeout, answer_bytes_max, reply } => {
                let token = self.callers.register(reply, thread);
                self.request(group, operation, timeout, answer_bytes_max, token)
            }
            Command::Batch(all, outcomes) => {
                let thread = Some(self.callers.thread(outcomes));
                all.into_iter().for_each(|command| self.command_of(thread, command))
            }
            Command::NuRaft(command) => {
                if let Some(link) = &self.nuraft {
                    link.command(&self.port, command);
                }
            }
            Command::Add { options, machine, reply } => {
                self.group_handler().add(options, machine, reply)
            }
            Command::Open { attempt, reply } => drop(reply.send(self.try_open(*attempt))),
            Command::Remove { group, reply } => {
                self.group_handler().remove(group, reply);
                if self.registry.group(group).is_none() {
                    self.options.services.unset_for(group);
                }
            }
            Command::ApprovePurge { name, id, not_before, reply } => {
                self.purge_handler().approve_purge(&name, id, not_before, reply)
            }
            Command::Closure { group, reply } => {
                _ = reply.send(self.shard.reports().closure(group))
            }
            Command::Group { group, reply } => drop(reply.send(self.shard.reports().status(group))),
            Command::Groups { reply } => drop(reply.send(self.shard.reports().statuses())),
            Command::LedGroups { service, reply } => {
                drop(reply.send(self.shard.reports().led_groups(service)))
            }
            Command::Status { reply } => drop(reply.send(self.status_view().status())),
            Command::ClearAlarms { reply } => self.set_aside_handler().clear_alarms(reply),
            Command::Log { group, from, to, reply } => {
                self.read_handler().log(group, from, to, reply)
            }
            Command::Export { group, reply } => self.export(group, reply),
            Command::Watch { group, reply } => {
                let watch = self.callers.listeners.watch(&mut self.shard, self.options.node, group);
                drop(reply.send(watch));
            }
            Command::Events { reply } => {
                drop(reply.send(self.callers.listeners.events(&self.shard, self.options.node)))
            }
            Command::Digest { group, export, reply } => {
                self.read_handler().digest(group, export, reply)
            }
            Command::View { group, export, span, reply } => {
                self.read_handler().view(group, export, span, reply)
            }
            Command::Fits { group, service, origin, reply } => {
                let _ = reply.send(self.read_handler().fits(group, &service, origin.as_ref()));
            }
            Command::StoredUsers { group, query, reply } => {
                self.read_handler().stored_users(group, query, reply)
            }
            Command::DataBytes { reply } => self.read_handler().data_bytes(reply),
            Command::Reclaim { reply } => self.data_dir.reclaim(reply),
            Command::Snapshot { group, reply } => self.group_handler().snapshot(group, reply),
            Command::Lead { group, to, reply } => {
                drop(reply.send(self.group_handler().lead(group, to)))
            }
            Command::Change { group, on, goal, reply } => {
                let _ = reply.send(self.shard.change(self.now(), group, on, goal));
            }
            Command::Approvals { group, asked, reply } => {
                drop(reply.send(self.group_handler().approvals(group, asked.as_ref())))
            }
            Command::Recover { group, reply } => self.group_handler().recover(group, reply),
            Command::Address { node, address, reply } => {
                self.peer_handler().set_address(node, address, reply)
            }
            Command::SetPriority { group, priority, reply } => {
                drop(reply.send(self.group_handler().set_priority(group, priority)));
            }
            Command::Priorities { reply } => {
                drop(reply.send(self.shard.reports().priorities().clone()));
            }
            Command::Remembered { reply } => drop(reply.send(self.status_view().remembered())),
            Command::Follow { group, reply } => {
                self.shard.tell_applied();
                self.callers.follow(group, reply);
            }
            Command::Relay(command) => self.relay(command),
            Command::Cluster(command) => self.cluster_command(command),
            Command::Census(command) => self.fence_handler().take_census(command),
            Command::Founding(round) => self.founding_handler().end_founding_round(round),
            Command::Rpc { method, reply } => drop(reply.send(self.status_view().answer(method))),
            Command::RpcResponse(to, bytes) => self.shard.answer_survey(to, Some(bytes)),
            Command::Observe { groups, reply } => {
                drop(reply.send(self.status_view().observe(groups)))
            }
            Command::Shutdown { deadline, reply } => self.shutdown(deadline, reply),
        }
    }

    fn request(
        &mut self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        answer_bytes_max: Option<usize>,
        token: u64,
    ) {
        if let Some(bytes_max) = answer_bytes_max {
            self.shard.limit_answer(token, bytes_max as u64);
        }
        let deadline = self.now().plus(timeout.as_millis().try_into().unwrap_or(u64::MAX));
        self.inbox.push(Input::Local {
            group,
            request: Request { operation, deadline, reply: ReplyTo::Local(token) },
        });
    }

    fn shutdown(&mut self, deadline: Duration, reply: oneshot::Sender<()>) {
        let now = self.now();
        let at = now.plus(deadline.as_millis().try_into().unwrap_or(u64::MAX));
        self.port.leave();
        self.shard.end(now, PASSING_ON_MAX.min(deadline / 2));
        let ending = self.ending.get_or_insert(Ending { deadline: at, replies: Vec::new() });
        ending.deadline = ending.deadline.min(at);
        ending.replies.push(reply);
    }

    fn try_open(&mut self, attempt: Attempt) -> Result<Step, GroupError> {
        if !self.group_handler().begin_attempt(&attempt)? {
            return Ok(Step::Busy(attempt.factory));
        }
        let Attempt { options, factory, round } = attempt;
        if let Some(factory) = factory {
            self.options.services.set_for(options.group, &options.service, factory);
        }
        self.group_handler().try_open(options, round)
    }

    fn export(&mut self, group: GroupId, reply: Exported) {
        let Some(key) = self.shard.reports().with_database(group) else {
            return drop(reply.send(Ok(None)));
        };
        let failed = move |why: Failure| GroupError::Failed { group, reason: why.to_string() };
        let send = move |export: Result<_, _>| drop(reply.send(export.map_err(failed)));
        self.jobs.push(Job::Group(key, Work::Export(Box::new(send))));
    }

    fn relay(&mut self, command: RelayCommand) {
        match command {
            RelayCommand::Request { via, group, operation, timeout, reply } => {
                let token = self.callers.register(reply, None);
                let (now, reply) = (self.now(), ReplyTo::Local(token));
                let deadline = now.plus(timeout.as_millis().try_into().unwrap_or(u64::MAX));
                let request = Request { operation, deadline, reply };
                self.shard.request_as_node(now, via, group, request);
            }
            RelayCommand::Respond(call, response) => self.shard.respond(call, response),
            RelayCommand::Connected(reply) => {
                let peers = self.options.peers.keys().copied();
                let _ =
                    reply.send(peers.filter(|it| self.peers.introductions.is_up(*it)).collect());
            }
            RelayCommand::CanRelay(reply) => _ = reply.send(self.shard.reports().can_relay()),
            RelayCommand::SetDefault(group) => self.shard.set_default_group(group),
        }
    }
}

/// A node that stops passes its groups on for this long at most, and for half of its time.
const PASSING_ON_MAX: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests;
