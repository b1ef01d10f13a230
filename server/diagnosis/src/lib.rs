//! The state of a cluster, and what is wrong with it. Pure: the command line and the server each collect the reports.
//!
//! - `view`: merges the members' reports; `checks`, `backups`, `documents`, `issuers`, `links`, `outlook`, `secrets`, `security`,
//!   `services`, `warm_up`: the findings of `quorate doctor`;
//! - `notes`: what it mentions without failing;
//! - `report`, `slots`, `edges`: the documents of `GET /v1/cluster` and the routes below it.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod backups;
mod checks;
mod documents;
mod edges;
mod issuers;
mod links;
mod notes;
mod outlook;
mod report;
mod secrets;
mod security;
mod services;
mod slots;
#[cfg(test)]
mod tests;
mod view;
mod warm_up;

pub use self::checks::{Finding, Severity, diagnose};
pub use self::documents::{check_documents, note_outdated_grays};
pub use self::edges::ListedEdgeNode;
pub use self::notes::Note;
pub use self::outlook::check_own_certificate;
pub use self::report::ClusterReport;
pub use self::services::{check_services, problems_of};
pub use self::slots::{SlotNode, SlotReport};
pub use self::view::{ClusterView, MemberView, Observation, Probe, authority};
