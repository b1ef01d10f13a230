//! Traffic policies: the document, routing, caller lists and limits.
//!
//! The crate is pure: it has no thread, socket or clock. The server and every SDK run the same code.
//!
//! ```text
//! YAML or JSON ── Document::validate ──> Document ─┐
//!                          namespace defaults ─────┴─ Effective::new ──> canonical JSON       (server)
//! canonical JSON ── Policy::from_json ──> Policy ──> router (caller), Admitter (provider)     (SDK)
//! ```
//!
//! | Module | Job |
//! |---|---|
//! | `document` | reading, validating and merging documents; the JSON Schema |
//! | `problem`, `diff` | validation errors; the differences between two documents |
//! | `model`, `overlay` | the typed policy; its balancer settings |
//! | `call`, `condition`, `name` | a call's attributes; matching them; service and caller names |
//! | `header` | the request headers that a policy reads and propagates |
//! | [`baggage`] | the lane in a W3C `baggage` header |
//! | [`router`] | the caller's side: route, lane, split and zone of a pick; timeouts and retries |
//! | `admission` | the provider's side: caller lists, concurrency and rate limits |

mod admission;
pub mod baggage;
mod call;
mod condition;
mod diff;
mod document;
mod header;
mod header_text;
mod model;
mod name;
pub mod orca;
mod overlay;
mod problem;
pub mod router;

pub use admission::{Admitter, Permit, Refusal, RefusalCount, RefusalReason};
pub use call::{Attribute, Call, Labels};
pub use condition::{CallerPattern, Condition, PathMatch};
pub use diff::{Change, diff};
#[cfg(feature = "yaml")]
pub use document::Text;
pub use document::{
    Document, Effective, MAX_DOCUMENT_BYTES, MAX_LIMITS, MAX_ROUTES, MAX_SUBSETS, MAX_TARGETS,
    SCHEMA,
};
pub use header::{HeaderNames, Headers};
pub use header_text::{header_text, latin1_header_text};
pub use model::{
    Alerts, CallSettings, Callers, Lanes, Limit, LimitKey, LimitKind, MissingLane, Policy, Regions,
    RetryOn, Rollout, Route, Subset, Target, Zones,
};
pub use name::{
    CALLER_HEADER, REFUSED_HEADER, Scope, caller_of_certificate, parse_service, qualified_name,
    spiffe_id, spiffe_segment,
};
pub use overlay::BalancerOverlay;
pub use problem::{Problem, Problems};

/// Property tests try the same cases on every run.
#[cfg(test)]
fn seeded() -> proptest::test_runner::Config {
    proptest::test_runner::Config {
        cases: 128,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..Default::default()
    }
}

/// The version of the policy language that this crate reads. An SDK declares it when it opens a session.
pub const LEVEL: u32 = 2;

/// The HTTP methods that change nothing (RFC 9110, 9.2.1).
pub const READ_METHODS: [&str; 4] = ["GET", "HEAD", "OPTIONS", "TRACE"];
