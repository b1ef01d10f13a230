//! `quorate config`: the keys under a prefix as one configuration. `super::documents` has its other commands.
//!
//! `document`: the file of export and import; `change`: the diff and its transaction; `history`: past changes;
//! `recipe_keys`: the keys that must not be changed.

mod change;
mod document;
mod history;
mod recipe_keys;

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;
use clap::{Args, Subcommand};
use quorate::ErrorCode;
use quorate::config::{MAX_BYTES, directory, read_prefix};
use quorate_server_base::failure::{Exit, Failure, warn};

use super::input_file::{file_name, read_text};
use super::{Context, Ending, Required, failed, failure, revision, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate config publish orders.yaml -n shop --schema orders.schema.json --why 'raise the limit'
      Check a file, and make it the current version of the document shop/orders.yaml
  quorate config publish orders.yaml -n shop --steps 10,50 --wait
      Release it in steps; the server takes it back if the programs that get it do worse
  quorate config status shop/orders.yaml
      Show who has which version, and who rejects it
  quorate config revert shop/orders.yaml
      Go back to the version before, or undo a deletion
  quorate config search db1.internal -n '*'
      Find the documents that mention a host
  quorate config watch shop/nginx.conf /etc/nginx/nginx.conf -- nginx -s reload
      Keep a file current
  quorate config export shop/config > shop.json
      Save the keys under shop/config/ as a JSON object
  quorate config import shop/config shop.json --prune --dry-run
      Show what it takes to make the keys equal to the file
  quorate config history shop/config --values
      List the latest changes
  quorate config rollback shop/config
      Undo the latest change

With --wait, the exit code is 0 when every listener has the version, 11 if it was rolled back or is rejected, 12 if \
the release is paused, and 8 after --timeout. A failed --if-version exits with 8 too.

export, import, history and rollback work on plain keys. PREFIX is a directory: app means app/, and does not include app2. An import or a rollback is one transaction. It exits \
with 8 if another client changes the configuration meanwhile. Keys that have a lease, such as those of locks, are left \
out. A prefix that has the keys of a queue or a scheduled job cannot be imported into or rolled back.";

/// A prefix that has outgrown what the SDKs accept must still be readable, so that it can be repaired.
const SIZE_FACTOR: usize = 10;

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    #[command(flatten)]
    Document(Box<super::documents::Command>),
    /// Print the keys under a prefix as a JSON object; exits with 6 if there are none
    Export {
        #[command(flatten)]
        prefix: Prefix,
        /// Export this revision [default: the latest]
        #[arg(long, value_name = "REVISION", value_parser = revision::<i64>)]
        revision: Option<i64>,
        /// Print the values as the JSON that they contain, instead of as strings
        #[arg(long)]
        json_values: bool,
    },
    /// Write the keys of a JSON object under a prefix: all of them, or none
    Import {
        #[command(flatten)]
        prefix: Prefix,
        /// A JSON object of keys without the prefix, and their values; - reads stdin
        file: PathBuf,
        /// Store every value as JSON, so that strings keep their quotes. For programs that decode JSON
        #[arg(long)]
        json_values: bool,
        /// Also delete the keys that are not in the file
        #[arg(long)]
        prune: bool,
        #[command(flatten)]
        options: change::Options,
    },
    /// List the changes under a prefix, newest first, back to the last compaction; exits with 6 if it has neither keys nor changes
    History {
        #[command(flatten)]
        prefix: Prefix,
        #[command(flatten)]
        options: history::Options,
    },
    /// Restore the keys under a prefix to an earlier revision, as a new revision
    Rollback {
        #[command(flatten)]
        prefix: Prefix,
        /// Revision to restore [default: the one before the latest change]
        #[arg(long, value_name = "REVISION", value_parser = revision::<i64>)]
        to: Option<i64>,
        #[command(flatten)]
        options: change::Options,
    },
}

#[derive(Args, Debug)]
pub struct Prefix {
    /// The directory of the keys, such as shop/config
    #[arg(value_parser = directory)]
    prefix: String,
}

/// Values by their keys, which do not include the prefix.
type Values = BTreeMap<Bytes, Bytes>;

/// A configuration at one revision.
struct Stored {
    prefix: String,
    revision: i64,
    values: Values,
    /// The revision of the newest value; 0 without any.
    last_put: i64,
    /// The number of keys that are left out because they have a lease.
    leased: usize,
}

impl Stored {
    async fn read(context: &Context, prefix: &str, revision: Option<i64>) -> Result<Self, Failure> {
        let read = read_prefix(&context.client, prefix, revision.unwrap_or(0), SIZE_FACTOR).await;
        let read = read.map_err(|error| match (error.code(), revision) {
            (ErrorCode::OutOfRange, Some(revision)) => failed(format!(
                    "cannot read revision {revision}: {error} (out_of_range): 'quorate config history' lists the \
                     revisions that are kept"
                ),
            ),
            _ => failure(&error),
        })?;
        let permanent = || read.kvs.iter().filter(|kv| kv.lease == 0);
        let values: Values = permanent()
            .filter(|kv| kv.key.starts_with(prefix.as_bytes()))
            .map(|kv| (kv.key.slice(prefix.len()..), kv.value.clone()))
            .collect();
        Ok(Self {
            prefix: prefix.to_owned(),
            revision: read.revision,
            last_put: permanent().map(|kv| kv.mod_revision).max().unwrap_or(0),
            leased: read.kvs.len() - values.len(),
            values,
        })
    }

    /// Reads values that a change replaces or restores.
    async fn read_for_change(
        context: &Context,
        prefix: &str,
        revision: Option<i64>,
    ) -> Result<Self, Failure> {
        let stored = Self::read(context, prefix, revision).await?;
        let source = format!("the prefix at revision {}", stored.revision);
        recipe_keys::refuse(prefix, &stored.values, &source)?;
        Ok(stored)
    }

    /// Fails if there is no key.
    fn existing(self, advice: &str) -> Result<Self, Failure> {
        if !self.values.is_empty() {
            return Ok(self);
        }
        let (prefix, revision) = (&self.prefix, self.revision);
        let message = format!("no keys under {prefix:?} at revision {revision}; {advice}");
        Err(Failure::new(Exit::NotFound, message))
    }
}

pub(super) async fn run(context: &Context, arguments: Required<ConfigCommand>) -> Ending<()> {
    match arguments.action {
        ConfigCommand::Document(command) => {
            Box::pin(super::documents::run(context, *command)).await
        }
        ConfigCommand::Export {
            prefix: Prefix { prefix },
            revision,
            json_values,
        } => {
            let stored = Stored::read(context, &prefix, revision).await?;
            export(context, &stored.existing("check the prefix")?, json_values)
        }
        ConfigCommand::Import {
            prefix: Prefix { prefix },
            file,
            json_values,
            prune,
            options,
        } => {
            // An escape in a JSON string takes up to six bytes.
            let text = read_text(&file, "configuration", 6 * MAX_BYTES)?;
            let invalid = |why: &str| {
                let message = format!("cannot import {}: {why}", file_name(&file));
                usage(message)
            };
            let imported = document::parse(&text, json_values).map_err(|why| invalid(&why))?;
            let current = Stored::read_for_change(context, &prefix, None).await?;
            recipe_keys::refuse(&prefix, &imported, "the file")?;
            // An export has the empty key if the prefix itself is a key.
            let empty = Bytes::new();
            if imported.contains_key(&empty) && !current.values.contains_key(&empty) {
                return Err(invalid("a key is empty; give it a name, or remove it"));
            }
            if let Some(key) = document::first_to_stop_being_json(&current.values, &imported) {
                warn(format!(
                    "every value under {prefix:?} is JSON, but the new one of {key:?} is not; if programs decode them, \
                     use --json-values"
                ));
            }
            let wanted = document::merge(&current.values, imported, prune, json_values);
            change::apply(context, &current, &wanted, &options).await
        }
        ConfigCommand::History {
            prefix: Prefix { prefix },
            options,
        } => history::list(context, &prefix, &options).await,
        ConfigCommand::Rollback {
            prefix: Prefix { prefix },
            to,
            options,
        } => {
            let current = Stored::read_for_change(context, &prefix, None).await?;
            let to = match to {
                Some(to) => to,
                None => history::latest_change(context, &current).await? - 1,
            };
            let wanted = Stored::read_for_change(context, &prefix, Some(to)).await?;
            let wanted = wanted.existing("to delete all keys, use 'quorate del --prefix'")?;
            change::apply(context, &current, &wanted.values, &options).await
        }
    }
}

fn export(context: &Context, stored: &Stored, json_values: bool) -> Ending<()> {
    let text = document::render(&stored.values, json_values).map_err(failed)?;
    let unnamed = stored.values.keys().filter(|key| !document::is_named(key));
    for (count, reason) in [
        (stored.leased, "have a lease"),
        (unnamed.count(), "are not UTF-8"),
    ] {
        if count > 0 {
            warn(format!("left out the keys that {reason}: {count}"));
        }
    }
    if let Some(key) = recipe_keys::find(&stored.prefix, &stored.values) {
        warn(format!(
            "{key:?} is a key of a queue or a scheduled job, so this export cannot be imported; check the prefix"
        ));
    }
    context.printer.raw(text.as_bytes())
}
