//! State machines: they take events and the time, and answer with commands. No I/O, no clock, no
//! async; randomness is handed in.

pub(crate) mod barrier;
pub(crate) mod cluster;
pub(crate) mod config;
pub(crate) mod denied_lease;
pub(crate) mod double_barrier;
pub(crate) mod hold;
pub(crate) mod installation;
pub(crate) mod job;
pub(crate) mod leaders;
pub(crate) mod leases;
#[cfg(test)]
pub(crate) mod model_store;
pub(crate) mod once;
pub(crate) mod pace;
pub(crate) mod policies;
pub(crate) mod promotion;
pub(crate) mod protocol;
pub(crate) mod schedule;
pub(crate) mod servers;
pub(crate) mod session;
pub(crate) mod shared_ticket;
pub(crate) mod ticket;
pub(crate) mod view;
pub(crate) mod watches;
