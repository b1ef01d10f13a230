//! The warnings before a deletion or a revert that may not be meant. A person is asked, and a script needs `--yes`.

use clap::Args;
use futures::{StreamExt as _, stream};
use quorate_documents::json::full_name;
use quorate_documents::state::{number, previous, revert_warning};
use quorate_documents::usage;
use quorate_proto::v1::{ChangeConfigRequest, ServiceKey};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure};

use super::{print_warnings, read};
use crate::Context;
use crate::admin::query;
use crate::consent::Consent;

/// Maximum number of documents whose listeners are fetched concurrently.
const CONCURRENT_LOOKUPS: usize = 16;

#[derive(Args, Debug, Default)]
pub(super) struct Caution {
    /// Exit with 8 if a program listens to a document that would be deleted, or to an heir, also on a terminal or in a dry run
    #[arg(long)]
    fail_if_in_use: bool,
    #[command(flatten)]
    pub(super) consent: Consent,
}

/// The documents that may still have listeners, each with its warning.
pub(super) type InUse = Vec<(ServiceKey, String)>;

impl Caution {
    /// Warns of the listeners of the documents that are to be deleted.
    pub(super) async fn survey(
        &self,
        context: &Context,
        keys: &[ServiceKey],
    ) -> Result<InUse, Failure> {
        let lookups = keys.iter().map(|key| async move {
            let request = usage::request(key);
            let status = query(&context.connection, Admin::config_status, request);
            (key, Box::pin(status).await)
        });
        let statuses = stream::iter(lookups).buffered(CONCURRENT_LOOKUPS);
        let mut in_use = InUse::new();
        for (key, status) in statuses.collect::<Vec<_>>().await {
            let warning = match status {
                Ok(status) => usage::deletion_warning(&status),
                Err(failure) if self.fail_if_in_use => return Err(failure),
                // A member that hangs delays the count, and not the deletion.
                Err(failure) if failure.exit() == Exit::Unavailable => {
                    Some("it may have listeners; no server has counted them in time".to_owned())
                }
                // The deletion reports its own errors.
                Err(_) => None,
            };
            print_warnings(key, warning.as_slice());
            in_use.extend(warning.map(|warning| (key.clone(), warning)));
        }
        Ok(in_use)
    }

    /// Fails if the option or the person forbids the deletion.
    pub(super) async fn permit(&self, in_use: &InUse, is_dry_run: bool) -> Result<(), Failure> {
        match in_use.first() {
            Some((key, _)) if self.fail_if_in_use => Err(Failure::new(
                Exit::NotAcquired,
                format!(
                    "nothing was changed, because {} may be in use; stop its listeners first, or leave out --fail-if-in-use",
                    full_name(key)
                ),
            )),
            Some(_) if !is_dry_run => self.consent.require().await,
            _ => Ok(()),
        }
    }
}

/// Warns if a revert that names no version comes after a rollback, and returns the warning.
pub(super) async fn before_revert(
    context: &Context,
    key: &ServiceKey,
    wire: &mut ChangeConfigRequest,
    consent: Consent,
) -> Result<Option<String>, Failure> {
    let document = match read::source(context, key.clone(), 0).await {
        Err(failure) if failure.exit() == Exit::Unavailable => return Err(failure),
        // The revert reports its own errors, and can restore a deleted document.
        found => found.unwrap_or_default().document.unwrap_or_default(),
    };
    let warning = previous(&document).and_then(|wanted| revert_warning(&document, wanted));
    print_warnings(key, warning.as_slice());
    if warning.is_some() && !consent.yes {
        consent.require().await?;
        // The answer holds only for the versions that the warning names.
        if wire.if_current == 0 {
            wire.if_current = number(document.current.as_ref());
        }
    }
    Ok(warning)
}
