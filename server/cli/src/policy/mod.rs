//! `quorate policy`: traffic policies.
//!
//! `change`: apply, delete, rollback and diff; `read`: get, list, history, explain, and the offline commands;
//! `status`: which clients have a policy in force.

mod change;
mod read;
mod status;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_policy::Scope;
use quorate_proto::v1::ServiceKey;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::printable::printable;
use quorate_server_catalog::policies::file::MAX_FILE_BYTES;
use quorate_server_catalog::policies::{key_of, scope_of};

use super::input_file::{file_name, read_text};
use super::output::Printer;
use super::{Connection, Ending, Group, failure, revision};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate policy apply orders.yaml --dry-run
      Show what would change, how recent traffic would shift, and which routes would be empty
  quorate policy apply orders.yaml --wait --why 'canary 1.5'
      Store the policy, and wait until every connected client has it in force
  quorate policy explain shop/orders --caller shop/web --method GET --path /reports
      Show the way of one call
  quorate policy rollback shop/orders
      Restore the previous revision

SERVICE is a name in --namespace, or NAMESPACE/NAME. 'NAMESPACE/*' is the defaults of a namespace. Without a \
subcommand, the policies of all namespaces are listed.";

#[derive(Debug, Subcommand)]
pub enum PolicyCommand {
    /// Store the documents of a file: all of them, or none
    Apply {
        /// YAML documents separated by ---, or JSON; - reads stdin
        file: PathBuf,
        #[command(flatten)]
        options: change::Options,
    },
    /// Print a policy as its author wrote it
    Get {
        /// The service, or NAMESPACE/*
        service: String,
        /// Print this revision instead of the current one
        #[arg(long, value_name = "REVISION", value_parser = revision::<u64>)]
        revision: Option<u64>,
        /// Print what clients receive: JSON, with the namespace's defaults and a rollout's split
        #[arg(long, conflicts_with = "revision")]
        effective: bool,
    },
    /// List the policies of all namespaces, or of a --namespace other than default
    List,
    /// Compare a file with the stored policies, or two revisions of a policy
    Diff(change::DiffArguments),
    /// List the revisions of a policy, with their authors, and the steps of its latest rollout
    History {
        /// The service, or NAMESPACE/*
        service: String,
    },
    /// Restore an earlier revision of a policy, as a new revision
    Rollback {
        /// The service, or NAMESPACE/*
        service: String,
        /// Revision to restore [default: the newest one with other settings]
        #[arg(long, value_name = "REVISION", value_parser = revision::<u64>)]
        to: Option<u64>,
        /// Fail instead of asking if a route that has traffic would be empty
        #[arg(long)]
        fail_if_empty: bool,
        #[command(flatten)]
        options: change::Options,
    },
    /// Delete a policy; its history stays
    Delete {
        /// The service, or NAMESPACE/*
        service: String,
        #[command(flatten)]
        options: change::Options,
    },
    /// Show which connected clients have a policy in force
    Status {
        /// The service, or NAMESPACE/* for all services of a namespace
        service: String,
        #[command(flatten)]
        waiting: status::Waiting,
    },
    /// Show the way of one call: route, lane, split, zone, caller lists and limits
    Explain(read::ExplainArguments),
    /// Check policy files without a server
    Validate {
        /// The files; - reads stdin. Include the namespace defaults that they rely on
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Print the JSON Schema of a policy document
    Schema,
}

pub(super) async fn run(Group { action, connection }: Group<PolicyCommand>) -> Ending {
    let connection = &connection;
    let key = |name: String| scope(connection, &name).map(|scope| key_of(&scope));
    match action.unwrap_or(PolicyCommand::List) {
        PolicyCommand::Apply { file, options } => change::apply(connection, &file, options).await,
        PolicyCommand::Get {
            service,
            revision,
            effective,
        } => read::get(connection, key(service)?, revision.unwrap_or(0), effective).await,
        PolicyCommand::List => read::list(connection).await,
        PolicyCommand::Diff(arguments) => return change::diff(connection, arguments).await,
        PolicyCommand::History { service } => read::history(connection, key(service)?).await,
        PolicyCommand::Rollback {
            service,
            to,
            fail_if_empty,
            options,
        } => change::rollback(connection, key(service)?, to, fail_if_empty, options).await,
        PolicyCommand::Delete { service, options } => {
            change::delete(connection, key(service)?, options).await
        }
        PolicyCommand::Status { service, waiting } => {
            status::run(connection, key(service)?, waiting).await
        }
        PolicyCommand::Explain(arguments) => read::explain(connection, arguments).await,
        PolicyCommand::Validate { files } => read::validate(connection, &files),
        PolicyCommand::Schema => {
            let schema = quorate_policy::SCHEMA.trim_end();
            Printer::new(connection.output).raw(schema.as_bytes())
        }
    }?;
    Ok(0.into())
}

fn scope(connection: &Connection, name: &str) -> Result<Scope, Failure> {
    Scope::parse(name, &connection.namespace).map_err(|error| failure(&error))
}

/// `NAMESPACE/NAME`, which the commands accept again.
fn name(key: Option<&ServiceKey>) -> String {
    scope_of(key)
        .map(|scope| scope.to_string())
        .unwrap_or_default()
}

/// Prints text for people, line by line, with its control characters escaped.
fn print(connection: &Connection, text: &str) -> Result<(), Failure> {
    let line = |line: &str| {
        let cells = line.split('\t').map(|cell| printable(cell, usize::MAX));
        cells.collect::<Vec<_>>().join("\t")
    };
    let lines: Vec<String> = text.lines().map(line).collect();
    Printer::new(connection.output).raw(lines.join("\n").as_bytes())
}

/// The text of a file, or of stdin for `-`.
fn read_file(path: &Path) -> Result<String, Failure> {
    read_text(path, "policy", MAX_FILE_BYTES)
}

/// Prints each line of a rejection on stderr, after the name of what was rejected.
fn print_problems(subject: &str, message: &str) {
    message
        .lines()
        .for_each(|line| warn(format!("{subject}: {line}")));
}
