//! `quorate elect`: a command that runs while this process leads.

use std::time::Duration;

use clap::Args;
use futures::StreamExt;
use quorate::Registration;
use quorate::election::Leader;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_types::Ttl;
use serde_json::json;

use super::command::{Lease, Signals};
use super::output::bytes;
use super::register::report_eviction;
use super::{Context, Ending, failure, held, seconds, seconds_or_zero};

pub(crate) const EXAMPLES: &str = concat!("\
Examples:
  quorate elect scheduler -- ./scheduler
      Wait to become the leader, run the command, then resign
  quorate elect scheduler --register scheduler --address 8080 -- ./scheduler
      Also list this machine's port 8080 in the service scheduler while it leads
  quorate elect scheduler --leader
      Print the current leader, or exit with 6 if there is none
  quorate elect scheduler --observe
      Print the leader each time it changes

The command receives the election's name in QUORATE_ELECTION_NAME and a fencing token, which increases with \
each leader, in QUORATE_ELECTION_TOKEN.

", held::job_help!("leadership"));

#[derive(Args, Debug)]
pub struct ElectArguments {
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
    /// Register an instance of this service while leading, with the fencing token in its metadata
    #[arg(long, value_name = "SERVICE", requires = "address", conflicts_with_all = ["leader", "observe"])]
    register: Option<String>,
    /// Address of that instance; a port alone stands for the local address that reaches the servers
    #[arg(long, value_name = "HOST:PORT", requires = "register")]
    address: Option<String>,
    /// Print the current leader instead of campaigning
    #[arg(long, conflicts_with_all = ["observe", "command"])]
    leader: bool,
    /// Print each leader until interrupted, instead of campaigning
    #[arg(long, conflicts_with = "command")]
    observe: bool,
    #[command(flatten)]
    background: crate::command::Background,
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
    while let Some(Some(leader)) = signals.interrupt(leaders.next()).await {
        show(context, &leader.map_err(|error| failure(&error))?)?;
    }
    Ok(0.into())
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
    let registration = registration(context, &arguments)?;
    let mut signals = Signals::catch()?;
    let value = arguments.value.clone().unwrap_or_else(default_value);
    let mut election = context.client.election(&arguments.name).ttl(arguments.ttl);
    if let Some(timeout) = arguments.timeout {
        election = election.timeout(timeout);
    }
    let what = format!("leadership of {:?}", arguments.name);
    let leadership = held::acquire(&what, &mut signals, election.campaign(value)).await?;
    let registered = match registration {
        Some(registration) => Some(context.call(leadership.register(registration)).await?),
        None => None,
    };
    let environment = [
        ("QUORATE_ELECTION_NAME", arguments.name.clone()),
        ("QUORATE_ELECTION_TOKEN", leadership.token().to_string()),
    ];
    let lease = Lease {
        ttl: arguments.ttl,
        background: arguments.background,
        remaining: Box::new(|| leadership.remaining()),
        lost: Box::pin(leadership.lost()),
    };
    let job = held::run(&what, &mut signals, &arguments.command, &environment, lease);
    let code = match &registered {
        Some(registered) => tokio::select! {
            code = job => code?,
            never = report_eviction(registered) => match never {},
        },
        None => job.await?,
    };
    if let Err(error) = leadership.resign().await {
        warn(format!(
            "cannot resign, so leadership will expire after its TTL: {error}"
        ));
    }
    Ok(code)
}

/// The instance to register, checked now: a standby must not fail only when it takes over.
fn registration(
    context: &Context,
    arguments: &ElectArguments,
) -> Result<Option<Registration>, Failure> {
    let (Some(service), Some(address)) = (&arguments.register, &arguments.address) else {
        return Ok(None);
    };
    let ttl = arguments
        .ttl
        .clamp(Ttl::MIN.as_duration(), Ttl::MAX.as_duration());
    let registration = Registration::new(service, address).ttl(ttl);
    let checked = context.client.check_registration(&registration);
    checked.map_err(|error| failure(&error))?;
    Ok(Some(registration))
}

pub fn default_value() -> String {
    let host = rustix::system::uname();
    format!(
        "{}:{}",
        host.nodename().to_string_lossy(),
        std::process::id()
    )
}
