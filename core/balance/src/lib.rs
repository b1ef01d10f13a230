//! Picking an endpoint: algorithms, ejection, slow start.
//!
//! A [`Balancer`] serves one service. It is pure: no thread, no socket, no clock and no source of chance of its own.
//! The caller passes the time as a [`Moment`] and the chance as a [`fastrand::Rng`], so a test can hold both.
//!
//! ```
//! use quorate_balance::{Balancer, BalancerConfig, EndpointSpec, Moment, Outcome, PickContext};
//! use std::time::Duration;
//!
//! let balancer = Balancer::new(BalancerConfig::default());
//! let mut rng = fastrand::Rng::with_seed(7);
//! balancer.update(vec![EndpointSpec::new("a", "10.0.0.1:80", 100, ())], Moment::from_millis(0));
//!
//! let picked = balancer.pick(&PickContext::at(Moment::from_millis(5)), &mut rng)?;
//! assert_eq!(&*picked.endpoint.address, "10.0.0.1:80");
//! // ... make the call, then say how it went ...
//! balancer.report(picked.handle, Outcome::Ok, Duration::from_millis(3), Moment::from_millis(8));
//! # Ok::<(), quorate_balance::PickError>(())
//! ```
//!
//! # How a pick works
//! 1. Load the snapshot: the endpoints and the algorithm's table, immutable, behind one `ArcSwap`.
//! 2. Draw from the table ([`Algorithm`]).
//! 3. Look at the drawn endpoint's gate, one atomic: shut, it draws again, a few times, then looks at all of them.
//! 4. Note the pick in a ticket, so that its report counts exactly once.
//!
//! No lock, no allocation, under 100 ns with 1,000 endpoints (`cargo bench -p quorate-balance`).
//!
//! # An endpoint's states
//! ```text
//!             slow, silent or failing beside others (p2c only)
//!  Serving ───────────────────────────────────────────────▶ Avoided ──┐ its schedule is due
//!   │ │ ▲                                                             ▼
//!   │ │ └──────────────────── a quick success ────────────────── one probe ── otherwise: back, and a longer wait
//!   │ └─ failures in a row, or a rate of them ─▶ Tripped ─────────────▲ its backoff has ended
//!   └─ an outlier, here or in the fleet ─▶ Ejected ─▶ Serving, when the ejection ends
//! ```
//! `gate` stores Tripped and Ejected, which hold for every pick. Avoided is relative, so `avoidance` derives it at each
//! pick: it also ends when the others become as slow.
//!
//! # The parts
//! | module | its job |
//! |---|---|
//! | `balancer` | the public face: update, pick, report, tick |
//! | `roster` | the writer's side: which endpoint has which statistics, across updates |
//! | `snapshot`, `pool` | what a pick reads: all endpoints, and the groups of a router |
//! | `chooser` | the pick from one pool |
//! | `alias`, `stride`, `maglev`, `p2c` | the algorithms |
//! | `avoidance`, `probes` | how `p2c` passes over a slow or failing endpoint; when it tests that again |
//! | `slow_start` | the weight of an endpoint that warms up |
//! | `gate`, `breaker`, `outlier` | who is let through; when one endpoint trips; who stands out from the others |
//! | `fleet` | ejections that the servers decided |
//! | `latency` | the limits beyond which a call is slow or overdue |
//! | `stats`, `history`, `slow_row`, `waiting`, `window` | what is known about one endpoint: atomics only |
//! | `ticket` | which picks are under way |
//! | `config`, `setting` | what it can be told, by field and by name |
//! | `retry_budget` | how many retries the service can afford |
//! | `hedges` | when a late call gets a copy, and how many copies the service can afford |

mod alias;
mod answer;
mod avoidance;
mod balancer;
mod breaker;
mod call;
mod chooser;
mod config;
mod endpoint;
mod fleet;
mod gate;
mod hedges;
mod history;
mod latency;
mod maglev;
mod moment;
mod outlier;
mod p2c;
mod pool;
mod probes;
mod retry_budget;
mod roster;
mod setting;
mod slow_row;
mod slow_start;
mod snapshot;
mod stats;
mod stride;
mod ticket;
mod waiting;
mod window;

pub use balancer::{Balancer, Routed};
pub use call::{MAX_REPICKS, Outcome, PickContext, PickError, Picked, Why};
pub use chooser::PanicRule;
pub use config::{
    Algorithm, BalancerConfig, BreakerConfig, OutlierConfig, RetryBudgetConfig, SlowStartConfig,
    UnknownAlgorithm,
};
pub use endpoint::{CallCounts, Endpoint, EndpointSpec, EndpointState, EndpointView};
pub use hedges::{CallKind, Hedges};
pub use moment::Moment;
pub use pool::Pool;
pub use setting::{Setting, SettingError};
pub use snapshot::Group;
pub use ticket::PickHandle;
