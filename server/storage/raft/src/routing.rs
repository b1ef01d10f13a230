//! Where proposals go: here, to the leader, or nowhere yet.

use openraft::ServerState;
use openraft::metrics::RaftServerMetrics;
use tokio::sync::watch;

use crate::types::{TypeConfig, Vote};

/// Where proposals go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Route {
    /// No leader is known.
    #[default]
    Nowhere,
    /// This member leads, in this term.
    Here(u64),
    /// Another member leads.
    To(Leader),
}

/// Another member that leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) id: u64,
    /// The term it leads.
    pub(crate) term: u64,
}

impl Leader {
    pub(crate) fn vote(self) -> Vote {
        Vote::new_committed(self.term, self.id)
    }
}

impl Route {
    /// What openraft knows.
    pub(crate) fn of(metrics: &RaftServerMetrics<TypeConfig>) -> Self {
        let term = metrics.vote.leader_id.term;
        if metrics.state == ServerState::Leader && metrics.vote.committed {
            return Self::Here(term);
        }
        let Some(id) = metrics.current_leader.filter(|id| *id != metrics.id) else {
            return Self::Nowhere;
        };
        // Who is new hears the leader before it knows where that is reached.
        let is_known = metrics.membership_config.membership().get_node(&id);
        is_known.map_or(Self::Nowhere, |_| Self::To(Leader { id, term }))
    }
}

/// The newest route; to be asked, and to be waited on.
pub(crate) type Routing = watch::Receiver<Route>;
