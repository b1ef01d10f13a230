//! `quorate get`, `put`, `del` and `watch`: the key-value store.

use std::io::Read;

use clap::Args;
use quorate::ErrorCode;
use quorate::kv::{KeyValue, PutOptions, RangeOptions};
use quorate::watch::{EventKind, WatchOptions};
use quorate_server_base::failure::{Exit, Failure};
use quorate_types::input;
use serde_json::json;

use super::command::Signals;
use super::lease::{self, LeaseId};
use super::output::{Field, Format, bytes};
use super::scan::Scan;
use super::{Context, Ending, failed, failure};

#[derive(Args, Debug)]
pub struct GetArguments {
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
    /// Print only the keys, one per line. In JSON, leave out the values
    #[arg(long)]
    keys_only: bool,
}

pub(super) async fn get(context: &Context, arguments: GetArguments) -> Ending<()> {
    let key = arguments.key.as_str();
    let (range, missing) = if arguments.prefix {
        (RangeOptions::prefix(key), "no keys found with prefix")
    } else {
        (RangeOptions::key(key), "key not found:")
    };
    let mut scan = Scan::new(range);
    scan.revision = arguments.revision.unwrap_or(0);
    scan.remaining = arguments.limit.filter(|&limit| limit > 0).map(u64::from);
    scan.stale = arguments.stale;
    scan.keys_only = arguments.keys_only;
    let printer = &context.printer;
    let is_table = printer.format() == Format::Table;
    let (mut kvs, mut is_found) = (Vec::new(), false);
    while let Some(page) = scan.next(context).await? {
        is_found |= !page.is_empty();
        if is_table && arguments.keys_only && !page.is_empty() {
            printer.keys(page.iter().map(|kv| &kv.key[..]))?;
        } else {
            kvs.extend(page);
        }
    }
    if !is_found {
        return Err(Failure::new(Exit::NotFound, format!("{missing} {key:?}")));
    }
    match &kvs[..] {
        [] => {}
        // The value and nothing else: what a script wants.
        [kv] if is_table && !arguments.prefix => printer.raw(&kv.value)?,
        _ => {
            let mut fields = FIELDS.to_vec();
            fields.retain(|(name, _)| !arguments.keys_only || *name != "value");
            printer.list(&fields, &kvs)?;
        }
    }
    Ok(())
}

const FIELDS: [Field<KeyValue>; 6] = [
    ("key", |kv| bytes(&kv.key)),
    ("value", |kv| bytes(&kv.value)),
    ("version", |kv| kv.version.into()),
    ("create_revision", |kv| kv.create_revision.into()),
    ("mod_revision", |kv| kv.mod_revision.into()),
    ("lease", |kv| kv.lease.into()),
];

#[derive(Args, Debug)]
pub struct PutArguments {
    /// Key to set
    key: String,
    /// Value to store, or - to read it from stdin
    value: String,
    /// Attach the key to this lease, so that it is deleted when the lease ends
    #[arg(long, value_name = "ID", value_parser = LeaseId::parse)]
    lease: Option<LeaseId>,
}

pub(super) async fn put(context: &Context, arguments: PutArguments) -> Ending<()> {
    let value = match arguments.value.as_str() {
        "-" => standard_input()?,
        value => value.as_bytes().to_vec(),
    };
    let lease = match arguments.lease {
        Some(id) => id.resolve(context).await?,
        None => 0,
    };
    let options = PutOptions::new().lease(lease);
    let put = context.client.put_with(arguments.key, value, options).await;
    let put = put.map_err(|error| match error.code() {
        ErrorCode::NotFound => lease::not_found(lease),
        _ => failure(&error),
    })?;
    context.printer.step(
        &[&format!("revision {}", put.revision)],
        &json!({ "revision": put.revision }),
    )
}

/// More than any server takes: enough to be refused there with the right words.
pub(super) const MOST_INPUT: u64 = 64 * 1024 * 1024;

pub(super) fn standard_input() -> Result<Vec<u8>, Failure> {
    let mut value = Vec::new();
    std::io::stdin()
        .lock()
        .take(MOST_INPUT)
        .read_to_end(&mut value)
        .map_err(|error| failed(format!("cannot read stdin: {error}")))?;
    Ok(value)
}

#[derive(Args, Debug)]
pub struct DelArguments {
    /// Key to delete
    key: String,
    /// Delete all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    #[command(flatten)]
    consent: crate::consent::Consent,
}

pub(super) async fn del(context: &Context, arguments: DelArguments) -> Ending {
    let key = arguments.key.as_str();
    let deleted = if arguments.prefix {
        let question = format!("Delete all keys that start with {key:?}?");
        arguments.consent.confirm(&question).await?;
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
pub struct WatchArguments {
    /// Key to watch
    key: String,
    /// Watch all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Start at this revision, replaying past events [default: only new events]
    #[arg(long, value_name = "REVISION")]
    revision: Option<i64>,
}

pub(super) async fn watch(context: &Context, arguments: WatchArguments) -> Ending<()> {
    let mut signals = Signals::catch()?;
    let mut options = WatchOptions::new();
    if arguments.prefix {
        options = options.prefix();
    }
    if let Some(revision) = arguments.revision {
        options = options.start_revision(revision);
    }
    let batches = context.client.start_watch(arguments.key.as_str(), options);
    let mut batches = batches.map_err(|error| failure(&error))?;
    while let Some(Some(batch)) = signals.interrupt(batches.next()).await {
        let batch = batch.map_err(|error| failure(&error))?;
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
    Ok(())
}
