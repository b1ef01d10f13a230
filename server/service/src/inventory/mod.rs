//! The registry as an operator sees it. Nothing here waits for a quorum.
//!
//! - `health`: what counts as healthy; `services`: all services; `instances`: one service's instances and events;
//! - `remote`: the calls to other regions; `documents`: the changes of the documents that a service reads.

mod documents;
mod health;
mod instances;
mod remote;
mod services;

use std::time::Duration;

pub use self::documents::DocumentEvent;
pub use self::health::{ServiceCounts, ServiceHealth, ServiceTotals, ServiceVerdict};
pub use self::instances::InstanceListing;
pub(super) use self::services::Census;
pub use self::services::{ListedService, ServiceFilter};

/// A page is returned without the traffic that has not arrived by then.
const TRAFFIC_TIMEOUT: Duration = Duration::from_secs(1);
const TRAFFIC_QUERIES_IN_FLIGHT: usize = 8;
