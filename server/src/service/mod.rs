//! Operations that the APIs share.

pub(crate) mod key_events;
pub(crate) mod maintenance;
pub(crate) mod wait_queue;
