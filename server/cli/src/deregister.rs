//! `quorate deregister`: removes an instance, whoever registered it.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate_proto::v1::{DeregisterRequest, InstanceOwner, InstanceStory};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_types::input;

use super::admin::Signing;
use super::output::Printer;
use super::registry_calls::{call, explain, key};
use super::{Connection, Ending, failed, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate deregister web 10.0.0.5:8080
      Remove the instance with this ID or, if there is none, every instance at this address

A connected SDK client or 'quorate register' is notified, and keeps running without its instance. A provider that \
registers again is listed again: when it restarts or repeats its HTTP PUT, and possibly when it reconnects. \
'quorate override out' keeps it out. \
A persistent instance is removed with 'quorate persistent remove'. Exits with 6 if no instance matches.";

/// Maximum number of instance histories in one response.
const MAX_STORIES: usize = 100;

#[derive(Args, Debug)]
pub struct DeregisterArguments {
    /// Service name
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    service: String,
    /// Instance ID or address
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    instance: String,
    #[command(flatten)]
    signing: Signing,
    #[command(flatten)]
    connection: Connection,
}

pub(super) async fn run(arguments: DeregisterArguments) -> Ending<()> {
    let (connection, service) = (&arguments.connection, &arguments.service);
    let targets = find(&arguments).await?;
    // Checked first, so that an address is removed as a whole or not at all.
    let is_persistent = |target: &&InstanceStory| target.owner() == InstanceOwner::Persistent;
    if let Some(InstanceStory { id, .. }) = targets.iter().find(is_persistent) {
        return Err(failed(format!(
            "instance {id:?} is persistent, so the servers would restore it (failed_precondition): remove it with \
                 'quorate persistent remove', or hide it with 'quorate override out'"
        )));
    }
    let mut rows = Vec::new();
    for target in &targets {
        let request = DeregisterRequest {
            service: Some(key(connection, service)),
            id: target.id.clone(),
            signature: Some(arguments.signing.clone().into()),
        };
        call(connection, Admin::deregister, request).await?;
        let (id, address) = (target.id.as_str(), address(target));
        rows.push(vec![service.as_str().into(), id.into(), address.into()]);
    }
    Printer::new(connection.output).rows(&["service", "id", "address"], rows)?;
    if targets.len() >= MAX_STORIES {
        warn("more instances may have this address; run the command again");
    }
    let is_session = |target: &InstanceStory| target.owner() == InstanceOwner::Session;
    warn(if targets.iter().all(is_session) {
        "a connected client is notified; one that restarts or is disconnected now may register again. To keep it out, \
         use 'quorate override out'"
    } else {
        "a provider that is still running may register again; to keep it out, use 'quorate override out'"
    });
    Ok(())
}

fn address(story: &InstanceStory) -> Option<&str> {
    story.instance.as_ref().map(|instance| &*instance.address)
}

/// The instance with the given id, or else those at the given address.
async fn find(arguments: &DeregisterArguments) -> Result<Vec<InstanceStory>, Failure> {
    let (service, name) = (&arguments.service, &arguments.instance);
    let response = explain(&arguments.connection, service, name).await?;
    let mut found = response.stories;
    found.retain(|one| one.instance.is_some() || one.owner() == InstanceOwner::Persistent);
    if found.iter().any(|one| one.id == *name) {
        found.retain(|one| one.id == *name);
        return Ok(found);
    }
    if found.is_empty() {
        let advice = if response.complete {
            "'quorate instances' lists them"
        } else {
            "the server's view is incomplete, as after a restart, so retry shortly"
        };
        return Err(Failure::new(
            Exit::NotFound,
            format!("service {service:?} has no instance {name:?}; {advice}"),
        ));
    }
    // A port alone matches on every host, and is too easily another machine's.
    let has_other_address = |one| address(one).is_some_and(|found| found != input::address(name));
    if found.iter().any(has_other_address) {
        let example = found.iter().find_map(address).unwrap_or_default();
        return Err(usage(format!(
            "{name:?} is only a port; give the ID or the whole address, such as {example:?}"
        )));
    }
    Ok(found)
}
