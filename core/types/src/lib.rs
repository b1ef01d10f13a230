//! The words Quorate's crates share: names, instances, slots, and errors with stable codes.
//!
//! No I/O, no async, no clock. Its parts:
//! - [`service`]: a service's validated name and the slot it hashes to;
//! - [`instance`]: what a service registers, its limits, and its content hash;
//! - [`changes`]: the difference between two lists of instances;
//! - [`worker`]: several processes behind one address;
//! - [`origin`]: the marks on instances from other regions and registries;
//! - [`selector`]: which instances of a service a consumer wants;
//! - [`input`]: the grammar of durations, sizes and other values that people type;
//! - [`printable`]: untrusted text for a terminal or a log;
//! - [`latency`]: the buckets of the latency histograms that clients report;
//! - [`backoff`]: the pauses between attempts;
//! - [`error`]: the one list of error codes, the same in every language.

pub mod backoff;
pub mod error;
pub mod input;
pub mod instance;
pub mod latency;
pub mod list;
pub mod origin;
pub mod printable;
pub mod recipe;
pub mod selector;
pub mod service;
pub mod status;
pub mod worker;

pub use backoff::Backoff;
pub use error::{Error, ErrorCode};
pub use instance::{ContentHash, Instance, InstanceStatus, RemovalReason, Ttl};
pub use list::InstanceList;
pub use selector::Selector;
pub use service::{DEFAULT_NAMESPACE, SLOTS, ServiceKey, Slot};
