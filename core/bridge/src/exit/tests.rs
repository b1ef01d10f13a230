//! Closing at exit, with real clients of a server that accepts connections and never responds.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use quorate::{Client, ErrorCode};

use super::{CLOSE_TIMEOUT, Closing};
use crate::Runtimes;

/// Far above [`CLOSE_TIMEOUT`], so that only the bridge's own limit can end a wait early.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

struct Process {
    runtimes: Runtimes,
    server: TcpListener,
}

impl Process {
    fn new() -> Self {
        Self {
            runtimes: Runtimes::new(),
            server: TcpListener::bind("127.0.0.1:0").unwrap(),
        }
    }

    fn client(&self) -> Client {
        let _inside = self.runtimes.handle().unwrap().enter();
        Client::builder()
            .endpoints([self.server.local_addr().unwrap().to_string()])
            .request_timeout(REQUEST_TIMEOUT)
            .build()
            .unwrap()
    }

    fn tracked(&self) -> Arc<Client> {
        let client = Arc::new(self.client());
        self.runtimes.track(&client);
        client
    }

    fn is_closed(&self, client: &Client) -> bool {
        let _inside = self.runtimes.handle().unwrap().enter();
        let result = client.get("key").now_or_never();
        matches!(result, Some(Err(error)) if error.code() == ErrorCode::Closed)
    }

    /// Abandons a lease grant. The client then tries to revoke the lease, which cannot succeed.
    fn start_revocation(&self, client: &Client) {
        let _inside = self.runtimes.handle().unwrap().enter();
        assert!(client.lease(REQUEST_TIMEOUT).now_or_never().is_none());
    }

    fn ends(&self, ended: impl Future<Output = ()>) -> bool {
        let runtime = self.runtimes.handle().unwrap();
        runtime.block_on(async { tokio::time::timeout(REQUEST_TIMEOUT, ended).await.is_ok() })
    }
}

fn assert_takes_the_close_timeout(close: impl FnOnce()) {
    let start = Instant::now();
    close();
    let took = start.elapsed();
    assert!(
        took >= CLOSE_TIMEOUT && took < 10 * CLOSE_TIMEOUT,
        "{took:?}"
    );
}

#[test]
fn close_all_closes_tracked_and_kept_clients_and_works_again() {
    let process = Process::new();
    for environment in 0..2 {
        let (tracked, kept) = (process.tracked(), process.client());
        process.runtimes.keep(environment, kept.clone());
        assert!(!process.is_closed(&tracked) && !process.is_closed(&kept));
        process.runtimes.close_all(Closing::Ended);
        assert!(process.is_closed(&tracked) && process.is_closed(&kept));
    }
}

#[test]
fn a_tracked_client_ends_when_it_is_dropped_and_leaves_the_list() {
    let process = Process::new();
    let ended = process.tracked().ended();
    assert!(process.ends(ended));
    let _next = process.tracked();
    let listed = process.runtimes.if_running(|_, open| open.entries.len());
    assert_eq!(listed, Some(1));
}

#[test]
fn close_all_waits_for_a_dropped_client_until_the_timeout() {
    let process = Process::new();
    process.start_revocation(&process.tracked());
    assert_takes_the_close_timeout(|| _ = process.runtimes.close_all(Closing::Ended));
}

#[test]
fn the_timeout_covers_all_clients_together() {
    let process = Process::new();
    for _ in 0..20 {
        let client = process.client();
        process.start_revocation(&client);
        process.runtimes.keep(0, client);
    }
    assert_takes_the_close_timeout(|| process.runtimes.close_environment(0));
}

#[test]
fn an_environment_closes_only_its_own_clients() {
    let process = Process::new();
    let (own, other, tracked) = (process.client(), process.client(), process.tracked());
    process.runtimes.keep(1, own.clone());
    process.runtimes.keep(2, other.clone());
    process.runtimes.close_environment(1);
    assert!(process.is_closed(&own));
    assert!(!process.is_closed(&other) && !process.is_closed(&tracked));
    process.runtimes.close_all(Closing::Ended);
    assert!(process.is_closed(&other) && process.is_closed(&tracked));
}

#[test]
fn a_kept_client_lives_until_it_is_forgotten() {
    let process = Process::new();
    let client = process.client();
    let ended = client.ended().shared();
    let id = process.runtimes.keep(0, client);
    // Tracking prunes the list, which must not remove a kept client.
    let _tracked = process.tracked();
    let listed = process.runtimes.if_running(|_, open| open.entries.len());
    assert_eq!(listed, Some(2));
    assert!(ended.clone().now_or_never().is_none());
    process.runtimes.forget(id);
    assert!(process.ends(ended));
}

#[test]
fn closing_starts_no_runtime() {
    let runtimes = Runtimes::new();
    runtimes.close_all(Closing::Ended);
    runtimes.close_environment(0);
    assert!(runtimes.if_running(|_, _| ()).is_none());
}

/// The fork happens while the parent's lock is held, so a child that took that lock would hang,
/// until the alarm kills it.
#[test]
#[allow(unsafe_code)]
fn a_forked_child_touches_neither_the_parents_clients_nor_its_lock() {
    let process = Process::new();
    let _client = process.tracked();
    let child = process.runtimes.if_running(|_, open| {
        // SAFETY: the child takes only a lock that it creates itself, and leaves by `_exit`.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: `alarm` has no preconditions.
            unsafe { libc::alarm(60) };
            process.runtimes.close_all(Closing::Ended);
            process.runtimes.shut_down();
            let untouched = open.entries.len() == 1;
            // SAFETY: always sound; skips the test harness on purpose.
            unsafe { libc::_exit(i32::from(!untouched)) }
        }
        child
    });
    let child = child.unwrap();
    assert!(child > 0);
    let mut status = 0;
    // SAFETY: `status` is writable, and `child` is this test's to reap.
    assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
    assert!(libc::WIFEXITED(status), "the child was killed: {status}");
    assert_eq!(libc::WEXITSTATUS(status), 0);
}
