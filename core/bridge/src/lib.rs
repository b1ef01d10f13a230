//! What every language binding shares, without any FFI type.
//!
//! What is hard about living inside somebody else's process is here, once for all bindings:
//! - [`fork`]: noticing that this process is a forked child, and keeping it off what it inherited;
//! - [`runtime`]: the threads the client works on, made at first use, stopped within a bound;
//! - [`lease`]: stopping those threads when nothing uses them;
//! - [`signals`]: keeping the program's signals off those threads;
//! - [`exit`]: closing the open clients when the process or one of its environments ends;
//! - [`wait`]: blocking on a future with a deadline, while the host can still be interrupted;
//! - [`polling`]: polling for a thread that has a small stack, or is exiting;
//! - [`optional`]: optional arguments for the core's builders;
//! - [`holding`]: what is held until it is given up, once;
//! - [`guard`]: the guard of any recipe, and the completion of its job;
//! - [`registration`]: the calls on a held registration;
//! - [`serving`]: a web server's registration and drain;
//! - [`views`]: the host's objects for each service's latest view;
//! - [`stream`]: items read one by one, none lost with a cancelled reader;
//! - [`tickets`]: picks as numbers, for hosts in which an object per pick costs too much;
//! - [`events`]: handing events to a foreign event loop, bounded, one wake-up per batch;
//! - [`wakeup`]: a descriptor that wakes that loop;
//! - [`logs`]: handing log records to the host's own logging, in batches;
//! - [`failure`]: panics as errors.

pub mod events;
pub mod exit;
pub mod failure;
pub mod fork;
pub mod guard;
pub mod holding;
pub mod lease;
pub mod logs;
pub mod optional;
pub mod polling;
pub mod registration;
pub mod runtime;
pub mod serving;
mod signal_pipe;
pub mod signals;
pub mod stream;
pub mod tickets;
pub mod views;
pub mod wait;
pub mod wakeup;

pub use events::EventQueue;
pub use exit::ClientId;
pub use failure::{defect, ending};
pub use fork::Inherited;
pub use guard::{Granted, Guard};
pub use holding::Holding;
pub use logs::{LogDrain, LogLevel, LogRecord};
pub use optional::Optional;
pub use runtime::Runtimes;
pub use stream::{Delivery, Stream};
pub use tickets::{Choices, Tickets};
pub use wait::wait;
