//! Quorate for Python: the module `quorate._quorate`, on which the package `quorate` stands.
//!
//! Every operation of the client is here once; the package gives it a sync and an asyncio face.
//! - [`client`]: the operations;
//! - [`operation`], [`completions`], [`stream`]: how they are waited for, without the
//!   interpreter's lock ever being taken on one of the client's threads;
//! - [`locks`], [`registration`]: handles of what is held until given up;
//! - [`queue`], [`barrier`], [`once`], [`schedule`], [`partitions`], [`config`]: the recipes, whose loop is [`runner`];
//! - [`pick`], [`attempts`], [`admission`], on [`call`]: the hot paths of callers and providers;
//! - [`arguments`], [`txn`], [`values`], [`errors`]: translation in both directions;
//! - [`runtime`], [`logs`]: the client's threads and what they have to say.
//!
//! After a fork, a client opens again in the child ([`per_process`]). Whatever the parent holds raises
//! `ForkedClientError` there and is never dropped: see [`quorate_bridge::fork`].

use pyo3::prelude::*;

mod admission;
mod arguments;
mod attempts;
mod barrier;
mod call;
mod client;
mod completions;
mod config;
mod errors;

mod json_rpc;
mod limits;
mod locks;
mod logs;
mod once;
mod operation;
mod partitions;
mod per_process;
mod pick;
mod queue;
mod registration;
mod runner;
mod runtime;
mod schedule;
mod security;
mod serving;
mod signals;
mod stream;
mod txn;
mod values;

#[pymodule(gil_used = false)]
mod _quorate {
    #[pymodule_export]
    use crate::admission::{Admission, begin_serving, refusal_mark, rejection};
    #[pymodule_export]
    use crate::attempts::{Attempts, begin};
    #[pymodule_export]
    use crate::barrier::{Barrier, DoubleBarrier};
    #[pymodule_export]
    use crate::call::{lane_of, merge_baggage, with_lane};
    #[pymodule_export]
    use crate::client::Core;
    #[pymodule_export]
    use crate::completions::Completions;
    #[pymodule_export]
    use crate::config::{Candidate, Config};
    #[pymodule_export]
    use crate::errors::error_codes;
    #[pymodule_export]
    use crate::json_rpc::{json_rpc_failed, json_rpc_labels};
    #[pymodule_export]
    use crate::limits::Limits;
    #[pymodule_export]
    use crate::locks::{Guard, Lease};
    #[pymodule_export]
    use crate::logs::{log_fileno, next_logs, set_log_level};
    #[pymodule_export]
    use crate::once::Once;
    #[pymodule_export]
    use crate::operation::Operation;
    #[pymodule_export]
    use crate::partitions::{Partitions, Tenure, give_partition, take_partition};
    #[pymodule_export]
    use crate::pick::{Pick, Service, grpc_outcome, http_outcome};
    #[pymodule_export]
    use crate::queue::Queue;
    #[pymodule_export]
    use crate::registration::{Check, Registration, RegistrationRequest, bare_address};
    #[pymodule_export]
    use crate::runner::{PendingTurn, Runner};
    #[pymodule_export]
    use crate::runtime::{begin_exit, close_all, close_at_c_exit, end_with, note_exit_code};
    #[pymodule_export]
    use crate::schedule::{Schedule, fire_schedule};
    #[pymodule_export]
    use crate::serving::Serving;
    #[pymodule_export]
    use crate::signals::{intercept_signal, is_unhandled, restore_signal, take_signal};
    #[pymodule_export]
    use crate::stream::Stream;
    #[pymodule_export]
    use crate::txn::{Compare, Op};

    #[pymodule_export]
    const MAX_INSPECTED_BYTES: usize = quorate::exchange::json_rpc::MAX_RESPONSE_BYTES;
}
