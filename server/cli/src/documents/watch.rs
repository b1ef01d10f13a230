//! `quorate config watch`: a listener for a program that reads a file.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures::FutureExt as _;
use quorate::ErrorCode;
use quorate_documents::selection;
use quorate_proto::v1::{
    ConfigEvent, ConfigListener, ConfigReport, ConfigUpdate, ReadConfigRequest,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::reload::{FIRST_ATTEMPTS, Reloader, Verdict};
use super::{Name, Profiles};
use crate::admin::answer;
use crate::reach::first;
use crate::{Context, Ending, seconds, usage};

/// Short enough to leave a silent server soon.
const POLL_WAIT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// While the command runs, so that the servers do not take the listener for gone.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Pauses before the further attempts at a rejected version. The last one repeats while the service runs on no version.
const BACKOFF_SECONDS: [u64; 4] = [5, 15, 45, 60];

#[derive(Args, Debug)]
pub struct Watch {
    #[command(flatten)]
    name: Name,
    /// Gets the document with its inherited values and its secrets. It is replaced in one step, or in place if it is a mount
    file: PathBuf,
    #[command(flatten)]
    mode: crate::file_mode::FileMode,
    #[command(flatten)]
    profiles: Profiles,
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
    /// Runs at the start, and after each change. If it keeps failing, the version counts as rejected, and it runs on the former content again
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) async fn watch(context: &Context, given: Watch) -> Ending<()> {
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
        process: format!("{:032x}", fastrand::u128(..)),
        zone: given.zone.clone().unwrap_or_default(),
        labels: selection::labels(&given.label.join(",")).map_err(usage)?,
        ..ConfigListener::default()
    };
    let request = ReadConfigRequest {
        document: Some(given.name.key(context)?),
        profiles: given.profiles.profiles.clone(),
        // A reader that leaves at once would look like a listener that never confirms.
        listener: Some(listener).filter(|_| !given.once),
        ..ReadConfigRequest::default()
    };
    let mut watcher = Watcher {
        context,
        request,
        reloader: Reloader::new(
            &given.file,
            given.mode,
            &given.command,
            given.command_timeout,
        ),
        latest: None,
        retry: None,
        catalog: (0, 0),
        trouble: None,
        has_gone_back: false,
    };
    loop {
        let is_first = watcher.latest.is_none();
        let news = tokio::select! {
            news = watcher.next() => news,
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
        };
        match (watcher.handle(news).await, &watcher.request.report) {
            // A mistake in the command line shows at the first request.
            (Err(failure), _)
                if (is_first && (given.once || failure.exit() != Exit::Unavailable))
                    || failure.exit() == Exit::CannotRun =>
            {
                return Err(failure);
            }
            (Err(failure), _) => {
                if watcher.trouble.replace(failure.exit()) != Some(failure.exit()) {
                    warn(format!(
                        "{failure}; the file stays as it is, and this command keeps trying"
                    ));
                }
                sleep(RETRY_INTERVAL).await;
            }
            (Ok(()), Some(report)) if given.once => {
                let rejection = report.rejection.clone().filter(|_| !watcher.has_gone_back);
                return rejection.map_or(Ok(()), |why| Err(Failure::new(Exit::Failed, why)));
            }
            (Ok(()), _) => watcher.trouble = None,
        }
    }
    let leaving = ReadConfigRequest {
        is_leaving: true,
        wait_ms: 0,
        ..watcher.request
    };
    drop(timeout(RETRY_INTERVAL, poll(context, &leaving)).await);
    Ok(())
}

struct Watcher<'a> {
    context: &'a Context,
    /// With the verdict on `latest`.
    request: ReadConfigRequest,
    reloader: Reloader<'a>,
    latest: Option<ConfigUpdate>,
    /// When to try that again, and how often it has been.
    retry: Option<(Instant, usize)>,
    /// The cluster and the catalog's version that it is from.
    catalog: (u64, u64),
    /// The kind of failure in the last warning.
    trouble: Option<Exit>,
    /// Whether the service has started on an earlier version.
    has_gone_back: bool,
}

enum News {
    Polled(Box<Result<ConfigEvent, Failure>>),
    Deleted,
    RetryIsDue,
}

impl Watcher<'_> {
    async fn next(&self) -> News {
        let local = async {
            loop {
                if self.reloader.is_deleted() {
                    return News::Deleted;
                }
                if self.retry.is_some_and(|(at, _)| at <= Instant::now()) {
                    return News::RetryIsDue;
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        // After a failure here, the servers get their turn first.
        let local = async {
            sleep(if self.trouble == Some(Exit::Failed) {
                HEARTBEAT_INTERVAL
            } else {
                Duration::ZERO
            })
            .await;
            local.await
        };
        tokio::select! {
            polled = poll(self.context, &self.request) => News::Polled(Box::new(polled)),
            news = local => news,
        }
    }

    async fn handle(&mut self, news: News) -> Result<(), Failure> {
        let (context, request) = (self.context, self.request.clone());
        let (update, retries) = match news {
            News::Deleted => {
                staying(context, &request, self.reloader.restore()).await?;
                self.retry = self
                    .retry
                    .or((!self.reloader.is_running).then(|| (Instant::now(), 0)));
                return Ok(());
            }
            News::RetryIsDue => (self.latest.clone(), self.retry.map(|(_, count)| count + 1)),
            News::Polled(polled) => {
                let event = (*polled)?;
                let seen = (
                    event.header.map_or(0, |header| header.cluster_id),
                    event.catalog_version,
                );
                if event.is_stale && seen.0 == self.catalog.0 && seen.1 < self.catalog.1 {
                    sleep(RETRY_INTERVAL).await;
                    return Ok(());
                }
                self.catalog = if event.update.is_some() {
                    seen
                } else {
                    self.catalog
                };
                (event.update, None)
            }
        };
        let Some(update) = update else {
            return Ok(());
        };
        let attempts = if retries.is_some() { 1 } else { FIRST_ATTEMPTS };
        let verdict = staying(context, &request, self.reloader.apply(&update, attempts)).await?;
        if verdict.is_err() && self.latest.is_none() && !self.reloader.has_file() {
            self.has_gone_back = staying(context, &request, self.go_back(update.index)).await?;
        }
        let count = retries.unwrap_or(0);
        let pause = BACKOFF_SECONDS
            .get(count)
            .or(BACKOFF_SECONDS.last().filter(|_| !self.reloader.is_running));
        self.retry = pause
            .filter(|_| verdict.is_err())
            .map(|seconds| (Instant::now() + Duration::from_secs(*seconds), count));
        self.report(update, verdict)
    }

    /// Starts the service on the newest earlier version that its command accepts, and returns whether there is one.
    async fn go_back(&mut self, rejected: u64) -> Result<bool, Failure> {
        let (mut request, mut previous) = (self.request.clone(), None);
        request.listener = None;
        while let Ok(ConfigEvent { update: Some(update), .. }) = poll(self.context, &request).await
            // A server without a history repeats the current version.
            && previous.replace(update.index) != Some(update.index)
        {
            if update.index != rejected && self.reloader.apply(&update, 1).await?.is_ok() {
                warn(format!(
                    "starting with the earlier version {}",
                    update.version
                ));
                return Ok(true);
            }
            request.changes_back += 1;
        }
        Ok(false)
    }

    fn report(&mut self, update: ConfigUpdate, verdict: Verdict) -> Result<(), Failure> {
        let (version, rejection) = (update.version, verdict.err());
        let (state, text) = match &rejection {
            Some(why) => ("rejected", format!("version {version} is rejected: {why}")),
            None => ("in_force", format!("version {version} is in force")),
        };
        let json = json!({"version": version, "state": state, "rejection": rejection});
        let report = Some(ConfigReport {
            index: update.index,
            rejection,
            age_ms: 0,
        });
        (self.latest, self.request.wait_ms) = (Some(update), POLL_WAIT.as_millis() as u32);
        match std::mem::replace(&mut self.request.report, report) == self.request.report {
            true => Ok(()),
            false => self.context.printer.step(&[&text], &json),
        }
    }
}

/// Keeps the listener counted while it works.
async fn staying<T>(
    context: &Context,
    request: &ReadConfigRequest,
    work: impl Future<Output = T>,
) -> T {
    let request = ReadConfigRequest {
        wait_ms: 0,
        ..request.clone()
    };
    let done = CancellationToken::new();
    // A heartbeat is never broken off: it could arrive after the verdict, and undo it.
    let heartbeats = async {
        let mut pause = RETRY_INTERVAL;
        while request.listener.is_some() && done.run_until_cancelled(sleep(pause)).await.is_some() {
            drop(Box::pin(poll(context, &request)).await);
            pause = HEARTBEAT_INTERVAL;
        }
    };
    tokio::join!(Box::pin(work).inspect(|_| done.cancel()), heartbeats).0
}

/// Prefers a server that has a leader.
async fn poll(context: &Context, request: &ReadConfigRequest) -> Result<ConfigEvent, Failure> {
    let at_once = ReadConfigRequest {
        wait_ms: 0,
        ..request.clone()
    };
    let reach = |wants_leader: bool| {
        let at_once = &at_once;
        first(&context.connection, move |server: Admin| async move {
            match server.read_config(at_once.clone()).await {
                Ok(event) if wants_leader && event.is_stale => {
                    Err(quorate_server_base::service_error::no_leader())
                }
                Err(error) if error.code() == ErrorCode::Unavailable => Err(error),
                result => Ok((server, result)),
            }
        })
    };
    let (server, event) = match reach(true).await {
        Ok(reached) => reached,
        Err(_) => reach(false).await?,
    };
    let event = answer(event)?;
    if event.update.is_some() || request.wait_ms == 0 {
        return Ok(event);
    }
    let silent = |_| Failure::new(Exit::Unavailable, "the server does not respond");
    let reading = server.read_config(request.clone());
    let response = timeout(POLL_WAIT + context.timeout, reading).await;
    answer(response.map_err(silent)?)
}
