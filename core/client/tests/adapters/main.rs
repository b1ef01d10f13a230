//! The adapters for tower, tonic and reqwest: a real registry, real servers that are called, and
//! some of them killed.

mod admit;
mod hedging;
mod policies;
mod provider;
mod reqwest;
mod reqwest_differential;
#[path = "../discovery/server.rs"]
#[allow(dead_code, reason = "the other tests break more of it")]
mod server;
mod spans;
mod tonic;
mod tower;
