//! `quorate etcd`, and this program under the name `etcd`.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;

use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::version::ETCD_VERSION;
use quorate_server_config::{EtcdRequest, etcd_help};

/// The flags in `-h`.
const USUAL_FLAGS: &str = "name data-dir listen-client-urls advertise-client-urls listen-peer-urls \
    initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token quota-backend-bytes \
    auto-compaction-mode auto-compaction-retention cert-file key-file trusted-ca-file client-cert-auth peer-cert-file \
    peer-key-file peer-trusted-ca-file peer-client-cert-auth log-level";

/// Whether this is what the program must be called to be etcd.
pub(super) fn is_name(program: &OsStr) -> bool {
    Path::new(program).file_name() == Some(OsStr::new("etcd"))
}

/// Runs a command line of etcd's, without the program's name.
pub(super) fn run(line: impl IntoIterator<Item = OsString>) -> ExitCode {
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let environment = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    let line = Vec::from_iter(line);
    let is_short = super::help::is_short(&line);
    match EtcdRequest::read(line.into_iter().map(text), environment) {
        Ok(EtcdRequest::Serve(settings)) => super::run_server(
            settings.arguments,
            settings.warnings,
            quorate_server_serve::run,
        ),
        Ok(EtcdRequest::Version) => say(&version()),
        Ok(EtcdRequest::Help) if is_short => say(&short_help()),
        Ok(EtcdRequest::Help) => say(&etcd_help()),
        Err(error) => Failure::new(Exit::Usage, error).report(),
    }
}

/// The introduction of `--help`, and its lines for the usual flags.
fn short_help() -> String {
    let all = etcd_help();
    let (introduction, flags) = all.split_at(all.find("\n  --").unwrap_or_default());
    let usual = flags.lines().filter(|line| {
        let flag = line.strip_prefix("  --").unwrap_or_default();
        let mut names = USUAL_FLAGS.split(' ');
        names.any(|name| flag.split(' ').next() == Some(name))
    });
    let usual = Vec::from_iter(usual).join("\n");
    format!("{introduction}\n{usual}\n\n--help shows all flags, and those that have no effect.\n")
}

/// In etcd's shape: programs read the number behind the first colon.
fn version() -> String {
    let own = env!("CARGO_PKG_VERSION");
    let system = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!(
        "etcd Version: {ETCD_VERSION}\nGit SHA: quorate-{own}\nGo Version: none\nGo OS/Arch: {}/{system}\n",
        std::env::consts::OS
    )
}

fn say(text: &str) -> ExitCode {
    // A closed stdout is no failure.
    drop(std::io::Write::write_all(
        &mut std::io::stdout(),
        text.as_bytes(),
    ));
    ExitCode::SUCCESS
}
