//! The service `Watch`.

use crate::{
    Row,
    client::{Client, Duplex, expect},
    kv::{KEYS, all_keys, put},
};
use roadstead_benches::etcd::{Outcome, of_key};
use roadstead_proto::etcdserverpb::{
    self as pb, WatchCreateRequest, watch_client::WatchClient, watch_request::RequestUnion,
};
use tokio::sync::mpsc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;

type Watches = Duplex<pb::WatchRequest, pb::WatchResponse>;

const MANY: usize = 100;

pub(crate) fn watches() -> Vec<Row> {
    vec![
        Row::new("watch: open a stream", async |c| open(&c, of_key("small"), 1).await.map(drop)),
        on_stream("watch: create and cancel", 1, async |_, stream| {
            let watch_id =
                ask(stream, RequestUnion::CreateRequest(of_key("small"))).await?.watch_id;
            let cancel = RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id });
            expect(ask(stream, cancel).await?.canceled, true)
        }),
        on_stream("watch: progress", 1, async |_, stream| {
            ask(stream, RequestUnion::ProgressRequest(pb::WatchProgressRequest {})).await.map(drop)
        }),
        Row::new("watch: replay 10,000 events", async |c| {
            let (pb::RangeRequest { key, range_end, .. }, start_revision) =
                (all_keys(), c.revision.get());
            let all = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
            receive(&mut open(&c, all, 1).await?, KEYS).await
        }),
        on_stream("watch: put and its event", 1, async |c, it| notify(c, it, 100, 1).await),
        on_stream("watch: put of 100 KiB and its event", 1, async |c, it| {
            notify(c, it, 100 << 10, 1).await
        }),
        on_stream("watch: put and its 100 events", MANY, async |c, it| {
            notify(c, it, 100, MANY).await
        }),
    ]
}

/// An operation on a stream that has so many watches of one key.
fn on_stream(
    name: &str,
    watches: usize,
    operation: impl AsyncFn(&Client, &mut Watches) -> Outcome + Copy + 'static,
) -> Row {
    let row = Row::new(name, async move |c| {
        let mut stream = c.watches.take().ok_or("no stream")?;
        operation(&c, &mut stream).await?;
        c.watches.set(Some(stream));
        Ok(())
    });
    let row = row.before(async move |c| {
        let create = WatchCreateRequest { prev_kv: true, ..of_key("watched") };
        c.watches.set(Some(open(&c, create, watches).await?));
        Ok(())
    });
    row.after(async |c| c.watches.take().map(drop).ok_or_else(|| "no stream".into()))
}

async fn open(client: &Client, create: WatchCreateRequest, watches: usize) -> Outcome<Watches> {
    let (requests, queued) = mpsc::channel(watches);
    for _ in 0..watches {
        let request_union = Some(RequestUnion::CreateRequest(create.clone()));
        requests.send(pb::WatchRequest { request_union }).await?;
    }
    let mut service = WatchClient::new(client.channel()).max_decoding_message_size(usize::MAX);
    let mut responses = service.watch(ReceiverStream::new(queued)).await?.into_inner();
    for _ in 0..watches {
        expect(responses.message().await?.map(|it| it.created && !it.canceled), Some(true))?;
    }
    Ok((requests, responses))
}

async fn ask(stream: &mut Watches, request: RequestUnion) -> Outcome<pb::WatchResponse> {
    stream.0.send(pb::WatchRequest { request_union: Some(request) }).await?;
    Ok(stream.1.message().await?.ok_or("the stream has ended")?)
}

async fn notify(client: &Client, stream: &mut Watches, bytes: usize, events: usize) -> Outcome {
    client.kv().put(put(client, "watched", bytes)).await?;
    receive(stream, events).await
}

async fn receive(stream: &mut Watches, events: usize) -> Outcome {
    let mut received = 0;
    while received < events {
        let response = stream.1.message().await?.ok_or("the stream has ended")?;
        expect(response.canceled, false)?;
        received += response.events.len();
    }
    expect(received, events)
}
