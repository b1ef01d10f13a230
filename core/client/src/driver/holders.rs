//! Announces this process as the holder of its locks, permits and leaderships, for `quorate locks` and the console.
//!
//! No lock waits for an announcement or fails with it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_proto::calls::MAX_ANNOUNCED_HOLDERS;
use quorate_proto::v1::holders_client::HoldersClient;
use quorate_proto::v1::{AnnounceHoldersRequest, LockHolder};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::{Code, Status};

use super::leases::boot_time;
use super::sites::Sites;
use crate::engine::leases::BootTime;
use crate::fence::Fence;
use crate::holding::Hold;
use crate::identity::host_name;

/// The pause after a round, so that many short holds cause few requests.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// The time between announcements of all holds, which a new leader needs. Also a round's timeout.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The pause if the server is etcd, which Quorate may replace at the same address.
const UNSUPPORTED_PAUSE: Duration = Duration::from_secs(60);

/// The handle of the announcing task. Its queue has at most the grants of one round and its pause.
#[derive(Debug)]
pub(crate) struct Announcer(mpsc::UnboundedSender<Grant>);

struct Grant {
    hold: Weak<Hold>,
    at: BootTime,
}

impl Grant {
    fn held(&self) -> Option<Arc<Hold>> {
        self.hold.upgrade().filter(|hold| !hold.has_ended())
    }
}

impl Announcer {
    /// The handle, and the task to spawn.
    pub(crate) fn new(sites: Sites) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (sender, queue) = mpsc::unbounded_channel();
        (Self(sender), run(sites, queue))
    }

    /// Announces a hold that has just been granted, until it ends.
    pub(crate) fn granted(&self, fence: &Fence) {
        let (hold, at) = (Arc::downgrade(&fence.hold), boot_time());
        // Fails only if the client is closed.
        let _ = self.0.send(Grant { hold, at });
    }
}

async fn run(sites: Sites, mut queue: mpsc::UnboundedReceiver<Grant>) {
    let mut grants: Vec<Grant> = Vec::new();
    let (mut refresh_at, mut paused_until) = (Instant::now(), Instant::now());
    loop {
        let mut announced = grants.len();
        tokio::select! {
            added = queue.recv_many(&mut grants, usize::MAX) => if added == 0 {
                return;
            },
            () = sleep_until(refresh_at), if announced > 0 => {}
        }
        let now = Instant::now();
        if refresh_at <= now {
            grants.retain(|grant| grant.held().is_some());
            (announced, refresh_at) = (0, now + REFRESH_INTERVAL);
        }
        if paused_until <= now
            && let Ok(Err(status)) =
                timeout(REFRESH_INTERVAL, announce(&sites, &grants[announced..])).await
        {
            tracing::debug!(%status, "cannot announce this process as a holder");
            if status.code() == Code::Unimplemented {
                paused_until = now + UNSUPPORTED_PAUSE;
            }
        }
        sleep(MIN_INTERVAL).await;
    }
}

async fn announce(sites: &Sites, grants: &[Grant]) -> Result<(), Status> {
    let (host, program) = (host_name(), program_name().unwrap_or_default());
    let held = grants.iter().filter_map(|one| Some((one.held()?, one.at)));
    let held = Vec::from_iter(held);
    for batch in held.chunks(MAX_ANNOUNCED_HOLDERS) {
        let holders = Vec::from_iter(batch.iter().map(|(hold, at)| LockHolder {
            lease: hold.lease_id,
            token: hold.token,
            host: host.clone(),
            pid: std::process::id(),
            program: program.clone(),
            held_ms: u64::try_from(boot_time().saturating_sub(*at).as_millis()).unwrap_or(u64::MAX),
        }));
        // Not through `Calls`: a failure here must not move the client to another server.
        let (_, connection) = sites.active().connection_now();
        HoldersClient::new(connection.channel())
            .announce_holders(AnnounceHoldersRequest { holders })
            .await?;
    }
    Ok(())
}

/// The name comes from the executable, because a process title in `argv[0]` can contain arguments and their secrets.
fn program_name() -> Option<String> {
    let path = std::env::current_exe().ok()?;
    Some(path.file_name()?.to_string_lossy().into_owned())
}
