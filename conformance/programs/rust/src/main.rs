//! A session of the crate `etcd-client` with the server at the address in the first argument.

use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, DeleteOptions, Error, GetOptions,
    LeaseGrantOptions, LeaseTimeToLiveOptions, LockOptions, Permission, ProclaimOptions,
    PutOptions, ResignOptions, Txn, TxnOp, WatchOptions,
};
use std::{fmt::Debug, time::Duration};
use tokio::time::{sleep, timeout};

/// Prints a call and its answer; the answer, if it is no error.
macro_rules! call {
    ($call:expr) => {
        shown(stringify!($call), $call.await)
    };
}

fn shown<T: Debug>(call: &str, answer: Result<T, Error>) -> Option<T> {
    println!("> {}", call.split_whitespace().collect::<Vec<_>>().join(" "));
    match &answer {
        Ok(answer) => println!("{answer:?}"),
        Err(Error::GRpcStatus(status)) => println!("! {:?} {}", status.code(), status.message()),
        Err(error) => println!("! {error}"),
    }
    answer.ok()
}

async fn keys(client: &mut Client) {
    call!(client.get("nothing", None));
    for key in ["a", "b/1", "b/2", "b/3"] {
        call!(client.put(key, key.to_uppercase(), None));
    }
    call!(client.put("a", "again", Some(PutOptions::new().with_prev_key())));
    call!(client.get("a", Some(GetOptions::new().with_revision(2))));
    call!(client.get("b/", Some(GetOptions::new().with_prefix().with_limit(2))));
    call!(client.delete("b/", Some(DeleteOptions::new().with_prefix().with_prev_key())));
    call!(client.put("", "a key must not be empty", None));
    let swap = Txn::new()
        .when([Compare::value("a", CompareOp::Equal, "again")])
        .and_then([TxnOp::put("a", "swapped", None)])
        .or_else([TxnOp::get("a", None)]);
    call!(client.txn(swap.clone()));
    call!(client.txn(swap));
    call!(client.compact(4, None));
    call!(client.get("a", Some(GetOptions::new().with_revision(2))));
}

async fn watches(client: &mut Client) -> Result<(), Error> {
    let options = WatchOptions::new().with_prefix().with_prev_key().with_watch_id(7);
    let mut stream = client.watch("w/", Some(options)).await?;
    call!(stream.message());
    call!(client.put("w/1", "x", None));
    call!(stream.message());
    call!(client.delete("w/1", None));
    call!(stream.message());
    call!(stream.cancel(7));
    call!(stream.message());
    call!(stream.watch("a", Some(WatchOptions::new().with_start_revision(2))));
    call!(stream.message());
    call!(stream.message());
    Ok(())
}

async fn leases(client: &mut Client) -> Result<(), Error> {
    call!(client.lease_grant(60, Some(LeaseGrantOptions::new().with_id(7))));
    call!(client.lease_grant(60, Some(LeaseGrantOptions::new().with_id(7))));
    call!(client.put("leased", "x", Some(PutOptions::new().with_lease(7))));
    let (mut keeper, mut renewals) = client.lease_keep_alive(7).await?;
    call!(keeper.keep_alive());
    call!(renewals.message());
    let left = client.lease_time_to_live(7, Some(LeaseTimeToLiveOptions::new().with_keys())).await;
    shown(
        "lease_time_to_live",
        left.map(|it| (it.ttl() > 0, it.granted_ttl(), it.keys().to_vec())),
    );
    call!(client.leases());
    call!(client.lease_revoke(7));
    call!(client.get("leased", None));
    call!(keeper.keep_alive());
    call!(renewals.message());
    call!(client.lease_revoke(7));
    Ok(())
}

/// Waits until so many keys have this prefix.
async fn queue_of(client: &mut Client, prefix: &str, length: i64) -> Result<(), Error> {
    while client.get(prefix, Some(GetOptions::new().with_prefix())).await?.count() < length {
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

async fn locks(client: &mut Client) -> Result<(), Error> {
    for id in [1, 2] {
        call!(client.lease_grant(60, Some(LeaseGrantOptions::new().with_id(id))));
    }
    let with = |lease| Some(LockOptions::new().with_lease(lease));
    let held = call!(client.lock("job", with(1))).expect("the lock is free");
    let mut other = client.clone();
    let waits = tokio::spawn(async move { other.lock("job", with(2)).await });
    queue_of(client, "job", 2).await?;
    assert!(!waits.is_finished(), "two hold the lock");
    call!(client.unlock(held.key()));
    shown("the lock of the one that waited", waits.await.expect("it does not panic"));
    call!(client.lock("job", with(99)));
    Ok(())
}

async fn elections(client: &mut Client) -> Result<(), Error> {
    call!(client.leader("post"));
    let won = call!(client.campaign("post", "one", 1)).and_then(|mut it| it.take_leader());
    let won = won.expect("nobody else campaigns");
    let mut observer = client.observe("post").await?;
    shown("observe", observer.message().await.map(|it| it?.take_kv()));
    let as_leader = || Some(ProclaimOptions::new().with_leader(won.clone()));
    call!(client.proclaim("one, again", as_leader()));
    shown("observe", observer.message().await.map(|it| it?.take_kv()));
    let mut other = client.clone();
    let waits = tokio::spawn(async move { other.campaign("post", "two", 2).await });
    queue_of(client, "post", 2).await?;
    call!(client.leader("post"));
    call!(client.resign(Some(ResignOptions::new().with_leader(won.clone()))));
    shown("the campaign of the one that waited", waits.await.expect("it does not panic"));
    shown("observe", observer.message().await.map(|it| it?.take_kv()));
    call!(client.proclaim("too late", as_leader()));
    Ok(())
}

async fn users(client: &mut Client, address: &str) -> Result<(), Error> {
    for name in ["root", "ann"] {
        call!(client.user_add(name, "secret", None));
        call!(client.role_add(name));
        call!(client.user_grant_role(name, name));
    }
    call!(client.role_grant_permission("ann", Permission::read_write("own/").with_prefix()));
    call!(client.role_get("ann"));
    call!(client.auth_enable());
    call!(client.put("own/1", "x", None));
    let connect = |name, password| {
        Client::connect([address], Some(ConnectOptions::new().with_user(name, password)))
    };
    shown("connect with a wrong password", connect("ann", "wrong").await.map(drop));
    let (mut ann, mut root) = (connect("ann", "secret").await?, connect("root", "secret").await?);
    call!(ann.put("own/1", "x", None));
    call!(ann.get("a", None));
    call!(ann.user_list());
    call!(root.user_list());
    call!(root.user_delete("ann"));
    call!(root.auth_disable());
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let address = std::env::args().nth(1).expect("the server's HOST:PORT");
    let client = &mut Client::connect([&address], None).await?;
    let session = async {
        keys(client).await;
        watches(client).await?;
        leases(client).await?;
        locks(client).await?;
        elections(client).await?;
        users(client, &address).await
    };
    timeout(Duration::from_secs(60), session).await.expect("an answer to every call")
}
