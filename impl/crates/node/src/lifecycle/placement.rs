//! Checks and executes each action of the catalog's controller in one step.

use super::GroupHandler;
use crate::{GroupError, GroupOptions, clock::millis, command::Added, plan};
use roadstead_config::Protocol;
use roadstead_spec::cluster::{Action, Group, Operation, Production, Replica, Rules};

impl GroupHandler<'_> {
    pub(crate) fn act(
        &mut self,
        action: Action,
        record: Option<Group>,
        replica: Option<Replica>,
        reply: Added,
    ) {
        let group = action.group;
        if !Production::accepts(record.as_ref(), replica.as_ref(), &action) {
            return;
        }
        let done = match (action.operation, record) {
            (Operation::Create, Some(record)) => {
                let options = GroupOptions {
                    generation: record.generation,
                    protocol: if record.is_pbft { Protocol::Pbft } else { Protocol::Raft },
                    genesis: record.genesis.unwrap_or_default(),
                    ..GroupOptions::raft(
                        group,
                        &record.service,
                        &Vec::from_iter(record.members.voters.iter()),
                    )
                };
                return self.found(options, reply);
            }
            (Operation::Delete, _) => return self.remove(group, reply),
            (Operation::Change { on, goal }, _) => {
                let changed = self.shard.change(millis(self.started), group, on, goal);
                changed.map_err(|why| GroupError::NotChanged { group, why })
            }
            (Operation::Lead(to), _) => self.lead(group, to).map(drop),
            (Operation::Campaign, _) => {
                return self.shard.start_first_election(millis(self.started), group);
            }
            _ => return,
        };
        let _ = reply.send(done.map(|()| action.incarnation));
    }

    pub(crate) fn check(&self, options: &GroupOptions) -> Result<(), GroupError> {
        let services = &self.options.services;
        let unknown = || services.unknown(options.group, &options.service);
        let mut machine = services.make(&options.service).ok_or_else(unknown)?;
        options.check_genesis(self.options.cluster, &mut *machine)?;
        options.check_new_genesis()
    }

    /// The request may be arbitrarily old. So, as for a configured group, only a census shows that a
    /// node which has lost data never voted in this one.
    pub(crate) fn found(&mut self, mut options: GroupOptions, reply: Added) {
        let incarnation = options.incarnation(self.options.cluster);
        if self.registry.group(options.group).is_some_and(|it| it.incarnation == incarnation) {
            return drop(reply.send(Ok(incarnation)));
        }
        options.is_new = self.registry.has_census();
        let checked = self.check(&options);
        match checked.and_then(|()| plan::plan_group(self.options, self.registry, &options)) {
            Ok((record, change)) => {
                self.waiting.added.insert(record.group, (incarnation, reply));
                self.create(record, change, None, options.is_new);
            }
            Err(error) => drop(reply.send(Err(error))),
        }
    }
}
