//! A job runner: whoever leads runs the next job, and the group records it.
//!
//! `cargo run --example jobs`

mod nodes;

use roadstead::{
    EntryId, Group, GroupId, GroupOptions, NodeId, StateMachineError, StateRead, StateWrite, Typed,
    TypedMachine,
};
use std::error::Error;
use tokio::sync::mpsc;

/// The number of the last job that is done.
struct Jobs;

impl TypedMachine for Jobs {
    type Command = u8;
    type Answer = ();
    type Query = ();
    type Reply = u8;

    fn apply(
        &mut self,
        _: EntryId,
        job: u8,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        let done = job.max(self.query((), state)?);
        state.put("done".into(), vec![done].into());
        Ok(())
    }

    fn query(&self, (): (), state: &dyn StateRead) -> Result<u8, StateMachineError> {
        Ok(state.get(b"done")?.map_or(0, |done| done[0]))
    }
}

/// Runs on every node. `other_system` gets each job with its fencing token.
async fn run(group: Group, other_system: mpsc::Sender<(u64, u8)>) {
    while let Ok(mut leadership) = group.leadership().await {
        let (jobs, token) = (group.typed::<Jobs>(), leadership.token());
        let work = async {
            loop {
                let job = jobs.query(&()).await.ok()? + 1;
                other_system.send((token, job)).await.ok()?;
                jobs.write_once(&job).await.ok()?;
            }
        };
        tokio::select! { () = leadership.lost() => {}, None::<()> = work => {} }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let (mut nodes, (other_system, mut requests)) = (nodes::three_nodes().await?, mpsc::channel(1));
    let id = GroupId::new(1).ok_or("an id")?;
    let options = GroupOptions::raft(id, "jobs", &[NodeId(1), NodeId(2), NodeId(3)]);
    let mut members = Vec::new();
    for node in &nodes {
        members.push(node.open_group(options.clone(), || Typed(Jobs)).await?.into_group()?);
    }
    members.iter().for_each(|it| drop(tokio::spawn(run(it.clone(), other_system.clone()))));

    let (first_token, _) = requests.recv().await.ok_or("a job")?;
    let led = members[0].watch().await?.wait_for(|it| it.leader.is_some()).await;
    drop(nodes.remove(led.and_then(|it| it.leader).ok_or("a leader")?.0 as usize - 1));
    while let Some((token, job)) = requests.recv().await {
        println!("job {job} with token {token}");
        if token > first_token {
            break; // from here on the other system refuses the first token
        }
    }
    Ok(())
}

#[test]
fn it_runs() -> Result<(), Box<dyn Error>> {
    main()
}
