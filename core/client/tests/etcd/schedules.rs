//! `Schedule::run` on a real server.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::{Duration, SystemTime};

use quorate::schedule::ScheduledRun;

use crate::server::{Etcd, soon};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn replicas_run_each_time_once_and_record_a_failure() {
    let etcd = Etcd::start().await;
    let replicas = [(); 3].map(|()| etcd.client().schedule("app/tick", "200ms"));
    let times = Mutex::new(Vec::new());
    let job = async |run: &ScheduledRun| {
        assert!(run.scheduled() <= SystemTime::now());
        let mut times = times.lock().unwrap();
        times.push(run.scheduled());
        if times.len() == 6 {
            replicas.iter().for_each(quorate::schedule::Schedule::stop);
            return Err("the sixth fails");
        }
        Ok(())
    };
    let all = replicas.iter().map(|replica| replica.run(&job));
    soon(futures::future::try_join_all(all)).await.unwrap();
    let times = times.into_inner().unwrap();
    assert!(times.is_sorted_by(|a, b| a < b), "{times:?}");
    let runs = etcd.client().job_status("app/tick", 9).await.unwrap().runs;
    let time = quorate_timetable::millis(times[5]);
    let sixth = runs.iter().find(|run| run.scheduled_ms == time).unwrap();
    assert_eq!(sixth.record.error.as_deref(), Some("the sixth fails"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: make test-foreign"]
async fn a_lost_run_starts_again_and_a_new_schedule_waits_for_the_old_replica() {
    let etcd = Etcd::start().await;
    let (client, starts) = (etcd.client(), AtomicU32::new(0));
    let old = client.schedule("report", "0 0 1 1 *").grace(Duration::ZERO);
    let new = client.schedule("report", "0 0 2 1 *");
    let loses_once = async |run: &ScheduledRun| {
        if starts.fetch_add(1, SeqCst) == 0 {
            client.delete(run.key()).await?;
        }
        run.put("report", "old").await.map(drop)
    };
    let fired = async || {
        let run = client.fire_schedule("report", None, None).await.unwrap();
        assert_eq!(run.record.error, None);
        client.get("report").await.unwrap().unwrap().value
    };
    let deploy = async {
        assert_eq!(fired().await, "old");
        assert_eq!(starts.load(SeqCst), 2);
        let switch = async {
            while client.job_status("report", 1).await.unwrap().replicas < 2 {}
            assert_eq!(fired().await, "old");
            old.stop();
            assert_eq!(fired().await, "new");
            new.stop();
        };
        let job = async |run: &ScheduledRun| run.put("report", "new").await.map(drop);
        tokio::join!(new.run(job), switch).0
    };
    let both = Box::pin(async { tokio::join!(old.run(loses_once), deploy) });
    assert_eq!(soon(both).await, (Ok(()), Ok(())));
}
