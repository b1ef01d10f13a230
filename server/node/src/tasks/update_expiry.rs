//! The leader of a slot removes each of Nacos's updates whose instances have been gone for a minute, as Nacos does.

use std::collections::HashMap;
use std::time::Duration;

use quorate_server_catalog::catalog::{self, updates};
use tokio::time::{Instant, sleep};

use super::leading;
use crate::member::Member;

const RETENTION: Duration = Duration::from_secs(60);
const INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of removals in one catalog update.
const MAX_REMOVALS: usize = 1_000;

pub(super) async fn run(member: Member) {
    let mut unused_since = HashMap::new();
    loop {
        sleep(INTERVAL).await;
        let before = std::mem::take(&mut unused_since);
        // The instances may be on the other side of a partition, or at the standby's source.
        if !member.has_leader() || member.catalog().is_standby() {
            continue;
        }
        let mut expired = Vec::new();
        for one in member.registry().unused_updates() {
            let version = (
                updates::name(&one),
                one.signature.as_ref().map(|signature| signature.at_ms),
            );
            let since: Instant = before.get(&version).copied().unwrap_or_else(Instant::now);
            unused_since.insert(version, since);
            if since.elapsed() >= RETENTION && expired.len() < MAX_REMOVALS {
                expired.push(one);
            }
        }
        if expired.is_empty() {
            continue;
        }
        let removed = leading::amend(&member, |catalog| {
            let mut amendment = catalog::unchanged(catalog);
            for one in &expired {
                if updates::get(catalog, one).as_ref() == Some(one) {
                    amendment.delete.push(updates::name(one));
                }
            }
            Ok((!amendment.delete.is_empty()).then_some(amendment))
        });
        if let Err(error) = removed.await {
            tracing::debug!(%error, "cannot remove the updates of departed instances");
        }
    }
}
