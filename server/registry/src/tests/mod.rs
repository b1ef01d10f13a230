//! Tests of the registry as a whole, on a clock they hold.

mod capacity;
mod chaos;
mod clients;
mod cluster;
mod cold_start;
mod concurrency;
mod divided;
mod edges;
mod expiry;
mod explain;
mod limits;
mod listing;
mod merging;
mod metrics;
mod minority;
mod model;
mod ownership;
mod policies;
mod preservation;
mod protocol;
mod push;
mod referrals;
mod regions;
mod replicas;
mod resume;
mod scale;
mod screening;
mod selecting;
mod sharing;
mod simulation_of_edges;
mod stopping;
mod unary;
mod views;
mod warm_up;
mod workers;

pub(crate) use clients::{FakeClock, World, instance, key, register, request, subscribe};

thread_local! {
    /// How many filtered views this thread has computed.
    pub(crate) static CUTS_MADE: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}
