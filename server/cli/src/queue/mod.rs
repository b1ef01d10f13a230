//! `quorate queue`: puts and takes items of work queues, runs a command for each, and maintains queues.

mod put;
mod worker;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use quorate::queue::{Item, ItemState, Queue, QueueStatus};
use quorate_server_base::failure::{Exit, Failure};
use quorate_types::input;
use serde_json::{Value, json};

use super::command::Signals;
use super::output::{Format, bytes, object};
use super::{Context, Ending, Required, held, progress, seconds, seconds_or_zero};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate queue put thumbnails cat.png
  ls *.png | quorate queue put thumbnails --lines
  quorate queue run thumbnails -- ./resize.sh
      Run resize.sh for each item, with the item on its stdin
  quorate queue run thumbnails --concurrency 4 -- ./resize.sh
      Work on four items at once, and retry a failed one later while the others go on
  quorate queue put reminders alice --delay 2h
  quorate queue items reminders --state delayed
  quorate queue put deploys web --opens-on-release
  quorate queue release deploys
      Collect items, and deliver them only after the release

Settings are stored with the queue. A command that leaves one out follows the stored value, and one that states \
other conditions exits with 8.";

#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// Add an item, or one for each line of stdin
    Put(put::PutArguments),
    /// Print the next item and acknowledge it; exits with 8 after the timeout
    Take(Consumer),
    /// Run a command for each item, and acknowledge the item if the command succeeds
    #[command(after_help = worker::HELP)]
    Run(worker::RunArguments),
    /// Count a queue's items and waiting consumers, and show its settings
    Status(Name),
    /// List the queues, with their counts and settings
    List {
        /// The start of their names
        prefix: Option<String>,
    },
    /// List a queue's items, with their ids, ages, deliveries, holders and last errors
    Items {
        #[command(flatten)]
        name: Name,
        /// State of the items: ready, claimed, delayed or dead
        #[arg(long, value_name = "STATE", default_value = "ready")]
        state: ItemState,
        /// Maximum number of items to list, up to 1000
        #[arg(long, value_name = "COUNT", default_value = "100", value_parser = input::count::<usize>)]
        limit: usize,
    },
    /// Make a delayed item or a dead letter ready now
    Retry(Chosen),
    /// Delete one item, also a claimed one
    Remove(Chosen),
    /// Deliver no items until 'quorate queue resume'; puts and running jobs go on
    Pause(Name),
    /// End a pause
    Resume(Name),
    /// Open a conditional queue
    Release(Stated),
    /// List the items that were set aside after their last delivery, with their last errors
    DeadLetters {
        #[command(flatten)]
        name: Name,
        /// Maximum number of items to list, up to 1000
        #[arg(long, value_name = "COUNT", default_value = "100", value_parser = input::count::<usize>)]
        limit: usize,
    },
    /// Return the dead letters to the queue
    Requeue(Name),
    /// Delete the ready and delayed items and the dead letters; claimed items stay
    Purge {
        #[command(flatten)]
        name: Name,
        /// Delete only the dead letters
        #[arg(long)]
        dead_letters: bool,
        #[command(flatten)]
        consent: crate::consent::Consent,
    },
    /// Allow new settings for a queue; its items stay, and a closed queue stays closed
    Reset(Name),
}

#[derive(Args, Debug)]
pub struct Name {
    /// Queue name
    #[arg(value_name = "QUEUE")]
    queue: String,
}

#[derive(Args, Debug)]
pub struct Chosen {
    #[command(flatten)]
    name: Name,
    /// The item's id, from 'quorate queue put' or 'quorate queue items'
    id: String,
}

/// A queue's name, and the settings that a command states.
#[derive(Args, Debug)]
pub struct Stated {
    #[command(flatten)]
    name: Name,
    /// Set an item aside after this many failed deliveries [default: as stored, or 10]
    #[arg(long, value_name = "COUNT", value_parser = input::count::<u32>)]
    max_deliveries: Option<u32>,
    /// Deliver nothing until the queue has this many items
    #[arg(long, value_name = "COUNT", value_parser = input::count::<u64>)]
    opens_at_size: Option<u64>,
    /// Deliver nothing until an item of this name is in the queue
    #[arg(long, value_name = "NAME")]
    opens_on_item: Option<String>,
    /// Deliver nothing until 'quorate queue release'
    #[arg(long)]
    opens_on_release: bool,
}

#[derive(Args, Debug)]
pub struct Consumer {
    #[command(flatten)]
    stated: Stated,
    /// How long to wait for an item; 0 does not wait [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// TTL of a claim: how long the item stays with this process if it dies
    #[arg(long, value_name = "DURATION", default_value = "10", value_parser = seconds)]
    ttl: Duration,
}

impl Name {
    fn open(&self, context: &Context) -> Queue {
        context.client.queue(&self.queue)
    }
}

impl Stated {
    fn open(&self, context: &Context) -> Queue {
        let mut queue = self.name.open(context);
        if let Some(deliveries) = self.max_deliveries {
            queue = queue.max_deliveries(deliveries);
        }
        if let Some(size) = self.opens_at_size {
            queue = queue.opens_at_size(size);
        }
        if let Some(name) = &self.opens_on_item {
            queue = queue.opens_on_item(name);
        }
        if self.opens_on_release {
            queue = queue.opens_on_release();
        }
        queue
    }
}

impl Consumer {
    fn open(&self, context: &Context) -> Queue {
        self.stated.open(context).ttl(self.ttl)
    }
}

pub(super) async fn run(context: &Context, arguments: Required<QueueCommand>) -> Ending {
    let report = |name: Name, result: &str| {
        let json = json!({ "name": name.queue, "result": result });
        context.printer.step(&[result], &json)
    };
    match arguments.action {
        QueueCommand::Put(arguments) => put::run(context, arguments).await?,
        QueueCommand::Take(consumer) => take(context, &consumer).await?,
        QueueCommand::Run(arguments) => return Box::pin(worker::run(context, arguments)).await,
        QueueCommand::Status(name) => {
            let status = status_row(context.call(name.open(context).status()).await?);
            match context.printer.format() {
                Format::Table => context.printer.rows(&STATUS_COLUMNS, vec![status])?,
                Format::Json => context.printer.json(&object(&STATUS_COLUMNS, status))?,
            }
        }
        QueueCommand::List { prefix } => {
            let queues = context.client.queue_statuses(prefix.unwrap_or_default());
            let rows = context.call(queues).await?.into_iter().map(status_row);
            context.printer.rows(&STATUS_COLUMNS, rows.collect())?;
        }
        QueueCommand::Items { name, state, limit } => {
            let items = context.call(name.open(context).items(state, limit)).await?;
            context
                .printer
                .rows(&LIST_COLUMNS, items.iter().map(list_row).collect())?;
        }
        QueueCommand::Retry(Chosen { name, id }) => {
            found(
                context.call(name.open(context).retry(&id)).await?,
                &name,
                &id,
            )?;
            report(name, "retried")?;
        }
        QueueCommand::Remove(Chosen { name, id }) => {
            found(
                context.call(name.open(context).remove(&id)).await?,
                &name,
                &id,
            )?;
            report(name, "removed")?;
        }
        QueueCommand::Pause(name) => {
            context.call(name.open(context).pause()).await?;
            report(name, "paused")?;
        }
        QueueCommand::Resume(name) => {
            context.call(name.open(context).resume()).await?;
            report(name, "resumed")?;
        }
        QueueCommand::Release(stated) => {
            context.call(stated.open(context).release()).await?;
            report(stated.name, "released")?;
        }
        QueueCommand::DeadLetters { name, limit } => {
            let items = context.call(name.open(context).dead_letters(limit)).await?;
            let columns = [&ITEM_COLUMNS[..], &["last_error"]].concat();
            let with_error =
                |item: &Item| [row(item), vec![item.last_error.clone().into()]].concat();
            context
                .printer
                .rows(&columns, items.iter().map(with_error).collect())?;
        }
        QueueCommand::Requeue(name) => {
            let queue = name.open(context);
            let requeue = Box::pin(context.call(queue.requeue_dead_letters()));
            let requeued = progress::during(|| "requeueing".to_owned(), requeue).await?;
            report_count(context, requeued, "requeued")?;
        }
        QueueCommand::Purge {
            name,
            dead_letters,
            consent,
        } => {
            let items = if dead_letters {
                "dead letters"
            } else {
                "items"
            };
            consent
                .confirm(&format!("Delete the {items} of queue {:?}?", name.queue))
                .await?;
            let queue = name.open(context);
            let deleted = if dead_letters {
                context.call(queue.purge_dead_letters()).await?
            } else {
                let purge = Box::pin(context.call(queue.purge()));
                progress::during(|| "purging".to_owned(), purge).await?
            };
            report_count(context, deleted, "deleted")?;
        }
        QueueCommand::Reset(name) => {
            context.call(name.open(context).reset()).await?;
            report(name, "reset")?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn report_count(context: &Context, count: u64, verb: &str) -> Result<(), Failure> {
    let text = format!("{count} {verb}");
    context.printer.step(&[&text], &json!({ verb: count }))
}

const ITEM_COLUMNS: [&str; 4] = ["name", "priority", "deliveries", "value"];

fn row(item: &Item) -> Vec<Value> {
    vec![
        item.name.clone().into(),
        item.priority.into(),
        item.deliveries.into(),
        bytes(&item.value),
    ]
}

/// The item is printed before its ack, so it returns to the queue if it cannot be printed.
async fn take(context: &Context, consumer: &Consumer) -> Result<(), Failure> {
    let queue = consumer.open(context);
    let (what, claim) = ("an item", queue.claim(consumer.timeout));
    let claim = held::acquire(what, &mut Signals::catch()?, claim).await?;
    let (guard, item) = claim.into_parts();
    match context.printer.format() {
        Format::Table => context.printer.raw(&item.value)?,
        Format::Json => context.printer.json(&object(&ITEM_COLUMNS, row(&item)))?,
    }
    context.call(guard.finish(None)).await
}

fn found(is_found: bool, name: &Name, id: &str) -> Result<(), Failure> {
    let message = || {
        format!(
            "queue {:?} has no item {id:?}; 'quorate queue items' lists them",
            name.queue
        )
    };
    is_found
        .then_some(())
        .ok_or_else(|| Failure::new(Exit::NotFound, message()))
}

const LIST_COLUMNS: [&str; 9] = [
    "id",
    "name",
    "priority",
    "deliveries",
    "age_s",
    "due_in_s",
    "holder",
    "value",
    "last_error",
];

fn list_row(item: &Item) -> Vec<Value> {
    vec![
        item.id.clone().into(),
        item.name.clone().into(),
        item.priority.into(),
        item.deliveries.into(),
        item.age.map(|age| age.as_secs()).into(),
        item.due_in.map(|left| left.as_secs()).into(),
        item.holder.clone().into(),
        bytes(&item.value),
        item.last_error.clone().into(),
    ]
}

const STATUS_COLUMNS: [&str; 10] = [
    "name",
    "ready",
    "claimed",
    "dead",
    "waiting",
    "open",
    "paused",
    "max_deliveries",
    "opens",
    "delayed",
];

fn status_row(status: QueueStatus) -> Vec<Value> {
    let settings = status.settings;
    let conditions = [
        ("at_size", settings.opens_at_size.map(Value::from)),
        ("on_item", settings.opens_on_item.map(Value::from)),
        (
            "on_release",
            settings.opens_on_release.then_some(true.into()),
        ),
    ];
    let stated =
        (conditions.into_iter()).filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let opens = Some(serde_json::Map::from_iter(stated)).filter(|opens| !opens.is_empty());
    vec![
        status.name.into(),
        status.ready.into(),
        status.claimed.into(),
        status.dead.into(),
        status.waiting.into(),
        status.open.into(),
        status.paused.into(),
        settings.max_deliveries.into(),
        opens.into(),
        status.delayed.into(),
    ]
}
