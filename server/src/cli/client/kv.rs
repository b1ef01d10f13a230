//! `quorate get`, `put`, `del` and `watch`: the key-value store.

use std::io::Read;

use clap::Args;
use quorate::kv::{KeyValue, RangeOptions};
use quorate::watch::{EventKind, WatchOptions};
use quorate_types::input;
use serde_json::{Value, json};

use super::command::Signals;
use super::output::{Format, bytes};
use super::{Context, Ending, failure};
use crate::failure::{Exit, Failure};

#[derive(Args, Debug)]
pub(crate) struct GetArguments {
    /// Key to read
    key: String,
    /// Read all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Read at this revision [default: the latest]
    #[arg(long, value_name = "REVISION")]
    revision: Option<i64>,
    /// Maximum number of keys to return; requires --prefix [default: no limit]
    #[arg(long, value_name = "COUNT", value_parser = input::count::<u32>, requires = "prefix")]
    limit: Option<u32>,
    /// Use a serializable read, which needs no quorum but can return stale data
    #[arg(long)]
    stale: bool,
}

pub(super) async fn get(context: &Context, arguments: GetArguments) -> Ending {
    let kvs = read(context, &arguments).await?;
    if kvs.is_empty() {
        let what = if arguments.prefix {
            "no keys found with prefix"
        } else {
            "key not found:"
        };
        return Err(Failure::new(
            Exit::NotFound,
            format!("{what} {:?}", arguments.key),
        ));
    }
    match (context.printer.format(), arguments.prefix) {
        // The value and nothing else: what a script wants.
        (Format::Table, false) => context.printer.raw(&kvs[0].value)?,
        _ => context
            .printer
            .rows(&COLUMNS, kvs.iter().map(|kv| row(kv).to_vec()).collect())?,
    }
    Ok(0.into())
}

/// Reads the keys. If the server cuts a page short of the limit, the rest is read at the same revision.
async fn read(context: &Context, arguments: &GetArguments) -> Result<Vec<KeyValue>, Failure> {
    let key = arguments.key.as_bytes();
    let mut options = if arguments.prefix {
        RangeOptions::prefix(key)
    } else {
        RangeOptions::key(key)
    };
    let mut revision = arguments.revision.unwrap_or(0);
    let mut limit = arguments.limit.unwrap_or(0);
    let mut kvs = Vec::new();
    loop {
        options = options.revision(revision).limit(limit);
        if arguments.stale {
            options = options.serializable();
        }
        let page = context.call(context.client.range(options)).await?;
        // Fewer than the limit if the prefix ends first. The next page has no end of its own.
        let available = limit.min(u32::try_from(page.count).unwrap_or(u32::MAX));
        limit = available.saturating_sub(u32::try_from(page.kvs.len()).unwrap_or(u32::MAX));
        kvs.extend(page.kvs);
        match kvs.last() {
            Some(last) if page.more && limit > 0 => {
                options = RangeOptions::from([&last.key[..], b"\0"].concat());
            }
            _ => return Ok(kvs),
        }
        if revision <= 0 {
            revision = page.revision;
        }
    }
}

const COLUMNS: [&str; 6] = [
    "key",
    "value",
    "version",
    "create_revision",
    "mod_revision",
    "lease",
];

fn row(kv: &KeyValue) -> [Value; 6] {
    [
        bytes(&kv.key),
        bytes(&kv.value),
        kv.version.into(),
        kv.create_revision.into(),
        kv.mod_revision.into(),
        kv.lease.into(),
    ]
}

#[derive(Args, Debug)]
pub(crate) struct PutArguments {
    /// Key to set
    key: String,
    /// Value to store, or - to read it from stdin
    value: String,
}

pub(super) async fn put(context: &Context, arguments: PutArguments) -> Ending {
    let value = match arguments.value.as_str() {
        "-" => standard_input()?,
        value => value.as_bytes().to_vec(),
    };
    let put = context
        .call(context.client.put(arguments.key.as_str(), value))
        .await?;
    context.printer.step(
        &[&format!("revision {}", put.revision)],
        &json!({ "revision": put.revision }),
    )?;
    Ok(0.into())
}

/// More than any server takes: enough to be refused there with the right words.
const MOST_INPUT: u64 = 64 * 1024 * 1024;

fn standard_input() -> Result<Vec<u8>, Failure> {
    let mut value = Vec::new();
    std::io::stdin()
        .lock()
        .take(MOST_INPUT)
        .read_to_end(&mut value)
        .map_err(|error| Failure::new(Exit::Failed, format!("cannot read stdin: {error}")))?;
    Ok(value)
}

#[derive(Args, Debug)]
pub(crate) struct DelArguments {
    /// Key to delete
    key: String,
    /// Delete all keys that start with KEY
    #[arg(long)]
    prefix: bool,
}

pub(super) async fn del(context: &Context, arguments: DelArguments) -> Ending {
    let key = arguments.key.as_str();
    let deleted = if arguments.prefix {
        context.call(context.client.delete_prefix(key)).await?
    } else {
        context.call(context.client.delete(key)).await?
    };
    context.printer.step(
        &[&format!("{deleted} deleted")],
        &json!({ "deleted": deleted }),
    )?;
    if deleted == 0 {
        return Ok((Exit::NotFound as u8).into());
    }
    Ok(0.into())
}

#[derive(Args, Debug)]
pub(crate) struct WatchArguments {
    /// Key to watch
    key: String,
    /// Watch all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Start at this revision, replaying past events [default: only new events]
    #[arg(long, value_name = "REVISION")]
    revision: Option<i64>,
}

pub(super) async fn watch(context: &Context, arguments: WatchArguments) -> Ending {
    let mut signals = Signals::catch()?;
    let mut options = WatchOptions::new();
    if arguments.prefix {
        options = options.prefix();
    }
    if let Some(revision) = arguments.revision {
        options = options.start_revision(revision);
    }
    let batches = context.client.watch(arguments.key.as_str(), options);
    let mut batches = batches.map_err(|error| failure(&error))?;
    loop {
        let batch = tokio::select! {
            batch = batches.next() => batch,
            _ = signals.next() => return Ok(0.into()),
        };
        let batch = match batch {
            Some(Ok(batch)) => batch,
            Some(Err(error)) => return Err(failure(&error)),
            None => return Ok(0.into()),
        };
        for event in &batch.events {
            let kv = &event.kv;
            let key = String::from_utf8_lossy(&kv.key);
            let value = String::from_utf8_lossy(&kv.value);
            let (kind, fields): (_, &[&str]) = match event.kind {
                EventKind::Put => ("put", &["PUT", &key, &value]),
                EventKind::Delete => ("delete", &["DELETE", &key]),
            };
            context.printer.step(
                fields,
                &json!({
                    "kind": kind,
                    "key": bytes(&kv.key),
                    "value": bytes(&kv.value),
                    "revision": kv.mod_revision,
                }),
            )?;
        }
    }
}
