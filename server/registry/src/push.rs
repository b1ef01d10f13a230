//! What subscribers are sent: made once, and encoded once, for all who stand at the same version.

use std::sync::{Arc, OnceLock};

use prost::Message;
use prost::bytes::Bytes;

use crate::metrics::Counters;
use crate::view::{Position, View};

/// Most that are kept of one service: for those who were told at different times, or select differently.
const MOST: usize = 16;

/// News of a service, for one or for thousands.
#[derive(Debug)]
pub(crate) struct Push {
    pub(crate) view: View,
    encoded: OnceLock<Bytes>,
}

/// What subscribers of one service were sent lately, for the others.
#[derive(Default)]
pub(crate) struct Pushes {
    /// All lead to the same version.
    latest: Vec<Arc<Push>>,
    /// Whether the sweeper will come to forget them.
    is_scheduled: bool,
}

// === impl Push ===

impl Push {
    pub(crate) fn new(view: View) -> Self {
        Self {
            view,
            encoded: OnceLock::new(),
        }
    }

    /// The event of a session, as it is on the wire.
    pub(crate) fn encoded(&self, counters: &Counters) -> Bytes {
        let encode = || {
            counters.views_encoded.add(1);
            self.view.to_session_event().encode_to_vec().into()
        };
        self.encoded.get_or_init(encode).clone()
    }
}

// === impl Pushes ===

impl Pushes {
    /// What leads from one version to another, `None` being nothing.
    pub(crate) fn find(&self, from: Option<u64>, to: Position) -> Option<&Arc<Push>> {
        let leads = |push: &&Arc<Push>| push.view.from == from && push.view.position == to;
        self.latest.iter().find(leads)
    }

    /// Keeps one for other subscribers; `true` if somebody has to [`forget`](Self::forget) it in a
    /// while, since it holds as much memory as the service.
    pub(crate) fn keep(&mut self, push: &Arc<Push>) -> bool {
        let to = push.view.position;
        self.latest
            .retain(|other| other.view.position.revision == to.revision);
        if self.latest.len() >= MOST {
            self.latest.remove(0);
        }
        self.latest.push(push.clone());
        !std::mem::replace(&mut self.is_scheduled, true)
    }

    pub(crate) fn forget(&mut self) {
        *self = Self::default();
    }
}
