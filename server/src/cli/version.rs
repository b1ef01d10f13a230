//! `quorate version`: the version of this binary, and what it is compatible with.

use std::env::consts::{ARCH, OS};

use clap::Args;
use serde_json::json;

use super::client::output::{Format, Output, Printer};
use crate::failure::Failure;
use crate::member::ETCD_VERSION;
use crate::version::SUPPORTED;

#[derive(Args, Debug)]
pub(super) struct VersionArguments {
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(arguments: &VersionArguments) -> Result<(), Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let printer = Printer::new(arguments.output);
    match printer.format() {
        // The first line is that of `quorate --version`.
        Format::Table => printer.raw(
            format!(
                "quorate {version}\netcd API: {ETCD_VERSION}\nmax cluster version: {SUPPORTED}\nplatform: {OS}/{ARCH}"
            )
            .as_bytes(),
        ),
        Format::Json => printer.json(&json!({
            "version": version,
            "etcd_api_version": ETCD_VERSION,
            "max_cluster_version": SUPPORTED,
            "os": OS,
            "arch": ARCH,
        })),
    }
}
