//! A server that acknowledges etcd's key-value calls, and does nothing. It has a node's gRPC stack and
//! allocator, so its throughput is an upper bound for a node's. `benches/compare/scale` runs it.

use bytes::Bytes;
use clap::Parser;
use hyper::server::conn::http2;
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    service::TowerToHyperService,
};
use roadstead_proto::{
    etcdserverpb::{
        self as pb,
        kv_server::{Kv, KvServer},
    },
    mvccpb::KeyValue,
};
use std::{io, net::SocketAddr};
use tokio::net::TcpListener;
use tonic::{Request, Response, Result, async_trait};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const HEADER: Option<pb::ResponseHeader> =
    Some(pb::ResponseHeader { cluster_id: 1, member_id: 1, revision: 1, raft_term: 1 });

#[derive(Parser)]
struct Arguments {
    /// The address to listen on
    address: SocketAddr,
}

struct Empty;

#[async_trait]
impl Kv for Empty {
    async fn range(&self, get: Request<pb::RangeRequest>) -> Result<Response<pb::RangeResponse>> {
        let (key, value) = (get.into_inner().key, Bytes::from_static(&[0; 100]));
        let kvs = vec![KeyValue { key, value, ..KeyValue::default() }];
        Ok(Response::new(pb::RangeResponse { header: HEADER, kvs, count: 1, more: false }))
    }

    async fn put(&self, _: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>> {
        Ok(Response::new(pb::PutResponse { header: HEADER, prev_kv: None }))
    }

    async fn txn(&self, _: Request<pb::TxnRequest>) -> Result<Response<pb::TxnResponse>> {
        Ok(Response::new(pb::TxnResponse { header: HEADER, succeeded: true, responses: vec![] }))
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<()> {
    let listener = TcpListener::bind(Arguments::parse().address).await?;
    let builder = http2::Builder::new(TokioExecutor::new());
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let service = TowerToHyperService::new(KvServer::new(Empty));
        tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
    }
}
