//! Makes a configuration equal to the wanted values in one guarded transaction, or shows the diff.

use std::fmt::Write;

use bytes::Bytes;
use clap::Args;
use quorate::config::{MAX_BYTES, MAX_KEYS};
use quorate::kv::{Compare, Comparison, Op, Txn};
use quorate::{Error, ErrorCode};
use quorate_server_base::bytes_json::to_hex;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::Kind;
use quorate_store::EtcdError;
use serde_json::{Value, json};

use super::super::output::bytes;
use super::super::{Context, failure, is};
use super::{Stored, Values, revision};
use crate::{Ending, usage};

/// Half of a server's default `--max-txn-ops`. A nested transaction may have as many operations as its parent leaves, so
/// this many of them, with this many operations each, fit.
const WIDTH: usize = 64;

#[derive(Args, Debug)]
#[group(id = "config-change")]
pub struct Options {
    /// Show the changes, with their values, and write nothing
    #[arg(long)]
    dry_run: bool,
    /// Exit with 8 unless the values are still those of this revision, such as a dry run's
    #[arg(long, value_name = "REVISION", value_parser = revision::<i64>)]
    if_revision: Option<i64>,
    #[command(flatten)]
    consent: crate::consent::Consent,
}

struct Change<'a> {
    key: &'a Bytes,
    old: Option<&'a Bytes>,
    new: Option<&'a Bytes>,
}

/// The name of a change, by whether the key exists before and after it.
pub(super) fn kind(existed: bool, exists: bool) -> &'static str {
    match (existed, exists) {
        (_, false) => "delete",
        (false, true) => "add",
        (true, true) => "update",
    }
}

impl Change<'_> {
    fn kind(&self) -> &'static str {
        kind(self.old.is_some(), self.new.is_some())
    }
}

pub(super) async fn apply(
    context: &Context,
    current: &Stored,
    wanted: &Values,
    options: &Options,
) -> Ending<()> {
    if let Some(revision) = options.if_revision {
        let expected = Stored::read(context, &current.prefix, Some(revision)).await?;
        if expected.values != current.values {
            return Err(conflict(&current.prefix, revision));
        }
    }
    check_size(&current.values, wanted)?;
    let changes = diff(&current.values, wanted);
    let deletions = changes.iter().filter(|change| change.new.is_none()).count();
    if deletions > 1 && !options.dry_run {
        let question = format!("Delete {deletions} keys under {:?}?", current.prefix);
        options.consent.confirm(&question).await?;
    }
    let mut revision = current.revision;
    if !changes.is_empty() {
        // A dry run sends it with a false comparison, to learn whether the server's limits and permissions allow it.
        let txn = transaction(current, &changes, options.dry_run);
        match context.client.txn(txn).await {
            Ok(_) if options.dry_run => {}
            Ok(result) if result.succeeded => revision = result.revision,
            Ok(_) => return Err(conflict(&current.prefix, current.revision)),
            // A reviewer needs only the right to read.
            Err(error) if options.dry_run && error.code() == ErrorCode::PermissionDenied => {
                warn("this user may not write these changes");
            }
            Err(error) => return Err(rejected(&error, changes.len())),
        }
    }
    let text = as_text(&changes, revision, options.dry_run);
    let json = as_json(&changes, revision, options.dry_run);
    context.printer.raw_or_json(text, &json)
}

fn diff<'a>(old: &'a Values, new: &'a Values) -> Vec<Change<'a>> {
    let added = new.keys().filter(|key| !old.contains_key(*key));
    let mut changes: Vec<_> = (old.keys().chain(added))
        .map(|key| Change {
            key,
            old: old.get(key),
            new: new.get(key),
        })
        .filter(|change| change.old != change.new)
        .collect();
    changes.sort_unstable_by_key(|change| change.key);
    changes
}

/// Rejects growth beyond what the SDKs accept.
fn check_size(current: &Values, wanted: &Values) -> Result<(), Failure> {
    let size = |values: &Values| -> usize { values.iter().map(|(k, v)| k.len() + v.len()).sum() };
    if wanted.len() <= MAX_KEYS.max(current.len()) && size(wanted) <= MAX_BYTES.max(size(current)) {
        return Ok(());
    }
    let message = format!(
        "nothing was written: a configuration has at most {MAX_KEYS} keys and {} MiB; split it into several prefixes",
        MAX_BYTES >> 20
    );
    Err(usage(message))
}

fn transaction(current: &Stored, changes: &[Change<'_>], dry_run: bool) -> Txn {
    let full = |key: &Bytes| [current.prefix.as_bytes(), &key[..]].concat();
    // No revision is below 0, so a dry run's comparison never holds.
    let before = if dry_run { 0 } else { current.revision + 1 };
    let no_put = Compare::mod_revision(current.prefix.as_str(), Comparison::Less, before).prefix();
    // A comparison over a range does not see deletions. Those of the keys that change matter most.
    let changed = changes.iter().filter(|c| c.old.is_some()).map(|c| c.key);
    let is_unchanged = |key: &&Bytes| changes.binary_search_by_key(key, |c| c.key).is_err();
    let existing = changed.chain(current.values.keys().filter(is_unchanged));
    let no_deletion = existing.map(|key| Compare::exists(full(key)));
    let operation = |change: &Change<'_>| match change.new {
        Some(value) => Op::put(full(change.key), value.to_vec()),
        None => Op::delete(full(change.key)),
    };
    let txn = Txn::new().when([no_put]).when(no_deletion.take(WIDTH - 1));
    if changes.len() <= WIDTH {
        return txn.then(changes.iter().map(operation));
    }
    let groups = changes.chunks(changes.len().div_ceil(WIDTH));
    txn.then(groups.map(|group| Op::txn(Txn::new().then(group.iter().map(operation)))))
}

fn conflict(prefix: &str, revision: i64) -> Failure {
    let message = format!("nothing was written: {prefix:?} has changed since revision {revision}");
    failure(&Error::new(ErrorCode::Conflict, message))
}

fn rejected(error: &Error, changes: usize) -> Failure {
    let has = |kind: Kind| kind.is_quoted_in(error.message());
    let limit = if is(error, EtcdError::TooManyOps) {
        "--max-txn-ops"
    } else if has(Kind::TooLarge)
        || has(Kind::MessageTooLarge)
        || is(error, EtcdError::AnswerTooLarge)
    {
        "--max-request-size (etcd: --max-request-bytes)"
    } else {
        return failure(error);
    };
    let message = format!(
        "nothing was written: the changes of {changes} keys do not fit into one transaction; raise the servers' \
         {limit}, or import parts that are each valid on their own"
    );
    usage(message)
}

/// Only a dry run shows values, since the output of a deployment often ends up in a log.
fn as_text(changes: &[Change<'_>], revision: i64, dry_run: bool) -> String {
    let mut text = String::new();
    for change in changes {
        let key = printable(&String::from_utf8_lossy(change.key), usize::MAX);
        let _ = writeln!(text, "{} {key}", change.kind());
        if dry_run {
            write_lines(&mut text, &lines(change.old), &lines(change.new));
        }
    }
    let keys = match changes.len() {
        1 => "1 key".to_owned(),
        count => format!("{count} keys"),
    };
    text + &match (changes.is_empty(), dry_run) {
        (true, _) => format!("no changes at revision {revision}"),
        (false, true) => format!(
            "dry run: {keys} would change; to apply exactly this, use --if-revision {revision}"
        ),
        (false, false) => format!("{keys} changed in revision {revision}"),
    }
}

fn lines(value: Option<&Bytes>) -> Vec<String> {
    let line = |line: &str| printable(line, usize::MAX);
    value.map_or_else(Vec::new, |value| match str::from_utf8(value) {
        Ok(text) => text.split('\n').map(line).collect(),
        Err(_) => vec![format!("hex {}", to_hex(value))],
    })
}

/// The lines from the first to the last that differs.
fn write_lines(text: &mut String, mut old: &[String], mut new: &[String]) {
    while !old.is_empty() && old.first() == new.first() {
        (old, new) = (&old[1..], &new[1..]);
    }
    while !old.is_empty() && old.last() == new.last() {
        (old, new) = (&old[..old.len() - 1], &new[..new.len() - 1]);
    }
    for (sign, lines) in [('-', old), ('+', new)] {
        for line in lines {
            let _ = writeln!(text, "  {sign} {line}");
        }
    }
}

fn as_json(changes: &[Change<'_>], revision: i64, dry_run: bool) -> Value {
    let changes = changes.iter().map(|change| {
        let mut object = json!({ "change": change.kind(), "key": bytes(change.key) });
        if dry_run {
            object["old"] = change.old.map(|value| bytes(value)).into();
            object["new"] = change.new.map(|value| bytes(value)).into();
        }
        object
    });
    json!({ "revision": revision, "dry_run": dry_run, "changes": changes.collect::<Vec<_>>() })
}
