//! `quorate elect`: a command that runs while this process leads.

use std::time::Duration;

use clap::Args;
use futures::StreamExt;
use quorate::election::Leader;
use serde_json::json;

use super::command::{Ended, Lease, Signals, run as run_command};
use super::lock::seconds_or_zero;
use super::output::bytes;
use super::{Context, Ending, failure, seconds};
use crate::failure::{Exit, Failure, warn};

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate elect scheduler -- ./scheduler
      Wait to become the leader, run the command, then resign
  quorate elect scheduler --leader
      Print the current leader, or exit with 6 if there is none
  quorate elect scheduler --observe
      Print the leader each time it changes

The command receives the election's name in QUORATE_ELECTION_NAME and a fencing token, which increases with \
each leader, in QUORATE_ELECTION_TOKEN.

The job is the command and every process that it starts. If leadership is lost, the job receives SIGTERM, then \
SIGKILL after at most 5 seconds, and the exit code is 9. If the lease cannot be renewed, SIGTERM comes a fifth of \
the TTL (at most 5 seconds) before it expires, and SIGKILL just before it expires. A signal that ends this process \
ends the job first. Otherwise the exit code is the command's. If the command exits by itself with a code of at \
most 128, its background processes keep running.";

#[derive(Args, Debug)]
pub(crate) struct ElectArguments {
    /// Election name
    name: String,
    /// Value to publish as the leader [default: HOSTNAME:PID]
    #[arg(long)]
    value: Option<String>,
    /// How long to wait to become the leader; 0 tries once [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// TTL of the leader's lease: how long leadership lasts if this process dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    /// Print the current leader instead of campaigning
    #[arg(long, conflicts_with_all = ["observe", "command"])]
    leader: bool,
    /// Print each leader until interrupted, instead of campaigning
    #[arg(long, conflicts_with = "command")]
    observe: bool,
    /// Command to run, with its arguments; required unless --leader or --observe is given
    #[arg(
        last = true,
        required_unless_present_any = ["leader", "observe"],
        value_name = "COMMAND"
    )]
    command: Vec<String>,
}

pub(super) async fn run(context: &Context, arguments: ElectArguments) -> Ending {
    if arguments.leader {
        return leader(context, &arguments).await;
    }
    if arguments.observe {
        return observe(context, &arguments).await;
    }
    campaign(context, arguments).await
}

async fn leader(context: &Context, arguments: &ElectArguments) -> Ending {
    let election = context.client.election(&arguments.name);
    match context.call(election.leader()).await? {
        Some(leader) => show(context, &leader).map(|()| 0.into()),
        None => Err(Failure::new(
            Exit::NotFound,
            format!("election {:?} has no leader", arguments.name),
        )),
    }
}

async fn observe(context: &Context, arguments: &ElectArguments) -> Ending {
    let mut signals = Signals::catch()?;
    let mut leaders = context.client.election(&arguments.name).observe();
    loop {
        tokio::select! {
            leader = leaders.next() => match leader {
                Some(Ok(leader)) => show(context, &leader)?,
                Some(Err(error)) => return Err(failure(&error)),
                None => return Ok(0.into()),
            },
            _ = signals.next() => return Ok(0.into()),
        }
    }
}

fn show(context: &Context, leader: &Leader) -> Result<(), Failure> {
    context.printer.step(
        &[
            &String::from_utf8_lossy(&leader.value),
            &format!("token {}", leader.token),
        ],
        &json!({
            "value": bytes(&leader.value),
            "key": bytes(&leader.key),
            "token": leader.token,
        }),
    )
}

async fn campaign(context: &Context, arguments: ElectArguments) -> Ending {
    let mut signals = Signals::catch()?;
    let value = arguments.value.clone().unwrap_or_else(default_value);
    let mut election = context.client.election(&arguments.name).ttl(arguments.ttl);
    if let Some(timeout) = arguments.timeout {
        election = election.timeout(timeout);
    }
    let leadership = tokio::select! {
        won = election.campaign(value) => won.map_err(|error| failure(&error))?,
        _ = signals.next() => return Err(Failure::new(Exit::Failed, "interrupted while waiting for leadership")),
    };
    let environment = [
        ("QUORATE_ELECTION_NAME", arguments.name.clone()),
        ("QUORATE_ELECTION_TOKEN", leadership.token().to_string()),
    ];
    let lease = Lease {
        ttl: arguments.ttl,
        remaining: &|| leadership.remaining(),
        lost: Box::pin(leadership.lost()),
    };
    let ended = run_command(
        &arguments.command,
        &environment,
        &mut signals,
        Some(lease),
        async {},
    )
    .await?;
    match ended {
        Ended::Itself(code) => {
            if let Err(error) = leadership.resign().await {
                warn(format!(
                    "cannot resign, so leadership will expire after its TTL: {error}"
                ));
            }
            Ok(code)
        }
        Ended::Lost => Err(Failure::new(
            Exit::Lost,
            format!(
                "leadership of {:?} was lost; the command was terminated",
                arguments.name
            ),
        )),
    }
}

fn default_value() -> String {
    let host = rustix::system::uname();
    format!(
        "{}:{}",
        host.nodename().to_string_lossy(),
        std::process::id()
    )
}
