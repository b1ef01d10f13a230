//! `quorate partitions`: runs a command for each owned partition of a group, and shows or changes groups.

mod status;
mod worker;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use quorate::partitions::Partitions;
use quorate_server_base::failure::{Exit, Failure};
use quorate_types::input::text::Lines;
use serde_json::json;

use super::command::Signals;
use super::kv::standard_input;
use super::output::bytes;
use super::{Context, Ending, Required, progress, seconds_or_zero, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate partitions run pollers --count 16 -- ./poll.sh
      On several hosts: divide 16 partitions among them, and run poll.sh once for each
  quorate partitions status pollers
      Show the workers, and the partitions that have no owner or are being handed over
  quorate partitions add tenants acme globex
  quorate partitions run tenants -- ./sync.sh
      Without --count, the partitions are names that can be added and removed at any time
  quorate partitions pause tenants acme
  quorate partitions resume tenants acme --checkpoint 0
      Stop the work on one partition, and start it again from another checkpoint

The SDKs' groups are the same groups. A command that states another count than the group's, or a count for a group of \
names, exits with 8.";

const SAVE_HELP: &str = "\
The group, the partition and the fencing token come from the variables that 'quorate partitions run' sets. The exit \
code is 9 if that token no longer owns the partition. A save that has started is not interrupted by the SIGTERM of a \
handover. To set a checkpoint from elsewhere, use 'quorate partitions pause' and 'resume --checkpoint'.";

const GROUP_VARIABLE: &str = "QUORATE_PARTITION_GROUP";
const NAME_VARIABLE: &str = "QUORATE_PARTITION_NAME";
const TOKEN_VARIABLE: &str = "QUORATE_PARTITION_TOKEN";

#[derive(Debug, Subcommand)]
pub enum PartitionsCommand {
    /// Be a worker of a group: run a command for each partition that this worker owns
    #[command(after_help = worker::HELP)]
    Run(Box<worker::RunArguments>),
    /// Show a group's workers and partitions; exits with 6 if there is no such group
    Status {
        #[command(flatten)]
        group: Group,
        /// List every partition, not only the first 20 that are unowned, paused or being handed over; JSON always does
        #[arg(long)]
        all: bool,
    },
    /// Print a partition's checkpoint; exits with 6 if it has none
    Checkpoint(Named),
    /// Save a checkpoint, from within the command of 'quorate partitions run'
    #[command(after_help = SAVE_HELP)]
    Save {
        /// The checkpoint, of at most 16 KiB, or - to read it from stdin
        value: String,
    },
    /// Add partitions to a group of names, all or none; those that exist are left as they are
    Add(Names),
    /// Remove partitions from a group of names, with their checkpoints
    Remove(Names),
    /// Take a partition from its owner, and leave it without one until it is resumed
    Pause {
        #[command(flatten)]
        named: Named,
        /// How long to wait for the end of its work; after that it stays paused, and the exit code is 8. With 0, it does not wait
        #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = seconds_or_zero)]
        timeout: Duration,
    },
    /// Let a paused partition have an owner again
    Resume {
        #[command(flatten)]
        named: Named,
        /// Checkpoint for the next owner, or - to read it from stdin [default: as saved]
        #[arg(long, value_name = "VALUE")]
        checkpoint: Option<String>,
        /// How long to wait for an owner, before exiting with 8; 0 does not wait
        #[arg(long, value_name = "DURATION", default_value = "0", value_parser = seconds_or_zero)]
        timeout: Duration,
    },
    /// Delete a group that has no workers, with its checkpoints
    Delete {
        #[command(flatten)]
        group: Group,
        #[command(flatten)]
        consent: crate::consent::Consent,
    },
}

#[derive(Args, Debug)]
pub struct Group {
    /// Group name
    #[arg(value_name = "GROUP")]
    name: String,
}

#[derive(Args, Debug)]
pub struct Named {
    #[command(flatten)]
    group: Group,
    /// Partition name; in a group with a count, its number from 0
    partition: String,
}

#[derive(Args, Debug)]
pub struct Names {
    #[command(flatten)]
    group: Group,
    /// Partition names, each of at most 128 bytes
    #[arg(value_name = "PARTITION", required_unless_present = "lines")]
    partitions: Vec<String>,
    /// Read the names from stdin, one on each line, without the white space around them
    #[arg(long, conflicts_with = "partitions")]
    lines: bool,
}

impl Group {
    fn open(&self, context: &Context) -> Partitions {
        context.client.partitions(&self.name)
    }

    /// A change would create the group of a misspelt name, and report success.
    async fn open_existing(&self, context: &Context) -> Result<Partitions, Failure> {
        let group = self.open(context);
        context.call(group.status()).await?;
        Ok(group)
    }
}

impl Names {
    fn read(&self) -> Result<Vec<String>, Failure> {
        if !self.lines {
            return Ok(self.partitions.clone());
        }
        let unreadable = |why| usage(format!("cannot read stdin: {why}"));
        let (text, mut names) = (standard_input()?, Vec::new());
        for (number, line) in Lines::new(&text).map_err(unreadable)?.numbered() {
            match str::from_utf8(line).map(str::trim) {
                Ok("") => {}
                Ok(name) => names.push(name.to_owned()),
                Err(_) => return Err(unreadable(format!("line {number} is not UTF-8"))),
            }
        }
        if names.is_empty() {
            return Err(usage("stdin has no names"));
        }
        Ok(names)
    }
}

pub(super) async fn run(context: &Context, arguments: Required<PartitionsCommand>) -> Ending {
    let report = |group: Group, result: &str| {
        let json = json!({ "name": group.name, "result": result });
        context.printer.step(&[result], &json)
    };
    match arguments.action {
        PartitionsCommand::Run(arguments) => {
            return Box::pin(worker::run(context, &arguments)).await;
        }
        PartitionsCommand::Status { group, all } => status::run(context, &group, all).await?,
        PartitionsCommand::Checkpoint(named) => checkpoint(context, &named).await?,
        PartitionsCommand::Save { value } => save(context, value).await?,
        PartitionsCommand::Add(names) => {
            let group = names.group.open(context);
            context.call(Box::pin(group.add(names.read()?))).await?;
            report(names.group, "added")?;
        }
        PartitionsCommand::Remove(names) => {
            let group = names.group.open_existing(context).await?;
            context.call(Box::pin(group.remove(names.read()?))).await?;
            report(names.group, "removed")?;
        }
        PartitionsCommand::Pause { named, timeout } => {
            let group = named.group.open_existing(context).await?;
            let pause = context.call(Box::pin(group.take(&named.partition, timeout)));
            progress::during(|| "waiting for the work to end".to_owned(), pause).await?;
            report(named.group, "paused")?;
        }
        PartitionsCommand::Resume {
            named,
            checkpoint,
            timeout,
        } => {
            let group = named.group.open_existing(context).await?;
            let checkpoint = checkpoint.map(value_or_input).transpose()?;
            let resume = context.call(Box::pin(group.give(&named.partition, checkpoint, timeout)));
            progress::during(|| "waiting for an owner".to_owned(), resume).await?;
            report(named.group, "resumed")?;
        }
        PartitionsCommand::Delete { group, consent } => {
            let question = format!("Delete group {:?} with its checkpoints?", group.name);
            consent.confirm(&question).await?;
            context.call(Box::pin(group.open(context).delete())).await?;
            report(group, "deleted")?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn value_or_input(value: String) -> Result<Vec<u8>, Failure> {
    match &*value {
        "-" => standard_input(),
        _ => Ok(value.into()),
    }
}

async fn checkpoint(context: &Context, Named { group, partition }: &Named) -> Result<(), Failure> {
    let (name, group) = (&group.name, group.open(context));
    let Some(value) = context.call(group.checkpoint(partition)).await? else {
        let message = format!("partition {partition:?} of {name:?} has no checkpoint (not_found)");
        return Err(Failure::new(Exit::NotFound, message));
    };
    let json = json!({ "name": name, "partition": partition, "checkpoint": bytes(&value) });
    context.printer.raw_or_json(&value, &json)
}

async fn save(context: &Context, value: String) -> Result<(), Failure> {
    let invalid = |name: &str| {
        let message = format!(
            "{name} is missing or invalid: only the command of 'quorate partitions run' can save a checkpoint"
        );
        usage(message)
    };
    let variable = |name: &str| std::env::var(name).map_err(|_| invalid(name));
    let group = context.client.partitions(variable(GROUP_VARIABLE)?);
    let partition = variable(NAME_VARIABLE)?;
    let token = variable(TOKEN_VARIABLE)?.parse();
    let token = token.map_err(|_| invalid(TOKEN_VARIABLE))?;
    let value = value_or_input(value)?;
    // A handover signals this process too. Its write must not stay in flight, and overtake the command's last save.
    let _ignored = Signals::catch()?;
    let save = Box::pin(group.save_as(&partition, token, value));
    context.call(save).await
}
