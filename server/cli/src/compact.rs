//! `quorate compact`: discards old revisions of the key-value store.

use clap::{ArgGroup, Args, value_parser};
use quorate::kv::RangeOptions;
use quorate_proto::etcdserverpb::CompactionRequest;
use quorate_server_base::failure::{Failure, warn};
use quorate_store::EtcdError;
use serde_json::json;

use super::reach::first;
use super::{Context, Ending, admin, failure, progress, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate compact --keep 10000
      Keep the last 10,000 revisions of history
  quorate compact --all
      Keep only the current value of each key
  quorate compact 4200
      Discard the history before revision 4200

Compaction applies to the whole cluster and cannot be undone. It never removes a key's current value. Reads and \
watches from a discarded revision fail, so keep enough history for watchers that reconnect. The servers free the \
space in the background, and a NOSPACE alarm then clears by itself. It is not an error if the history is already \
compacted that far. To compact regularly, see --auto-compaction-retention in 'quorate serve --help'.";

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("extent").required(true).args(["revision", "keep", "all"]))]
pub struct CompactArguments {
    /// Oldest revision that stays readable
    #[arg(allow_negative_numbers = true, value_parser = value_parser!(i64).range(1..))]
    revision: Option<i64>,
    /// Keep this many revisions before the current one
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true, value_parser = value_parser!(i64).range(0..))]
    keep: Option<i64>,
    /// Discard all history before the current revision
    #[arg(long)]
    all: bool,
    /// Wait until the first reachable server has freed the space, as etcdctl's --physical does
    #[arg(long, alias = "physical")]
    wait: bool,
    #[command(flatten)]
    consent: crate::consent::Consent,
}

pub(super) async fn run(context: &Context, arguments: CompactArguments) -> Ending<()> {
    // Every linearizable read returns the cluster's current revision.
    let any_key = RangeOptions::key("\0").count_only();
    let current = context.call(context.client.range(any_key)).await?.revision;
    let kept = arguments.keep.unwrap_or(0);
    let revision = arguments.revision.unwrap_or((current - kept).max(1));
    if revision > current {
        return Err(usage(format!(
            "revision {revision} is in the future (out_of_range): pass a revision up to the current one, \
                 {current}, or use --all"
        )));
    }
    let question = format!("Discard the history before revision {revision}, for good?");
    arguments.consent.confirm(&question).await?;
    // An empty store is at revision 1, so nothing is older.
    let compacted = match revision {
        ..=1 => false,
        _ if arguments.wait => compact_and_wait(context, revision).await?,
        _ => match context.client.compact(revision).await {
            Ok(()) => true,
            Err(error) if super::is(&error, EtcdError::Compacted) => false,
            Err(error) => return Err(failure(&error)),
        },
    };
    let text = if compacted {
        format!("compacted the history before revision {revision}")
    } else {
        format!("nothing to compact: there is no history before revision {revision}")
    };
    let result =
        json!({ "revision": revision, "current_revision": current, "compacted": compacted });
    context.printer.step(&[&text], &result)?;
    if revision < current && is_out_of_space(context).await {
        warn(
            "the NOSPACE alarm is active; if it does not clear shortly, the history that was kept is too large: run \
             'quorate compact --all'",
        );
    }
    Ok(())
}

/// Whether there was anything to compact. The request has no timeout: it takes as long as the history is large.
async fn compact_and_wait(context: &Context, revision: i64) -> Result<bool, Failure> {
    let connect = |channel| async { Ok(channel) };
    let server = first(&context.connection, connect).await?;
    let request = server.compact(CompactionRequest {
        revision,
        physical: true,
    });
    let describe = || format!("freeing the history before revision {revision}");
    match progress::during(describe, request).await {
        Err(status) if status.is(EtcdError::Compacted) => Ok(false),
        response => admin::answer(response).map(|_| true),
    }
}

async fn is_out_of_space(context: &Context) -> bool {
    let servers = context.client.server_status().await;
    let mut errors = servers
        .iter()
        .flat_map(|server| &server.result)
        .flat_map(|status| &status.errors);
    errors.any(|error| error.contains("NOSPACE"))
}
