//! The call graph and its history, fleet ejection and fleet limits. No I/O and no clock: the caller passes in the time, as
//! milliseconds on a clock that never steps. Each node has its own, so times are translated between nodes.
//!
//! ```text
//! SDK ──report, demand──► Collector ──batch, each tick──► Replica (every replica of the service's slot)
//!     ◄─ejections, share─ (session node) ◄──shares─────── (its primary)      ▲ queries, from any node
//! ```
//!
//! - `counts`: arithmetic on outcomes and histograms; `samples`: statuses and traces; `sums`: bounded tables of them;
//! - `name`, `timing`: names and periods; `pool`: how users and namespaces share the tables;
//! - `report`: checks what a client sends; `collector`: adds it up; `totals`: the counters for Prometheus;
//! - `demands`: the clients' demand for fleet limits; `link`: which batches are sent;
//! - `replica`: receives batches; `graph`: the services of its slots; `history`: one service's frames;
//! - `evidence`, `ejection`: who fails for many callers, and the list of ejected instances; `quota`: fleet limits;
//! - `query`: a query's rows; `gather`: one response from many replicas; [`view`], [`dot`]: JSON and Graphviz;
//! - `shares`: the callers' and the providers' counts of the same calls; [`success`]: the share of calls that succeed;
//! - `verdict`: which rows have a problem;
//! - `notable`: the failing and busiest edges of a large graph; `remote`: the calls to other regions.

mod collector;
mod counts;
mod demands;
pub mod dot;
mod ejection;
mod evidence;
mod gather;
mod graph;
mod history;
mod link;
mod name;
mod notable;
mod pool;
mod query;
mod quota;
mod remote;
mod replica;
mod report;
mod samples;
mod shares;
pub mod success;
mod sums;
#[cfg(test)]
mod tests;
mod timing;
mod totals;
mod verdict;
pub mod view;

pub use collector::{Collector, NodeState, Session, Source};
pub use counts::Counts;
pub use demands::Demand;
pub use gather::Gather;
pub use name::{name_matches, refused_caller, service_key, traffic_name};
pub use notable::{EdgeFilter, NotableEdges};
pub use query::{Period, Query, Selected, group_by, set_window};
pub use remote::RemoteCalls;
pub use replica::Replica;
pub use report::{Report, Role};
pub use timing::Timing;
pub use totals::{Refusals, SeriesTotal, Totals};
