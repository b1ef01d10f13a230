//! How a member makes itself known: its name, and where clients reach it, written into the membership by the leader.
//! And how it learns that it is a member no longer: nobody sends the log to it then, so it asks when it has heard
//! nothing for a while.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_proto::v1::{AnnounceRequest, RefusalReason};
use tokio::sync::watch;

use super::Changer;
use crate::peers::{PeerAnswer, PeerError, PeerRequest, Peers};
use crate::routing::{Route, Routing};
use crate::types::{Member, Raft};
use crate::vigil::Contact;

/// Pause before the next attempt: another change of the membership may be under way.
const TRY_AGAIN: Duration = Duration::from_millis(200);
/// How long one attempt may take.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Whether this member was removed from its cluster. Once it was, it is so for good. A cheap handle.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removal {
    removed: watch::Sender<bool>,
}

impl Removal {
    /// Notes it if that is what an answer says.
    pub(crate) fn note(&self, answer: &Result<PeerAnswer, PeerError>) {
        if let Ok(PeerAnswer::Refused(refused)) = answer
            && refused.reason() == RefusalReason::Removed
        {
            self.removed
                .send_if_modified(|removed| !std::mem::replace(removed, true));
        }
    }

    /// Waits for it.
    pub(crate) async fn wait(&self) {
        let mut removed = self.removed.subscribe();
        // The sender lives as long as self.
        let _ = removed.wait_for(|removed| *removed).await;
    }
}

/// A member among the others.
pub(crate) struct Presence {
    pub(crate) raft: Raft,
    pub(crate) member_id: u64,
    /// What it says of itself.
    pub(crate) member: Member,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) changer: Changer,
    pub(crate) routing: Routing,
    pub(crate) contact: Contact,
    /// How long a leader may be silent before the others are asked about it.
    pub(crate) patience: Duration,
}

impl Presence {
    /// Sees to it that the membership says of this member what it says of itself, until consensus stops.
    pub(crate) async fn keep(mut self) {
        let mut metrics = self.raft.server_metrics();
        loop {
            let (own, others) = {
                let metrics = metrics.borrow_and_update();
                let members = metrics.membership_config.membership().nodes();
                let (own, others): (Vec<_>, Vec<_>) =
                    members.partition(|(id, _)| **id == self.member_id);
                let own = own.first().map(|(_, member)| (*member).clone());
                (own, others.iter().map(|(id, _)| **id).collect::<Vec<u64>>())
            };
            let is_known = own.is_some_and(|known| {
                known.name == self.member.name && known.client_urls == self.member.client_urls
            });
            let route = *self.routing.borrow_and_update();
            match route {
                Route::Here(_) if !is_known => {
                    let described = self.changer.describe(self.member_id, self.announcement());
                    if let Err(error) = described.await {
                        tracing::debug!(%error, "member attributes not published yet");
                    }
                }
                Route::To(leader) if !is_known => self.ask(leader.id).await,
                _ => {
                    let leads = matches!(route, Route::Here(_));
                    let goes_on = tokio::select! {
                        changed = metrics.changed() => changed.is_ok(),
                        changed = self.routing.changed() => changed.is_ok(),
                        () = self.contact.lost(self.patience), if !leads => {
                            join_all(others.iter().map(|id| self.ask(*id))).await;
                            let pause = tokio::time::timeout(self.patience, metrics.changed());
                            !matches!(pause.await, Ok(Err(_)))
                        }
                    };
                    if goes_on {
                        continue;
                    }
                    return;
                }
            }
            // Until the change shows, or it is time for another attempt.
            if let Ok(Err(_)) = tokio::time::timeout(TRY_AGAIN, metrics.changed()).await {
                return;
            }
        }
    }

    fn announcement(&self) -> AnnounceRequest {
        AnnounceRequest {
            name: self.member.name.clone(),
            client_urls: self.member.client_urls.clone(),
        }
    }

    /// Announces this member to another. Only the leader writes it down, but any may know that it was removed.
    async fn ask(&self, id: u64) {
        let request = PeerRequest::Announce(self.announcement());
        let call = self.peers.call(id, request);
        match tokio::time::timeout(ANSWER_WITHIN, call).await {
            Ok(Ok(PeerAnswer::Refused(refused))) => {
                tracing::debug!(why = refused.message, "member attributes not published yet");
            }
            Ok(Err(error)) => tracing::debug!(%error, "member attributes not published yet"),
            Ok(Ok(_)) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::RefusalReason;

    use super::*;
    use crate::messages::refusal;

    #[tokio::test]
    async fn only_one_refusal_means_removal() {
        let removal = Removal::default();
        let refused = |reason| Ok(PeerAnswer::Refused(refusal(reason, "no")));
        removal.note(&refused(RefusalReason::Stranger));
        removal.note(&Err(PeerError::not_sent("away")));
        assert!(!*removal.removed.borrow());
        removal.note(&refused(RefusalReason::Removed));
        removal.wait().await;
    }
}
