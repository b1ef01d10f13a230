//! What a leader does by itself: ends a change of voters that its predecessor left half done, and gives a vote to who
//! is to have one, as soon as that can use it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::{Changer, MemberChange, Roll};
use crate::routing::{Route, Routing};

/// How often a member is looked at that is to get a vote.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// Serves until consensus stops; `promotes_all`: also those who would wait for a promotion.
pub(crate) async fn serve(
    changer: Changer,
    mut rolls: watch::Receiver<Arc<Roll>>,
    mut routing: Routing,
    promotes_all: bool,
) {
    loop {
        let leads = matches!(*routing.borrow_and_update(), Route::Here(_));
        let is_joint = rolls.borrow_and_update().is_joint();
        let mut candidates = Vec::new();
        if leads {
            if is_joint && let Err(error) = changer.finish().await {
                tracing::debug!(%error, "the previous membership change is still in progress");
            }
            candidates = changer.candidates(promotes_all);
            for (id, _) in candidates.iter().filter(|(_, can_vote)| *can_vote) {
                promote(&changer, *id).await;
            }
        }
        let has_work = leads && (is_joint || !candidates.is_empty());
        let changed = async {
            tokio::select! {
                changed = rolls.changed() => changed,
                changed = routing.changed() => changed,
            }
        };
        let changed = if has_work {
            tokio::time::timeout(LOOK_AGAIN, changed).await
        } else {
            Ok(changed.await)
        };
        if let Ok(Err(_)) = changed {
            return;
        }
    }
}

async fn promote(changer: &Changer, id: u64) {
    match changer.make(MemberChange::Promote { id }, true).await {
        Ok(_) => tracing::info!(
            member = format_args!("{id:x}"),
            "learner caught up; promoted to voter"
        ),
        Err(error) => {
            tracing::debug!(member = format_args!("{id:x}"), %error, "learner not promoted yet")
        }
    }
}
