//! The registry as an operator sees it. Nothing here waits for a quorum.
//!
//! - `health`: what counts as healthy; `services`: all services; `instances`: one service's instances and events.

mod health;
mod instances;
mod services;

pub(crate) use self::health::{ServiceCounts, ServiceHealth, ServiceTotals};
pub(crate) use self::instances::InstanceListing;
pub(crate) use self::services::{ListedService, ServiceFilter};
