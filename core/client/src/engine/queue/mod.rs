//! Work queues: their keys, the transactions that move an item, and a consumer's state machine.
//!
//! ```text
//!  put            claim              ack
//! ────► new ────────────► claimed ─────────► deleted
//!                          ▲   │ release, or the owner's lease ends
//!                    claim │   ├──────────┐ after the last delivery
//!                          │   ▼          ▼
//!                        returned ◄──── dead
//!                                 requeue
//! ```
//! An item is in exactly one key at every revision, and each arrow is one transaction.
//!
//! A *delayed* item is a claimed one whose owner is a timer: a lease that nobody renews. So the server's clock measures
//! the delay, and any consumer delivers the item afterwards.

pub(crate) mod consumer;
pub(crate) mod item;
pub(crate) mod keys;
pub(crate) mod marker;
pub(crate) mod orphans;
pub(crate) mod pace;
pub(crate) mod settings;
mod snapshot;

pub(crate) use snapshot::Counts;

#[cfg(test)]
mod tests;
