//! `quorate config watch`: a listener for a program that reads a file.

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use clap::Args;
use quorate::ErrorCode;
use quorate_documents::selection;
use quorate_proto::v1::{
    ConfigEvent, ConfigListener, ConfigReport, ConfigUpdate, ReadConfigRequest,
};
use quorate_server_base::failure::{Exit, Failure, warn};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::{Name, files};
use crate::admin::answer;
use crate::reach::first;
use crate::{Context, Ending, seconds};

/// Short enough to leave a silent server soon.
const POLL_WAIT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
pub(crate) struct Watch {
    #[command(flatten)]
    name: Name,
    /// Gets the document with its inherited values and its secrets. It is replaced in one step
    file: PathBuf,
    /// Exit after the first version, as in an init container
    #[arg(long)]
    once: bool,
    /// The name by which the status lists this host, and a release chooses it [default: the host's name]
    #[arg(long, value_name = "NAME")]
    listener: Option<String>,
    /// This host's zone, for releases
    #[arg(long, env = "QUORATE_ZONE")]
    zone: Option<String>,
    /// A label of this host, for releases
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Kill the command after this long
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    command_timeout: Duration,
    /// Runs at the start, and after each change. If it fails, the file gets its former content back, and the version counts as rejected
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) async fn watch(context: &Context, given: Watch) -> Ending {
    let failed = |error| Failure::new(Exit::Failed, format!("cannot handle signals: {error}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let host = || {
        rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned()
    };
    let host = given.listener.clone().unwrap_or_else(host);
    let listener = ConfigListener {
        // Hosts may share a name. One that the user has given is unique, so a restart replaces its entry.
        id: match &given.listener {
            Some(name) => format!("{name} {}", given.file.display()),
            None => format!("{:032x}", fastrand::u128(..)),
        },
        host,
        zone: given.zone.clone().unwrap_or_default(),
        labels: selection::labels(&given.label.join(","))
            .map_err(|why| Failure::new(Exit::Usage, why))?,
        ..ConfigListener::default()
    };
    let mut request = ReadConfigRequest {
        document: Some(given.name.key(context)?),
        // A reader that leaves at once would look like a listener that never confirms.
        listener: Some(listener).filter(|_| !given.once),
        ..ReadConfigRequest::default()
    };
    let (mut catalog, mut outage) = ((0, 0), None);
    // Whether the command has passed the file's content. An earlier process may have died before it did.
    let mut has_passed = false;
    loop {
        let polled = tokio::select! {
            polled = poll(context, &request) => polled,
            _ = terminate.recv() => return Ok(0.into()),
            _ = interrupt.recv() => return Ok(0.into()),
        };
        let event = match polled {
            Ok(event) => event,
            // A mistake in the command line shows at the first request.
            Err(failure)
                if request.report.is_none()
                    && (given.once || failure.exit() != Exit::Unavailable) =>
            {
                return Err(failure);
            }
            Err(failure) => {
                if outage.replace(failure.exit()) != Some(failure.exit()) {
                    warn(format!(
                        "{failure}; the file stays as it is, and this command keeps trying"
                    ));
                }
                sleep(RETRY_INTERVAL).await;
                continue;
            }
        };
        outage = None;
        let seen = (
            event.header.map_or(0, |header| header.cluster_id),
            event.catalog_version,
        );
        if event.is_stale && seen.0 == catalog.0 && seen.1 < catalog.1 {
            sleep(RETRY_INTERVAL).await;
            continue;
        }
        let Some(update) = event.update else {
            continue;
        };
        let rejection = apply(&given, &update, has_passed).await?.err();
        has_passed |= rejection.is_none();
        let (version, state) = (
            update.version,
            if rejection.is_some() {
                "rejected"
            } else {
                "in_force"
            },
        );
        let text = rejection
            .as_ref()
            .map_or(format!("version {version} is in force"), |why| {
                format!("version {version} is rejected: {why}")
            });
        context.printer.step(
            &[&text],
            &json!({"version": version, "state": state, "rejection": rejection}),
        )?;
        if given.once {
            return rejection.map_or(Ok(0.into()), |why| Err(Failure::new(Exit::Failed, why)));
        }
        (catalog, request.wait_ms) = (seen, POLL_WAIT.as_millis() as u32);
        request.report = Some(ConfigReport {
            index: update.index,
            rejection,
        });
    }
}

/// Prefers a server that has a leader.
async fn poll(context: &Context, request: &ReadConfigRequest) -> Result<ConfigEvent, Failure> {
    let at_once = ReadConfigRequest {
        wait_ms: 0,
        ..request.clone()
    };
    let reach = |wants_leader: bool| {
        let at_once = &at_once;
        first(
            &context.connection,
            context.timeout,
            move |server: quorate_server_admin::Admin| async move {
                match server.read_config(at_once.clone()).await {
                    Ok(event) if wants_leader && event.is_stale => {
                        Err(quorate_server_base::service_error::no_leader())
                    }
                    Err(error) if error.code() == ErrorCode::Unavailable => Err(error),
                    result => Ok((server, result)),
                }
            },
        )
    };
    let (server, event) = match reach(true).await {
        Ok(reached) => reached,
        Err(_) => reach(false).await?,
    };
    let event = answer(event)?;
    if event.update.is_some() {
        return Ok(event);
    }
    let silent = |_| Failure::new(Exit::Unavailable, "the server does not respond");
    answer(
        timeout(
            POLL_WAIT + context.timeout,
            server.read_config(request.clone()),
        )
        .await
        .map_err(silent)?,
    )
}

/// The inner error is why the command has rejected the version.
async fn apply(
    given: &Watch,
    update: &ConfigUpdate,
    has_passed: bool,
) -> Result<Result<(), String>, Failure> {
    let (file, former) = (&given.file, std::fs::read(&given.file).ok());
    if former.as_deref() == Some(&update.data) {
        return if has_passed {
            Ok(Ok(()))
        } else {
            reload(given).await
        };
    }
    files::replace(file, &update.data, update.has_secrets)?;
    if update.has_secrets
        && file
            .metadata()
            .is_ok_and(|file| file.permissions().mode() & 0o004 != 0)
    {
        warn(format!(
            "{} has secrets, and every user can read it; restrict it with chmod",
            file.display()
        ));
    }
    let verdict = reload(given).await;
    if !matches!(verdict, Ok(Ok(()))) {
        match former {
            Some(former) => files::replace(file, &former, true)?,
            None => drop(std::fs::remove_file(file)),
        }
    }
    verdict
}

async fn reload(given: &Watch) -> Result<Result<(), String>, Failure> {
    let Some((program, arguments)) = given.command.split_first() else {
        return Ok(Ok(()));
    };
    let mut command = tokio::process::Command::new(program);
    let running = command
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(std::io::stderr())
        .kill_on_drop(true)
        .status();
    match timeout(given.command_timeout, running).await {
        Ok(Ok(status)) if status.success() => Ok(Ok(())),
        Ok(Ok(status)) => Ok(Err(format!("the command has failed with {status}"))),
        Ok(Err(error)) => Err(Failure::new(
            Exit::CannotRun,
            format!("cannot run {}: {error}", program.display()),
        )),
        Err(_) => Ok(Err(format!(
            "the command has not ended within {:?}",
            given.command_timeout
        ))),
    }
}
