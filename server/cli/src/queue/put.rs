//! `quorate queue put`: adds one item, or one for each line of stdin.

use std::cell::Cell;
use std::io::Read;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use quorate::queue::{ItemOptions, MAX_ITEM_BYTES, Queue};
use quorate_proto::queue::MAX_ITEMS;
use quorate_server_base::failure::Failure;
use quorate_types::input::{self, text::Lines};
use serde_json::json;
use tokio::sync::mpsc;

use super::{Context, Stated, progress, report_count, seconds_or_zero};
use crate::kv::{MOST_INPUT, standard_input};
use crate::usage;

/// The most bytes of stdin that are read at a time.
const CHUNK_BYTES: usize = 256 << 10;

#[derive(Args, Debug)]
pub struct PutArguments {
    #[command(flatten)]
    stated: Stated,
    /// The item, or - to read it from stdin
    #[arg(required_unless_present = "lines", allow_negative_numbers = true)]
    value: Option<String>,
    /// Add one item for each line of stdin that is not empty, as the lines come
    #[arg(long, conflicts_with = "value")]
    lines: bool,
    /// Priority from 0 (first) to 65535 [default: 0]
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
    let queue = arguments.stated.open(context);
    let mut options = (ItemOptions::new().delay(arguments.delay))
        .priority(arguments.priority.unwrap_or(0))
        .traceparent(std::env::var("TRACEPARENT").unwrap_or_default());
    if let Some(name) = arguments.name {
        options = options.name(name);
    }
    let options = |suffix: &str| match &arguments.idempotency_key {
        Some(key) => options.clone().idempotency_key(format!("{key}{suffix}")),
        None => options.clone(),
    };
    if arguments.lines {
        let added = Cell::new(0);
        let putting = Box::pin(put_lines(context, &queue, options, &added));
        progress::during(|| format!("{} added", added.get()), putting).await?;
        return report_count(context, added.get(), "added");
    }
    let value = match arguments.value.as_deref() {
        None | Some("-") => standard_input()?,
        Some(value) => value.into(),
    };
    let id = context
        .call(Box::pin(queue.put_with(value, options(""))))
        .await?;
    let added = u8::from(id.is_some());
    let text = format!("{added} added");
    let fields = Vec::from_iter([Some(&*text), id.as_deref()].into_iter().flatten());
    context
        .printer
        .step(&fields, &json!({ "added": added, "id": id }))
}

async fn put_lines(
    context: &Context,
    queue: &Queue,
    options: impl Fn(&str) -> ItemOptions,
    added: &Cell<u64>,
) -> Result<(), Failure> {
    let (sender, mut chunks) = mpsc::channel(1);
    // Nothing waits for this thread, which may be blocked in a read when a put fails.
    std::thread::spawn(move || {
        if let Err(cause) = read_chunks(|chunk| sender.blocking_send(Ok(chunk)).is_ok()) {
            let _ = sender.blocking_send(Err(cause));
        }
    });
    let mut earlier = 0;
    while let Some(chunk) = chunks.recv().await {
        let so_far = |line| format!("line {line}, after {} added", added.get());
        let unreadable = |why| usage(format!("{}: cannot read stdin: {why}", so_far(earlier + 1)));
        let chunk = chunk.map_err(unreadable)?;
        let lines = Lines::new(&chunk).map_err(unreadable)?;
        let lines = Vec::from_iter(
            lines
                .numbered()
                .map(|(number, line)| (earlier + number, line)),
        );
        if let Some((number, _)) = lines.iter().find(|(_, line)| line.len() > MAX_ITEM_BYTES) {
            let cause = format!("it is longer than an item can be: {MAX_ITEM_BYTES} bytes");
            return Err(usage(format!("{}: {cause}", so_far(*number))));
        }
        for batch in lines.chunks(MAX_ITEMS) {
            let item =
                |&(number, line): &(usize, &[u8])| (line.to_vec(), options(&format!(":{number}")));
            let putting = Box::pin(queue.put_all(batch.iter().map(item).collect()));
            let ids = context.call(putting).await.map_err(|cause| {
                Failure::new(cause.exit(), format!("{}: {cause}", so_far(batch[0].0)))
            })?;
            added.set(added.get() + ids.iter().flatten().count() as u64);
        }
        let line_feeds = chunk.iter().filter(|&&byte| byte == b'\n').count();
        earlier += line_feeds.saturating_sub(1);
    }
    Ok(())
}

/// Passes on stdin in whole lines, until `emit` returns false. Each chunk but the first begins with the line feed that has
/// ended the one before, so that only the start of the input decides its encoding. UTF-16 is one chunk.
fn read_chunks(emit: impl Fn(Vec<u8>) -> bool) -> Result<(), String> {
    let (mut pending, mut buffer) = (Vec::new(), vec![0; CHUNK_BYTES]);
    loop {
        let count = std::io::stdin()
            .read(&mut buffer)
            .map_err(|error| error.to_string())?;
        if count == 0 {
            emit(pending);
            return Ok(());
        }
        pending.extend(&buffer[..count]);
        let is_utf16 = matches!(pending[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
        let after_last = buffer[..count].iter().rev().position(|&byte| byte == b'\n');
        if let Some(after_last) = after_last.filter(|_| !is_utf16) {
            let rest = pending[pending.len() - after_last - 1..].to_vec();
            pending.truncate(pending.len() - after_last);
            if !emit(std::mem::replace(&mut pending, rest)) {
                return Ok(());
            }
        } else if pending.len() as u64 >= MOST_INPUT {
            return Err(
                "it has 64 MiB or more in UTF-16, or without a line feed; split it".to_owned(),
            );
        }
    }
}
