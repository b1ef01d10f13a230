//! Runs a sidecar's Envoy as a job, so that it ends even if this process is killed, and outlives Ctrl-C to drain.

use std::fs::{DirBuilder, remove_dir_all};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_server_base::authority::{hex, random};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_cli::job::{Job, Order, Report};
use quorate_server_cli::{failed, failure};
use quorate_types::input;
use serde_json::Value;

#[derive(Args, Debug)]
pub(super) struct ProcessArguments {
    /// The Envoy binary
    #[arg(long, value_name = "PATH", default_value = "envoy")]
    envoy: String,
    /// Number of Envoy's worker threads
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = input::count::<u16>)]
    envoy_threads: u16,
    /// Level of Envoy's log, which goes to stderr
    #[arg(long, value_name = "LEVEL", default_value = "warning",
          value_parser = ["trace", "debug", "info", "warning", "error", "critical", "off"])]
    envoy_log_level: String,
}

/// A private, temporary directory for the files that Envoy reads at its start. It is removed when this is dropped.
pub(super) struct Directory(PathBuf);

impl Directory {
    pub(super) fn create() -> Result<Self, Failure> {
        let suffix = hex(&random::<8>().map_err(|error| failure(&error))?);
        let path = std::env::temp_dir().join(format!("quorate-sidecar-{suffix}"));
        DirBuilder::new()
            .mode(0o700)
            .create(&path)
            .map_err(|error| {
                let message = format!(
                    "cannot create {}: {error}; set TMPDIR to a writable directory",
                    path.display()
                );
                failed(message)
            })?;
        Ok(Self(path))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        drop(remove_dir_all(&self.0));
    }
}

pub(super) struct Envoy {
    job: Job,
    program: String,
}

impl Envoy {
    pub(super) async fn start(
        arguments: &ProcessArguments,
        bootstrap: &Value,
    ) -> Result<Self, Failure> {
        let line = [
            arguments.envoy.as_str(),
            "--config-path",
            // The bootstrap may hold a password, so it is in no file and in no argument.
            "/dev/fd/0",
            "--concurrency",
            &arguments.envoy_threads.to_string(),
            "--log-level",
            &arguments.envoy_log_level,
            // Several Envoys on one machine would otherwise compete for one shared memory region.
            "--disable-hot-restart",
        ]
        .map(str::to_owned);
        let mut job = Job::prepare_in_background(&line, &[], bootstrap.to_string().into())
            .await
            .map_err(|error| {
                let message = format!("cannot start Envoy's supervisor: {error}");
                Failure::new(Exit::CannotRun, message)
            })?;
        job.send(Order::Start).await;
        let program = arguments.envoy.clone();
        Ok(Self { job, program })
    }

    /// Waits until Envoy is gone. It ends without a failure only on a signal of its own. Cancel-safe.
    pub(super) async fn ended(&mut self) -> Result<(), Failure> {
        let (exit, message) = loop {
            match self.job.next().await {
                Some(Report::Exited(0)) => return Ok(()),
                Some(Report::Exited(code)) => {
                    break (
                        Exit::Failed,
                        format!("Envoy exited with code {code}; see its log above"),
                    );
                }
                Some(Report::CannotRun(why)) => {
                    let program = &self.program;
                    let advice = "install Envoy, or give its path with --envoy";
                    break (
                        Exit::CannotRun,
                        format!("cannot run {program:?}: {why}; {advice}"),
                    );
                }
                Some(Report::Signal(_) | Report::Expired) => {}
                None => break (Exit::Failed, "Envoy's supervisor process died".to_owned()),
            }
        };
        Err(Failure::new(exit, message))
    }

    pub(super) async fn stop(mut self) {
        self.job.send(Order::Stop).await;
        while self.job.next().await.is_some() {}
        self.job.finish().await;
    }
}
