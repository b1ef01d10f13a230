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
use super::output::{Field, bytes, object_of};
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
    let printer = &context.printer;
    let report = |name: Name, result: &str| {
        let json = json!({ "name": name.queue, "result": result });
        printer.step(&[result], &json)
    };
    match arguments.action {
        QueueCommand::Put(arguments) => put::run(context, arguments).await?,
        QueueCommand::Take(consumer) => take(context, &consumer).await?,
        QueueCommand::Run(arguments) => return Box::pin(worker::run(context, arguments)).await,
        QueueCommand::Status(name) => {
            let status = context.call(name.open(context).status()).await?;
            printer.record(&STATUS_FIELDS, &status)?;
        }
        QueueCommand::List { prefix } => {
            let queues = context.client.queue_statuses(prefix.unwrap_or_default());
            printer.list(&STATUS_FIELDS, &context.call(queues).await?)?;
        }
        QueueCommand::Items { name, state, limit } => {
            let items = context.call(name.open(context).items(state, limit)).await?;
            printer.list(&LIST_FIELDS, &items)?;
        }
        QueueCommand::Retry(Chosen { name, id }) => {
            let is_found = context.call(name.open(context).retry(&id)).await?;
            found(is_found, &name, &id)?;
            report(name, "retried")?;
        }
        QueueCommand::Remove(Chosen { name, id }) => {
            let is_found = context.call(name.open(context).remove(&id)).await?;
            found(is_found, &name, &id)?;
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
            printer.list(&DEAD_LETTER_FIELDS, &items)?;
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
            let question = format!("Delete the {items} of queue {:?}?", name.queue);
            consent.confirm(&question).await?;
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

const DEAD_LETTER_FIELDS: [Field<Item>; 5] = [
    ("name", |item| json!(item.name)),
    ("priority", |item| item.priority.into()),
    ("deliveries", |item| item.deliveries.into()),
    ("value", |item| bytes(&item.value)),
    ("last_error", |item| json!(item.last_error)),
];

/// The item is printed before its ack, so it returns to the queue if it cannot be printed.
async fn take(context: &Context, consumer: &Consumer) -> Result<(), Failure> {
    let queue = consumer.open(context);
    let (what, claim) = ("an item", queue.claim(consumer.timeout));
    let claim = held::acquire(what, &mut Signals::catch()?, claim).await?;
    let (guard, item) = claim.into_parts();
    let [fields @ .., _last_error] = DEAD_LETTER_FIELDS;
    let json = object_of(&fields, &item);
    context.printer.raw_or_json(&item.value, &json)?;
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

const LIST_FIELDS: [Field<Item>; 9] = [
    ("id", |item| json!(item.id)),
    ("name", |item| json!(item.name)),
    ("priority", |item| item.priority.into()),
    ("deliveries", |item| item.deliveries.into()),
    ("age_s", |item| item.age.map(|age| age.as_secs()).into()),
    ("due_in_s", |item| {
        item.due_in.map(|left| left.as_secs()).into()
    }),
    ("holder", |item| json!(item.holder)),
    ("value", |item| bytes(&item.value)),
    ("last_error", |item| json!(item.last_error)),
];

const STATUS_FIELDS: [Field<QueueStatus>; 10] = [
    ("name", |queue| json!(queue.name)),
    ("ready", |queue| queue.ready.into()),
    ("claimed", |queue| queue.claimed.into()),
    ("dead", |queue| queue.dead.into()),
    ("waiting", |queue| queue.waiting.into()),
    ("open", |queue| queue.open.into()),
    ("paused", |queue| queue.paused.into()),
    ("max_deliveries", |queue| {
        queue.settings.max_deliveries.into()
    }),
    ("opens", opening_conditions),
    ("delayed", |queue| queue.delayed.into()),
];

/// The stated conditions under which a queue opens; null if it has none.
fn opening_conditions(QueueStatus { settings, .. }: &QueueStatus) -> Value {
    let on_release = settings.opens_on_release.then_some(true.into());
    let conditions = [
        ("at_size", settings.opens_at_size.map(Value::from)),
        ("on_item", settings.opens_on_item.clone().map(Value::from)),
        ("on_release", on_release),
    ];
    let stated =
        (conditions.into_iter()).filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let opens = serde_json::Map::from_iter(stated);
    Some(opens).filter(|opens| !opens.is_empty()).into()
}
