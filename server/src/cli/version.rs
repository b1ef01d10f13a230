//! `quorate version`: the version of this binary, and what it is compatible with.

use std::env::consts::{ARCH, OS};

use clap::Args;
use quorate_server_base::failure::Failure;
use quorate_server_base::version::{ETCD_VERSION, SUPPORTED};
use quorate_server_cli::output::{Format, Output, Printer};
use serde_json::json;

#[derive(Args, Debug)]
pub(super) struct VersionArguments {
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(arguments: &VersionArguments) -> Result<(), Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let commit = quorate_server_base::commit::get();
    let printer = Printer::new(arguments.output);
    match printer.format() {
        // The first line is that of `quorate --version`.
        Format::Table => printer.raw(
            format!(
                "quorate {version}\netcd API: {ETCD_VERSION}\nmax cluster version: {SUPPORTED}\nplatform: {OS}/{ARCH}\ncommit: {}",
                commit.unwrap_or("unknown")
            )
            .as_bytes(),
        ),
        Format::Json => printer.json(&json!({
            "version": version,
            "commit": commit,
            "etcd_api_version": ETCD_VERSION,
            "max_cluster_version": SUPPORTED,
            "os": OS,
            "arch": ARCH,
        })),
    }
}
