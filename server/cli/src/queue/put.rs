//! `quorate queue put`: adds one item, or one for each line of stdin.

use std::cell::Cell;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate::queue::{ItemOptions, MAX_ITEM_BYTES};
use quorate_server_base::failure::{Exit, Failure};
use quorate_types::input::{self, text::Lines};

use super::{Context, Stated, progress, report_count, seconds_or_zero};
use crate::kv::{MOST_INPUT, standard_input};

#[derive(Args, Debug)]
pub struct PutArguments {
    #[command(flatten)]
    stated: Stated,
    /// The item, or - to read it from stdin
    #[arg(required_unless_present = "lines", allow_negative_numbers = true)]
    value: Option<String>,
    /// Read stdin to its end, then add one item for each line that is not empty
    #[arg(long, conflicts_with = "value")]
    lines: bool,
    /// Priority from 0 (first) to 65535; makes a new queue a priority queue [default: 0]
    #[arg(long, value_name = "NUMBER", value_parser = input::count::<u16>)]
    priority: Option<u16>,
    /// Name of the item, for its consumer and for --opens-on-item
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Deliver the item only after this time, at most 366 days
    #[arg(long, value_name = "DURATION", default_value = "0", value_parser = seconds_or_zero)]
    delay: Duration,
    /// Add nothing if this key was used in the last hour. With --lines, each line's number is appended
    #[arg(long, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    idempotency_key: Option<String>,
}

pub(super) async fn run(context: &Context, arguments: PutArguments) -> Result<(), Failure> {
    let mut queue = arguments.stated.open(context);
    let mut options = ItemOptions::new().delay(arguments.delay);
    if let Some(priority) = arguments.priority {
        (queue, options) = (queue.priority(), options.priority(priority));
    }
    if let Some(name) = arguments.name {
        options = options.name(name);
    }
    let put = async |value: &[u8], suffix: &str| {
        let options = match &arguments.idempotency_key {
            Some(key) => options.clone().idempotency_key(format!("{key}{suffix}")),
            None => options.clone(),
        };
        let added = context.call(Box::pin(queue.put_with(value, options))).await;
        added.map(u64::from)
    };
    let text = match arguments.value.as_deref() {
        None | Some("-") => standard_input()?,
        Some(value) => value.into(),
    };
    if !arguments.lines {
        return report_count(context, put(&text, "").await?, "added");
    }

    if text.len() as u64 >= MOST_INPUT {
        return Err(usage("stdin has 64 MiB or more; split it"));
    }
    let list = Lines::new(&text).map_err(|why| usage(format!("cannot read stdin: {why}")))?;
    let lines: Vec<_> = list.numbered().collect();
    // Input that cannot be added whole is rejected.
    if let Some((number, _)) = lines.iter().find(|(_, line)| line.len() > MAX_ITEM_BYTES) {
        return Err(usage(format!(
            "line {number} is longer than an item can be: {MAX_ITEM_BYTES} bytes"
        )));
    }
    let added = Cell::new(0);
    let describe = || format!("{} of {} added", added.get(), lines.len());
    let put_all = async {
        for (number, line) in &lines {
            let count = put(line, &format!(":{number}")).await.map_err(|cause| {
                let message = format!("line {number}, after {}: {cause}", describe());
                Failure::new(cause.exit(), message)
            })?;
            added.set(added.get() + count);
        }
        Ok::<_, Failure>(())
    };
    progress::during(describe, put_all).await?;
    report_count(context, added.get(), "added")
}

fn usage(message: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Usage, message)
}
