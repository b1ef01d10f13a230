//! Shares the time of a thread that serves clients among their *senders*: users, or addresses where no user is known.
//!
//! tokio runs tasks in the order in which they are woken, so a request would wait behind all of a flood. Here a sender
//! that uses little time still runs at once. The tasks of a *heavy* one are parked, and released for short turns when the
//! thread has nothing else to do, in a round of all heavy senders. This is the idea of FQ-CoDel's sparse flows (RFC 8290).
//!
//! A thread with one sender measures nothing and parks nothing, unless it falls behind.
//!
//! - `rounds`: who is heavy, and whose turn it is. Pure.
//! - `client`: a thread's scheduler, and a connection's place in it;
//! - `task`: the wrapper around a connection's tasks, and the calls that they make;
//! - `yielder`: shares a busy thread's core with other threads.

mod client;
mod rounds;
mod task;
#[cfg(test)]
mod tests;
mod yielder;

pub use client::{Client, Handoff, Scheduler};
pub use rounds::{Lane, Sender};
pub use task::{
    blocking_permit, hand_off, has_turns, identified, inherit, is_overloaded, poll_read_limit,
    poll_turn, prioritize,
};
pub use yielder::Yielder;
