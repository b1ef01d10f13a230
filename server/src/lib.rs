//! The `quorate` binary: the server and the command line.
//!
//! A request passes four layers, and each depends only on those after it:
//!
//! ```text
//! listener/  ->  api/  ->  service/  ->  member/
//! sockets        decode,   checks and    Raft node, store,
//!                encode    operations    leases, catalog
//! ```
//!
//! Beside them:
//! - `serve`: startup and shutdown; `tasks`: background loops; `monitoring`: metrics and health;
//! - `auth`: passwords, tokens, and the checks that `service` makes with them;
//! - `request_metrics`: the durations of requests, which `listener` and `api` record and `monitoring` exports;
//! - `peers`: member-to-member traffic; `dial`: outgoing connections; `probe`: health checks of persistent instances;
//! - `consul_record`: what an instance's metadata keeps of a Consul registration;
//! - `receivers`: the webhooks and Alertmanagers that alerts go to; `http_client`: outgoing HTTP requests;
//! - `tls`: certificates, handshakes and revocation, for `listener` and `dial`;
//! - `cli`, `config`: the command line, and the server's settings (flag over environment over file over default);
//! - `job`: runs a command for `quorate lock`, `elect` and `register`, and ends all its processes;
//! - `bootstrap`, `voters`: creating or joining a cluster; `data_dir`: the data directory's identity and lock;
//! - `authority`: the certificate authority of `--secure`;
//! - `diagnosis`: the state of a cluster and the checks of `quorate doctor`, for `cli` and `service`;
//! - `group`: numbered groups of members, which `quorate resize` shrinks;
//! - `version`: the cluster version, which gates new commands and formats;
//! - `executor`: proposes requests that arrive together as one batch;
//! - `status`, `failure`, `logging`: gRPC errors, exit codes and logs; `printable`: escapes the text in them;
//! - `readable`: times, durations and sizes as people read them;
//! - `address`: recognizes addresses that other machines cannot reach.

mod address;
mod api;
mod auth;
mod authority;
mod bootstrap;
mod bytes_json;
mod cli;
mod config;
mod consul_record;
mod data_dir;
mod diagnosis;
mod dial;
mod executor;
mod failure;
mod group;
mod http_client;
mod instance_event;
mod job;
mod listener;
mod log_output;
mod logging;
mod member;
mod monitoring;
mod peers;
mod policy_json;
mod printable;
mod probe;
mod readable;
mod receivers;
mod request_metrics;
mod role_json;
mod serve;
mod service;
#[doc(hidden)]
pub mod settings_check;
mod status;
mod tasks;
mod tls;
mod version;
mod voters;

use std::process::ExitCode;

/// Runs the command the process was started with, to its end.
///
/// Exit codes are listed in `quorate help`; every failure is one line on stderr.
#[must_use]
pub fn run() -> ExitCode {
    let line: Vec<_> = std::env::args_os().collect();
    match &line[..] {
        [_, flag, rest @ ..] if flag == job::supervisor::FLAG => job::supervisor::run(rest),
        _ => cli::run(line),
    }
}
