//! Work queues and their claims.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use quorate::queue::{Claim, ItemOptions, Queue, ReleaseOptions};
use quorate_tests::conformance::line::{Answer, Fields};

use crate::arguments::Arguments;
use crate::holdings::{bind, given_up};
use crate::names::{Holding, Thing, unknown};
use crate::values::one;
use crate::{Done, NAMES};

/// The other languages' default `limit` of `dead_letters`. Rust has no default arguments.
const DEAD_LETTERS: usize = 100;

pub(crate) fn queue(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let name = arguments.needed("as", Arguments::text)?;
    let mut queue = client.queue(arguments.needed("name", Arguments::text)?);
    if arguments.flag("priority")? {
        queue = queue.priority();
    }
    if let Some(ttl) = arguments.millis("ttl_ms")? {
        queue = queue.ttl(ttl);
    }
    if let Some(deliveries) = arguments.number("max_deliveries")? {
        queue = queue.max_deliveries(deliveries);
    }
    if let Some(size) = arguments.number("opens_at_size")? {
        queue = queue.opens_at_size(size);
    }
    if let Some(item) = arguments.text("opens_on_item")? {
        queue = queue.opens_on_item(item);
    }
    if arguments.flag("opens_on_release")? {
        queue = queue.opens_on_release();
    }
    arguments.end()?;
    NAMES.set(name, Thing::Queue(queue));
    Ok(Fields::new())
}

pub(crate) async fn enqueue(arguments: &mut Arguments) -> Done {
    let value = arguments.needed("value", Arguments::bytes)?;
    let mut options = ItemOptions::new();
    if let Some(priority) = arguments.number("priority")? {
        options = options.priority(priority);
    }
    if let Some(name) = arguments.text("name")? {
        options = options.name(name);
    }
    if let Some(key) = arguments.text("idempotency_key")? {
        options = options.idempotency_key(key);
    }
    if let Some(delay) = arguments.millis("delay_ms")? {
        options = options.delay(delay);
    }
    let id = last_argument(arguments)?.put_with(value, options).await?;
    let mut fields = one("added", id.is_some());
    fields.set("id", id.unwrap_or_default());
    Ok(fields)
}

pub(crate) async fn enqueue_all(arguments: &mut Arguments) -> Done {
    let count: usize = arguments.needed("count", Arguments::number)?;
    let items = (0..count).map(|index| (index.to_string().into(), ItemOptions::new()));
    let ids = last_argument(arguments)?.put_all(items.collect()).await?;
    Ok(one("count", ids.len()))
}

pub(crate) async fn reject_claim(arguments: &mut Arguments) -> Done {
    let error = arguments.needed("last_error", Arguments::text)?;
    let Holding::Claim(claim) = given_up(arguments)? else {
        return Err(unknown("no claim"));
    };
    claim.reject(error).await?;
    Ok(Fields::new())
}

pub(crate) async fn postpone_claim(arguments: &mut Arguments) -> Done {
    let delay = arguments.needed("delay_ms", Arguments::millis)?;
    let Holding::Claim(claim) = given_up(arguments)? else {
        return Err(unknown("no claim"));
    };
    claim.postpone(delay).await?;
    Ok(Fields::new())
}

pub(crate) async fn list_queues(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let prefix = arguments.needed("prefix", Arguments::text)?;
    arguments.end()?;
    Ok(one("count", client.queues(prefix).await?.len()))
}

pub(crate) async fn queue_items(arguments: &mut Arguments) -> Done {
    let state = arguments.needed("state", Arguments::text)?.parse()?;
    let items = last_argument(arguments)?.items(state, DEAD_LETTERS).await?;
    let mut fields = one("items", items.len());
    if let Some(first) = items.first() {
        fields.set("id", &first.id);
        fields.show("has_holder", first.holder.is_some());
        fields.show("is_delayed", first.due_in.is_some());
    }
    Ok(fields)
}

pub(crate) async fn change_item(arguments: &mut Arguments, removes: bool) -> Done {
    let id = arguments.needed("id", Arguments::text)?;
    let queue = last_argument(arguments)?;
    Ok(one(
        "found",
        if removes {
            queue.remove(&id).await?
        } else {
            queue.retry(&id).await?
        },
    ))
}

pub(crate) async fn pause_queue(arguments: &mut Arguments) -> Done {
    last_argument(arguments)?.pause().await?;
    Ok(Fields::new())
}

pub(crate) async fn resume_queue(arguments: &mut Arguments) -> Done {
    last_argument(arguments)?.resume().await?;
    Ok(Fields::new())
}

pub(crate) async fn claim(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("as", Arguments::text)?;
    let timeout = arguments.millis("timeout_ms")?;
    let claim = last_argument(arguments)?.claim(timeout).await?;
    let item = item(
        claim.value(),
        claim.name(),
        claim.priority(),
        claim.deliveries(),
        claim.last_error(),
    );
    let mut fields = bind(name, Holding::Claim(claim))?;
    fields.put_under("", item);
    Ok(fields)
}

pub(crate) async fn ack(arguments: &mut Arguments) -> Done {
    let Holding::Claim(claim) = given_up(arguments)? else {
        return Err(unknown("no claim"));
    };
    claim.ack().await?;
    Ok(Fields::new())
}

pub(crate) async fn release_claim(arguments: &mut Arguments) -> Done {
    let mut options = ReleaseOptions::new();
    if let Some(delay) = arguments.millis("delay_ms")? {
        options = options.delay(delay);
    }
    if let Some(error) = arguments.text("last_error")? {
        options = options.error(error);
    }
    let Holding::Claim(claim) = given_up(arguments)? else {
        return Err(unknown("no claim"));
    };
    claim.release_with(options).await?;
    Ok(Fields::new())
}

pub(crate) async fn run_queue(arguments: &mut Arguments) -> Done {
    let mut queue = NAMES.queue(arguments)?;
    if let Some(items) = arguments.number("concurrency")? {
        queue = queue.concurrency(items);
    }
    if let Some(delay) = arguments.millis("retry_delay_ms")? {
        queue = queue.retry_delay(delay);
    }
    if let Some(delay) = arguments.millis("max_retry_delay_ms")? {
        queue = queue.max_retry_delay(delay);
    }
    arguments.end()?;
    let calls = Arc::new(AtomicU32::new(0));
    let (counted, stopping) = (calls.clone(), queue.clone());
    let job = async move |claim: &Claim| {
        counted.fetch_add(1, Relaxed);
        match claim.value() {
            b"fail" => return Err("the job failed".to_owned()),
            b"stop" => stopping.stop(),
            _ => {}
        }
        Ok(())
    };
    queue.run(job).await?;
    Ok(one("calls", calls.load(Relaxed)))
}

pub(crate) async fn release_queue(arguments: &mut Arguments) -> Done {
    last_argument(arguments)?.release().await?;
    Ok(Fields::new())
}

pub(crate) async fn queue_status(arguments: &mut Arguments) -> Done {
    let status = last_argument(arguments)?.status().await?;
    let mut fields = one("ready", status.ready);
    fields.show("claimed", status.claimed);
    fields.show("delayed", status.delayed);
    fields.show("dead", status.dead);
    fields.show("waiting", status.waiting);
    fields.show("open", status.open);
    fields.show("paused", status.paused);
    Ok(fields)
}

pub(crate) async fn dead_letters(arguments: &mut Arguments) -> Done {
    let limit = arguments.number("limit")?.unwrap_or(DEAD_LETTERS);
    let letters = last_argument(arguments)?.dead_letters(limit).await?;
    let mut fields = one("items", letters.len());
    for (number, letter) in letters.iter().enumerate() {
        let (name, error) = (letter.name.as_deref(), letter.last_error.as_deref());
        let item = item(
            &letter.value,
            name,
            letter.priority,
            letter.deliveries,
            error,
        );
        fields.put_under(&format!("item.{number}."), item);
    }
    Ok(fields)
}

pub(crate) async fn requeue_dead_letters(arguments: &mut Arguments) -> Done {
    let count = last_argument(arguments)?.requeue_dead_letters().await?;
    Ok(one("count", count))
}

pub(crate) async fn purge_queue(arguments: &mut Arguments) -> Done {
    Ok(one("count", last_argument(arguments)?.purge().await?))
}

pub(crate) async fn reset_queue(arguments: &mut Arguments) -> Done {
    last_argument(arguments)?.reset().await?;
    Ok(Fields::new())
}

/// The queue of a command whose other keys have all been read.
fn last_argument(arguments: &mut Arguments) -> Result<Queue, Answer> {
    let queue = NAMES.queue(arguments)?;
    arguments.end()?;
    Ok(queue)
}

fn item(
    value: &[u8],
    name: Option<&str>,
    priority: u16,
    deliveries: u32,
    last_error: Option<&str>,
) -> Fields {
    let mut fields = one("priority", priority);
    fields.show("deliveries", deliveries);
    fields.set("value", value);
    if let Some(name) = name {
        fields.set("name", name);
    }
    if let Some(error) = last_error {
        fields.set("last_error", error);
    }
    fields
}
