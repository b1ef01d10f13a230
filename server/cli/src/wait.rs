//! `quorate wait`: blocks until servers have caught up with their cluster.

use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quorate::raw::Dialer;
use quorate::{Error, ErrorCode};
use quorate_server_base::failure::{Exit, Failure};
use tokio::time::{sleep, timeout};

use super::{Connection, Ending, denial, failed, reach, seconds};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate wait --voter --endpoints 10.0.0.2:2379
      After restarting or adding a member, wait until it is safe to stop another one
  quorate wait --voter --once /run/quorate/caught-up --timeout 5s
      As a startup probe: require a quorum at the first start only

A server has caught up when it reaches a quorum and has applied every committed write. The command prints nothing, \
and exits with 8 at the timeout.";

/// Pause between two checks.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long to try, after the timeout, to connect and find out its cause.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
pub struct WaitArguments {
    /// Also wait until each server is a voter
    #[arg(long)]
    voter: bool,
    /// Create this file on success. If it exists, wait only until each server responds as a member, even without a
    /// quorum
    #[arg(long, value_name = "FILE")]
    once: Option<PathBuf>,
    /// How long to wait
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = seconds)]
    timeout: Duration,
    #[command(flatten)]
    connection: Connection,
}

pub(super) async fn run(arguments: WaitArguments) -> Ending<()> {
    let has_passed = arguments.once.as_ref().is_some_and(|file| file.exists());
    let dialer = arguments.connection.dialer()?;
    let mut why = String::new();
    let mut awaited = "";
    let waiting = async {
        for endpoint in &arguments.connection.endpoints {
            awaited = endpoint;
            why = format!("{endpoint}: no response");
            loop {
                let checking = check(
                    dialer,
                    endpoint,
                    !has_passed,
                    arguments.voter && !has_passed,
                );
                match timeout(arguments.connection.request_timeout, checking).await {
                    Ok(Ok(())) => break,
                    Ok(Err(error)) if error.code() != ErrorCode::Unavailable => {
                        return Err(reach::rejected_by(endpoint, &error));
                    }
                    Ok(Err(error)) => why = format!("{endpoint}: {error}"),
                    Err(_) => why = format!("{endpoint}: no response"),
                }
                sleep(RETRY_INTERVAL).await;
            }
        }
        Ok(())
    };
    let waited = timeout(arguments.timeout, waiting).await;
    if waited.ok().transpose()?.is_none() {
        if let Ok(Ok(channel)) = timeout(CONNECT_TIMEOUT, reach::dial(dialer, awaited)).await
            && reach::lacks_leader(channel).await
        {
            why = format!("no quorum: {awaited} has no leader");
        }
        return Err(Failure::new(
            Exit::NotAcquired,
            format!(
                "not caught up after {:?}: {why}; check the server's log and 'quorate status'",
                arguments.timeout
            ),
        ));
    }
    if let Some(file) = arguments.once.filter(|_| !has_passed) {
        File::create(&file).map_err(|error| {
            let file = file.display();
            let why = format!("cannot create {file}: {error}; give --once a writable path");
            failed(why)
        })?;
    }
    Ok(())
}

/// A server responds to a linearizable request only after it has applied all that was committed before.
async fn check(
    dialer: &Dialer,
    endpoint: &str,
    linearizable: bool,
    as_voter: bool,
) -> Result<(), Error> {
    let not_yet = |why: &str| Error::new(ErrorCode::Unavailable, why);
    let cluster = reach::dial(dialer, endpoint).await?;
    let listed = cluster.member_list(reach::exact_members(linearizable));
    let listed = listed
        .await
        .map_err(|status| denial(&status).unwrap_or_else(|| not_yet(status.message())))?;
    let own = listed.header.map_or(0, |header| header.member_id);
    match listed.members.iter().find(|member| member.id == own) {
        None => Err(not_yet("it is not a member of a cluster")),
        Some(member) if as_voter && member.is_learner => Err(not_yet("it is not a voter")),
        Some(_) => Ok(()),
    }
}
