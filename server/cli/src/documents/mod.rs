//! The commands of `quorate config` for configuration documents.
//!
//! `publish`: new versions; `directory`: `push` and `pull`; `drift`: what differs from a directory; `actions`: all other changes; `read`: versions and diffs;
//! `status`: listeners, and `--wait`; `watch`: a file that is kept current; `reload`: its command; `files`: reading and replacing files;
//! `search`: a text in all documents.
//! `caution`: the warnings before a deletion or a revert.

mod actions;
mod caution;
mod directory;
mod drift;
mod files;
mod publish;
mod read;
mod reload;
mod search;
mod status;
mod watch;

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate::ErrorCode;
use quorate_proto::v1::{ConfigAction, ServiceKey, Signature};
use quorate_server_admin::{Admin, Call};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::printable::printable;
use quorate_types::input;

use self::actions::{Action, act};
pub(crate) use self::read::all_with_drift;
use super::admin::once_with;
use super::{Context, Ending, failure, positive};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Check a file, and store it as a version of a document
    Publish(publish::Publish),
    /// Publish the files of a directory as the documents of --namespace: all of them, or none
    Push(directory::Push),
    /// Write the current documents of --namespace into a directory, without the values of secrets
    Pull(directory::Pull),
    /// List the documents of --namespace, which may be '*'
    List,
    /// Find the documents of --namespace, which may be '*', that mention a text; exits with 6 if none does
    Search(search::Search),
    /// Print a document as its author wrote it
    Get(read::Get),
    /// List the versions of a document, with their authors
    Versions(Name),
    /// Compare two versions of a document, or the current one with a file
    Diff(read::Diff),
    /// Show which listeners have which version, and the progress of a release
    Status(status::Status),
    /// Approve a draft that another user has written
    Approve {
        #[command(flatten)]
        action: Action,
        /// The version that you have reviewed
        #[arg(value_parser = version, conflicts_with = "if_version")]
        version: u64,
    },
    /// Delete a document's draft
    Discard(Action),
    /// Release a document's draft, in steps
    Release(actions::Release),
    /// Stay at the current step of a release. A version that fails is still rolled back
    Pause(Action),
    /// Continue a paused release, and hold its step again
    Resume(actions::Awaited),
    /// Go to the next step of a release without waiting for evidence
    Promote {
        #[command(flatten)]
        awaited: actions::Awaited,
        /// Make the version current for all listeners
        #[arg(long)]
        full: bool,
    },
    /// End a release, or Nacos's gray versions, and give their listeners the current version again
    Abort(Action),
    /// Make a copy of an earlier version current; also undoes a deletion
    Revert(actions::Revert),
    /// Delete a document, and name the programs that still listen. Its versions stay, and running programs keep their values
    Delete(actions::Delete),
    /// Have a second user approve each version of a document
    RequireApproval {
        #[command(flatten)]
        action: Action,
        /// Stop requiring it. Needs the role root
        #[arg(long)]
        off: bool,
    },
    /// Keep a file equal to a document, and run a command after each change
    Watch(watch::Watch),
}

#[derive(Args, Debug)]
pub struct Name {
    /// The document: NAME in --namespace, or NAMESPACE/NAME
    document: String,
}

#[derive(Args, Debug)]
pub(super) struct Profiles {
    /// Merge the sections of these profiles, such as prod,eu [default: the text has all sections]
    #[arg(long = "profiles", visible_alias = "profile", value_name = "PROFILES")]
    profiles: Vec<String>,
}

impl Name {
    fn key(&self, context: &Context) -> Result<ServiceKey, Failure> {
        key(&self.document, &context.connection.namespace)
    }
}

fn key(name: &str, namespace: &str) -> Result<ServiceKey, Failure> {
    let name = input::trim(name);
    let key = quorate_policy::parse_service(name, namespace);
    let renamed = |error: quorate::Error| {
        quorate::Error::new(
            error.code(),
            error.message().replacen("service", "document", 1),
        )
    };
    Ok((&key.map_err(|error| failure(&renamed(error)))?).into())
}

fn version(text: &str) -> Result<u64, String> {
    let number = input::trim(text).trim_start_matches(['v', 'V']);
    positive(number, "versions start at 1")
}

/// Sends a change only once. A conflict has the exit code of somebody else being first.
async fn send<T>(context: &Context, call: impl FnOnce(Admin) -> Call<T>) -> Result<T, Failure> {
    let call = |server| async {
        match call(server).await {
            Err(error) if error.code() == ErrorCode::Conflict => {
                Ok(Err(Failure::new(Exit::NotAcquired, error.message())))
            }
            result => result.map(Ok),
        }
    };
    once_with(&context.connection, Duration::ZERO, call).await?
}

fn print_warnings(key: &ServiceKey, warnings: &[String]) {
    for warning in warnings {
        warn(format!(
            "{}: {}",
            quorate_documents::json::full_name(key),
            printable(warning, 2_000)
        ));
    }
}

/// The user who has signed, or else the name that was given.
fn signer(Signature { user, by, .. }: Signature) -> String {
    if user.is_empty() { by } else { user }
}

/// With control characters escaped, other than tabs.
fn print_diff(context: &Context, diff: &str) -> Result<(), Failure> {
    let escaped = |line: &str| {
        Vec::from_iter(line.split('\t').map(|part| printable(part, usize::MAX))).join("\t")
    };
    diff.lines()
        .try_for_each(|line| context.printer.raw(escaped(line).as_bytes()))
}

pub(super) async fn run(context: &Context, command: Command) -> Ending<()> {
    let request = match command {
        Command::Publish(given) => return Box::pin(publish::publish(context, given)).await,
        Command::Push(given) => return Box::pin(directory::push(context, given)).await,
        Command::Pull(given) => return Box::pin(directory::pull(context, given)).await,
        Command::List => return Box::pin(read::list(context)).await,
        Command::Search(given) => return Box::pin(search::search(context, given)).await,
        Command::Get(given) => return Box::pin(read::get(context, given)).await,
        Command::Versions(name) => return Box::pin(read::versions(context, name)).await,
        Command::Diff(given) => return Box::pin(read::diff(context, given)).await,
        Command::Status(given) => return Box::pin(status::status(context, given)).await,
        Command::Watch(given) => return Box::pin(watch::watch(context, given)).await,
        Command::Approve { action, version } => action.to(ConfigAction::Approve).of(Some(version)),
        Command::Discard(action) => action.to(ConfigAction::Discard),
        Command::Release(given) => given.into(),
        Command::Pause(action) => action.to(ConfigAction::Pause),
        Command::Resume(awaited) => awaited.to(ConfigAction::Resume),
        Command::Promote { awaited, full } if full => awaited.to(ConfigAction::PromoteFull),
        Command::Promote { awaited, .. } => awaited.to(ConfigAction::Promote),
        Command::Abort(action) => action.to(ConfigAction::Abort),
        Command::Revert(given) => given.into(),
        Command::Delete(given) => given.into(),
        Command::RequireApproval { action, off: true } => action.to(ConfigAction::WaiveApproval),
        Command::RequireApproval { action, .. } => action.to(ConfigAction::RequireApproval),
    };
    Box::pin(act(context, request)).await
}
