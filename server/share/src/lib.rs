//! Fair sharing of bounded resources among a cluster's users and namespaces. Pure.
//!
//! A *holder* is a user, or a namespace where no user is known. The holder that has most of a full pool bears the cost:
//!
//! | what the pool holds | when it is full | rule |
//! |---|---|---|
//! | what only its holder may remove, such as leases | a request is rejected | [`Usage::admits`] |
//! | history, such as audit records | an old item goes | [`displaced`] |
//! | a rate, such as the eviction budget | some must wait | [`divide`] |

mod holder;
mod rules;
mod tally;

pub use holder::{Holder, Requester};
pub use rules::{Usage, ceiling, displaced, divide};
pub use tally::Tally;
