//! The state of a cluster, and what is wrong with it. Pure: the command line and the server each collect the reports.
//!
//! - `view`: merges the members' reports; `checks`, `backups`, `documents`, `issuers`, `links`, `outlook`, `secrets`, `security`,
//!   `warm_up`: the findings of `quorate doctor`;
//! - `calls`, `jobs`: the problems of services' calls and of jobs; `problems`: the list of those;
//! - `notes`: what it mentions without failing;
//! - `report`, `slots`, `edges`: the documents of `GET /v1/cluster` and the routes below it.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod backups;
mod calls;
mod checks;
mod documents;
mod edges;
mod issuers;
mod jobs;
mod links;
mod notes;
mod outlook;
mod problems;
mod report;
mod secrets;
mod security;
mod slots;
#[cfg(test)]
mod tests;
mod view;
mod warm_up;

pub use self::calls::call_problems;
pub use self::checks::{Finding, Severity, diagnose};
pub use self::documents::{check_documents, note_outdated_grays};
pub use self::edges::ListedEdgeNode;
pub use self::jobs::{USUAL_RUNS, partition_problems, queue_problems, schedule_problems};
pub use self::notes::Note;
pub use self::outlook::check_own_certificate;
pub use self::problems::{ListedProblem, ProblemKind, ProblemList};
pub use self::report::ClusterReport;
pub use self::slots::{SlotNode, SlotReport};
pub use self::view::{ClusterView, MemberView, Observation, Probe, authority};
