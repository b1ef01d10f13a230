//! `quorate register`: an instance that is registered while a command runs.

use std::time::Duration;

use clap::Args;
use quorate::Registration;
use serde_json::json;

use super::command::{Ended, Signals, run as run_command};
use super::{Context, Ending, seconds};

pub(crate) const EXAMPLES: &str = "\
Examples:
  quorate register web 10.0.0.5:8080 -- ./server --port 8080
      Keep the instance registered while ./server runs, and exit with its exit code
  quorate register web 10.0.0.5:8080 --weight 300 --zone eu-1 --metadata tier=gold
      Keep the instance registered until interrupted

The command receives the instance's ID in QUORATE_INSTANCE_ID.";

#[derive(Args, Debug)]
pub(crate) struct RegisterArguments {
    #[command(flatten)]
    instance: InstanceArguments,
    /// How long the instance stays registered if this process dies, in seconds, from 1 to 3600
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    ttl: Duration,
    /// Command to run, with its arguments
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

#[derive(Args, Debug)]
pub(super) struct InstanceArguments {
    /// Service name
    pub(super) service: String,
    /// Address at which consumers reach the instance
    #[arg(value_name = "HOST:PORT")]
    pub(super) address: String,
    /// Instance ID, unique within the service [default: the address]
    #[arg(long)]
    pub(super) id: Option<String>,
    /// Relative load-balancing weight, from 0 to 65535
    #[arg(long, default_value_t = 100)]
    pub(super) weight: u16,
    /// Zone of the instance, such as a rack or availability zone
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(super) zone: String,
    /// Version of the application
    #[arg(
        long = "instance-version",
        value_name = "VERSION",
        default_value = "",
        hide_default_value = true
    )]
    pub(super) version: String,
    /// Metadata entry; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub(super) metadata: Vec<(String, String)>,
}

fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

pub(super) async fn run(context: &Context, arguments: RegisterArguments) -> Ending {
    let mut signals = Signals::catch()?;
    let instance = &arguments.instance;
    let mut registration = Registration::new(&instance.service, &instance.address)
        .weight(instance.weight)
        .zone(&instance.zone)
        .version(&instance.version)
        .ttl(arguments.ttl);
    if let Some(id) = &instance.id {
        registration = registration.id(id);
    }
    for (key, value) in &instance.metadata {
        registration = registration.metadata(key, value);
    }
    let registered = context.call(context.client.register(registration)).await?;
    let (eviction, id, service) = (
        registered.eviction(),
        registered.id().to_owned(),
        instance.service.clone(),
    );
    // The command goes on: whoever took it away may have meant just that.
    tokio::spawn(async move {
        let reason = eviction.await;
        eprintln!("quorate: {id} is no longer registered in {service}: {reason}");
    });
    let code = if arguments.command.is_empty() {
        context.printer.step(
            &format!("registered {} in {}", registered.id(), instance.service),
            &json!({ "id": registered.id(), "service": instance.service }),
        )?;
        signals.next().await;
        0.into()
    } else {
        let environment = [("QUORATE_INSTANCE_ID", registered.id().to_owned())];
        // What is lost by silence is registered again; what somebody takes away is no reason to end the command.
        let never = std::future::pending();
        match run_command(&arguments.command, &environment, &mut signals, never).await? {
            Ended::Itself(code) => code,
            Ended::Lost => 0.into(),
        }
    };
    let deregister = tokio::time::timeout(context.timeout, registered.deregister());
    if !matches!(deregister.await, Ok(Ok(()))) {
        eprintln!("quorate: cannot deregister the instance, which will expire after its TTL");
    }
    Ok(code)
}
