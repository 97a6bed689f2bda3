//! The executor that the event loop runs on.

use roadstead_env::rt::{spawn_local, worker::Executor};
use std::{cell::Cell, rc::Rc, sync::mpsc, time::Duration};
use tokio::sync::{Notify, oneshot};

fn run<F: Future<Output: Send> + 'static>(main: fn() -> F) -> F::Output {
    let (done, output) = mpsc::channel();
    Executor::new("test").spawn(move || async move { drop(done.send(main().await)) }).unwrap();
    output.recv_timeout(Duration::from_secs(60)).expect("a wake-up was lost")
}

#[test]
fn tasks_and_threads_wake_the_main_future() {
    run(|| async {
        let (requests, received) = mpsc::channel::<oneshot::Sender<()>>();
        std::thread::spawn(move || received.iter().try_for_each(|it| it.send(())));
        for _ in 0..500 {
            spawn_local(async {}).await.unwrap();
            let (reply, replied) = oneshot::channel();
            requests.send(reply).unwrap();
            replied.await.unwrap();
        }
    });
}

#[test]
fn the_main_future_does_not_queue_behind_ready_tasks() {
    let ran_first = run(|| async {
        let shared = Rc::new((Notify::new(), Cell::new(0)));
        for shared in std::iter::repeat_n(Rc::clone(&shared), 5_000) {
            spawn_local(async move {
                shared.0.notify_one();
                shared.1.update(|it| it + 1);
            });
        }
        shared.0.notified().await;
        shared.1.get()
    });
    assert!(ran_first < 200, "{ran_first}");
}
