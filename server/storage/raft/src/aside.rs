//! Takes a member whose disk hangs out of consensus, as long as the others can continue without it.
//!
//! openraft's core waits for the disk to save a vote, so it cannot learn of a new leader then, and whatever is sent to it
//! piles up. So the server says who leads, and this member rejects what needs its log or its state. Safety does not rest
//! on any of this: to the others it is message loss, and a route only says whom to ask.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

use crate::routing::Route;

#[derive(Debug, Default)]
pub(crate) struct Aside {
    /// Replaces the route that openraft reports.
    route: watch::Sender<Option<Route>>,
    /// Whether `route` is set; cheap enough to check on every request.
    is_on: AtomicBool,
}

impl Aside {
    pub(crate) fn set(&self, route: Option<Route>) {
        self.is_on.store(route.is_some(), Ordering::Relaxed);
        self.route
            .send_if_modified(|known| std::mem::replace(known, route) != route);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    pub(crate) fn route(&self) -> watch::Receiver<Option<Route>> {
        self.route.subscribe()
    }
}
