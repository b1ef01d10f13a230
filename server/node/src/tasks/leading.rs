//! Helpers for the rollout and alert loops, which act only on the leader of a primary, and only through the catalog.

use std::collections::HashMap;
use std::future::ready;
use std::hash::Hash;

use futures::{FutureExt as _, StreamExt as _, stream};
use quorate_auth::Actor;
use quorate_proto::log::Amendment;
use quorate_server_base::clock::steady_ms;
use quorate_server_base::service_error::to_error;
use quorate_store::Catalog;
use quorate_types::Error;

use crate::member::Member;

/// Number of evaluations that run concurrently, so that an unreachable replica does not delay the others.
const CONCURRENCY: usize = 32;

/// The term in which this member is in charge of rollouts and alerts, if it is.
pub(super) fn term(member: &Member) -> Option<u64> {
    let is_in_charge =
        member.node().is_leader() && member.has_leader() && !member.catalog().is_standby();
    is_in_charge.then(|| member.node().status().term)
}

/// Commits a change of the newest catalog. `change` returns `None`, and this `false`, if nothing is left to change.
pub(super) async fn amend(
    member: &Member,
    mut change: impl FnMut(&Catalog) -> Result<Option<Amendment>, Error>,
) -> Result<bool, Error> {
    let mut turn = member.catalog_turn(None).await;
    loop {
        let catalog = member.catalog();
        let Some(amendment) = change(&catalog)?.filter(|_| !catalog.is_standby()) else {
            return Ok(false);
        };
        let amended = turn.amend(Actor::Server, Vec::new(), amendment).await;
        if amended.map_err(|status| to_error(&status))? {
            return Ok(true);
        }
    }
}

/// Judges rollouts or releases once per report interval, while this member is in charge.
///
/// `all` lists them. `look` gets one, the note that its previous look in this term has returned, and the time at which
/// the term's looks began, on the steady clock. Runs until this future is dropped.
pub(super) async fn judge_each<K: Eq + Hash + Clone, T, N, F: Future<Output = Option<N>>>(
    member: &Member,
    all: impl Fn() -> Vec<(K, T)>,
    look: impl Fn(K, T, Option<N>, u64) -> F,
) {
    let (mut last_term, mut since_ms, mut notes) = (None, 0, HashMap::new());
    loop {
        tokio::time::sleep(member.traffic().interval()).await;
        let term = term(member);
        if std::mem::replace(&mut last_term, term) != term {
            since_ms = steady_ms();
            notes.clear();
        }
        if term.is_none() {
            continue;
        }
        let looks = all().into_iter().map(|(key, subject)| {
            let looked = look(key.clone(), subject, notes.remove(&key), since_ms);
            looked.map(|note| Some((key, note?)))
        });
        let looks = stream::iter(Vec::from_iter(looks)).buffer_unordered(CONCURRENCY);
        notes = looks.filter_map(ready).collect().await;
    }
}
