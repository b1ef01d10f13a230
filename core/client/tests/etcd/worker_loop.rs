//! The loop of `Election::run`.

use std::time::Duration;

use quorate::election::Leadership;
use quorate::lock::HoldLimits;
use quorate::{Error, ErrorCode};
use tokio::sync::Barrier;

use crate::locks::until_in_line;
use crate::server::{Etcd, soon};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_leader_runs_again_after_a_loss_and_ends_with_its_result() {
    let etcd = Etcd::start().await;
    let client = etcd.client();
    let election = client.election("run");
    // Spawned, so that the future must be `Send`.
    let leading = tokio::spawn(async move {
        let mut turns = 0;
        let work = async move |leadership: &Leadership| {
            turns += 1;
            if turns == 1 {
                client.delete(leadership.key()).await?;
                leadership.lost().await;
            }
            Ok::<_, Error>(turns)
        };
        election.run("me", work).await
    });
    assert_eq!(soon(leading).await.unwrap(), Ok(2));

    let election = etcd.client().election("run");
    assert_eq!(election.leader().await, Ok(None));
    let error = Error::new(ErrorCode::Unavailable, "of the function, without an outage");
    let failed = election.run("me", async |_| Err::<(), _>(error.clone()));
    assert_eq!(soon(failed).await, Err(error));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_cancel_or_a_close_beside_the_work_releases_only_after_it() {
    let etcd = Etcd::start().await;
    let (observer, limits) = (etcd.client(), HoldLimits::new());
    for code in [ErrorCode::Cancelled, ErrorCode::Closed] {
        let client = etcd.client();
        let election = client.election("stop").limits(limits.clone());
        let (leads, stopped) = (Barrier::new(2), Barrier::new(2));
        let work = async |leadership: &Leadership| {
            leads.wait().await;
            stopped.wait().await;
            leadership.lost().await;
            assert!(observer.get(leadership.key()).await?.is_some());
            Ok::<_, Error>(())
        };
        let stop = async {
            leads.wait().await;
            match code {
                ErrorCode::Closed => client.close().await,
                _ => election.cancel(),
            }
            stopped.wait().await;
        };
        let (result, ()) = soon(async { tokio::join!(election.run("", work), stop) }).await;
        assert_eq!(result.unwrap_err().code(), code);
        until_in_line(&observer, "stop", 0).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn the_loss_of_an_inner_lease_in_an_outage_ends_only_the_turn() {
    let mut etcd = Etcd::start().await;
    let client = etcd.client();
    let election = client.election("inner").ttl(Duration::from_secs(120));
    let mut turns = 0;
    let work = async |_: &Leadership| {
        turns += 1;
        if turns == 1 {
            let lease = client.lease(Duration::from_secs(2)).await?;
            etcd.kill().await;
            lease.lost().await;
            etcd.run().await;
            lease.revoke().await?;
        }
        Ok::<_, Error>(turns)
    };
    assert_eq!(soon(election.run("", work)).await, Ok(2));
}
