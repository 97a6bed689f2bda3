//! The native client, and on PBFT also the verifying one.

use super::{
    PATIENCE,
    caller::{decode, draw_burst, draw_command, draw_query},
    history, is_database,
    table::{Class, Request, TableId, encode},
};
use crate::sim::{
    plan::Plan,
    process,
    tally::Check,
    workload::{check, draw, group_id, think},
    world::network::name_of,
};
use futures_util::future::join_all;
use roadstead::client::{Client, ClientOptions, Members, Outcome, Unknown, VerifyingClient};
use roadstead_spec::{NodeId, wire::body::Consistency};

pub(super) async fn run(plan: &Plan, table: TableId) {
    let endpoints = ClientOptions::of(plan.members().into_iter().map(name_of));
    let options = ClientOptions { timeout: PATIENCE, ..endpoints };
    let verifying = plan.has_pbft().then(|| {
        let keys = process::keys(plan, NodeId(1));
        let members = keys.nodes.iter().map(|(node, key)| (name_of(*node), *key)).collect();
        let members = Members::new(members).expect("there are enough nodes");
        VerifyingClient::new(group_id(table.group), members, &options)
    });
    let client = Client::new(options).group(group_id(table.group));
    let reply_to = |request: &Request, result: &[u8]| {
        let is_allowed = request.class != Class::ForNodes || is_database(plan, table);
        check(Check::Refusal, is_allowed, || "a client's request for nodes is served".into());
        decode(request, result)
    };
    let read = async || {
        let (query, floor) = (draw_query(table), history(table, |it| it.seen));
        if let Ok(answer) = client.query(encode(&query), Consistency::Linearizable).await {
            let reply = reply_to(&query, &answer.bytes);
            history(table, |it| it.read(&query, floor, Some(answer.applied), &reply));
        }
    };
    let write = async || {
        let command = draw_command(table);
        let outcome = match &verifying {
            Some(client) if draw(0..2) == 0 => client.write(encode(&command)).await,
            _ => client.write(encode(&command)).await,
        };
        history(table, |it| match outcome {
            Outcome::Committed { index, answer, .. } => {
                it.committed(&command, Some(index), &reply_to(&command, &answer));
            }
            Outcome::Rejected { .. } => it.rejected(&command),
            Outcome::Unknown { why: Unknown::AnswerLost(index) } => {
                let holds = it.execution(&command).is_some_and(|it| it.index == Some(index));
                it.check(Check::TableWrite, holds, || format!("{index} has another command"));
            }
            Outcome::Unknown { .. } => {}
        });
    };
    while think(300).await {
        let one = async |_| if draw(0..3) == 0 { read().await } else { write().await };
        join_all((0..draw_burst()).map(one)).await;
    }
}
