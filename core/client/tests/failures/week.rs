//! A lock, a lease and a watch on tokio's paused clock, so that every timer of coordination runs for days.
//!
//! `QUIET_HOURS` sets the length of the run; `make simulation` sets a week.

use std::collections::HashMap;
use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt;
use quorate::watch::WatchOptions;
use quorate_proto::etcdserverpb::LeaseKeepAliveResponse;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use tokio::time::{Instant, sleep};

use crate::places::{Store, enter, scripts};
use crate::streams::{created, events};
use crate::stub::{Reply, Scripts, Stub, builder, soon};

const TTL: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Server {
    store: Store,
    is_silent: AtomicBool,
    /// Each lease's latest renewal.
    renewals: Mutex<HashMap<i64, Instant>>,
    /// The revision of a change to the key `k`, until it is sent.
    change: Mutex<Option<i64>>,
}

async fn serve(server: &Arc<Server>) -> Stub {
    let (store, renewing, watching) = (server.store.clone(), server.clone(), server.clone());
    Stub::start(Scripts {
        txn: Some(Box::new(move |_, txn| Reply::Answer(enter(&store, &txn)))),
        keep_alive: Some(Box::new(move |_, requests| {
            let server = renewing.clone();
            let renew = move |id| {
                (!server.is_silent.load(Relaxed)).then(|| {
                    server.renewals.lock().unwrap().insert(id, Instant::now());
                    let ttl = TTL.as_secs() as i64;
                    Ok(LeaseKeepAliveResponse {
                        id,
                        ttl,
                        header: None,
                    })
                })
            };
            requests
                .filter_map(move |request| {
                    ready(request.ok().and_then(|request| renew(request.id)))
                })
                .boxed()
        })),
        watch: Some(Box::new(move |_, requests| {
            let (server, mut watch_id) = (watching.clone(), None);
            let mut respond = move |request| match request {
                _ if server.is_silent.load(Relaxed) => None,
                RequestUnion::CreateRequest(create) => {
                    if create.key == b"k" {
                        watch_id = Some(create.watch_id);
                    }
                    Some(Ok(created(create.watch_id, 42)))
                }
                _ => Some(Ok(events(
                    watch_id?,
                    &[server.change.lock().unwrap().take()?],
                ))),
            };
            requests
                .filter_map(move |request| {
                    ready(
                        request
                            .ok()
                            .and_then(|request| respond(request.request_union?)),
                    )
                })
                .boxed()
        })),
        ..scripts(&server.store)
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn guards_last_through_idle_times_and_can_be_taken_again_after_outages() {
    let hours: u64 = std::env::var("QUIET_HOURS").map_or(1, |text| text.parse().unwrap());
    // While a packet is on its way, tokio skips to the next timer. This one is thus the network's delay.
    tokio::spawn(async {
        loop {
            sleep(Duration::from_millis(200)).await;
        }
    });
    let server = Arc::<Server>::default();
    let stub = serve(&server).await;
    let client = builder(&[stub.address])
        .request_timeout(TTL)
        .build()
        .unwrap();
    let mut watch = client.start_watch("k", WatchOptions::new()).unwrap();
    let end = Instant::now() + Duration::from_secs(hours * 3600);
    let mut idle = Duration::from_secs(1200);
    while Instant::now() < end {
        let guard = soon(client.lock("l").ttl(TTL).acquire()).await.unwrap();
        let lease = soon(client.lease(TTL)).await.unwrap();
        let leases = [
            lease.id(),
            server.store.lock().unwrap().as_ref().unwrap().lease,
        ];
        for _ in 0..idle.as_secs() / TTL.as_secs() {
            sleep(TTL).await;
            let renewals = server.renewals.lock().unwrap();
            assert!(leases.iter().all(|id| renewals[id].elapsed() < TTL / 2));
            assert!(!guard.is_lost() && !lease.is_lost(), "within {idle:?}");
        }

        server.is_silent.store(true, Relaxed);
        sleep(TTL).await;
        assert!(guard.is_lost() && lease.is_lost());
        drop((guard, lease, server.store.lock().unwrap().take()));
        sleep(idle).await;
        server.is_silent.store(false, Relaxed);

        let revision = idle.as_secs() as i64;
        *server.change.lock().unwrap() = Some(revision);
        let batch = soon(watch.next()).await.unwrap().unwrap();
        assert_eq!(batch.revision, revision);
        idle *= 2;
    }
}
