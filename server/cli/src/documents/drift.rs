//! Drift: the changes of a namespace's documents that did not come from the directory that is pushed.

use clap::Args;
use quorate_documents::json::full_name;
use quorate_documents::state::{active_release, candidate, number};
use quorate_proto::v1::{ConfigDeletion, PublishConfigRequest, Signature};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::printable::printable;

use super::directory::{Bases, content};
use super::publish::Options;
use super::read::listing;
use super::{files, signer};
use crate::Context;

#[derive(Args, Debug)]
pub(super) struct Drift {
    /// Delete the documents of --namespace that have no file; with steps, when the release succeeds
    #[arg(long, conflicts_with = "draft")]
    prune: bool,
    /// Change nothing and exit with 8 if a document was edited or deleted elsewhere, or has no file and is not pruned
    #[arg(long)]
    fail_on_drift: bool,
}

/// Such as ` by ann: a sale`.
fn author(signature: Option<&Signature>) -> String {
    let signature = signature.cloned().unwrap_or_default();
    let why = signature.why.clone();
    let parts =
        [(" by ", signer(signature)), (": ", why)].map(|(lead, text)| match text.is_empty() {
            true => text,
            false => format!("{lead}{}", printable(&text, 200)),
        });
    parts.concat()
}

impl Drift {
    /// Warns of each drift, and adds the deletions to the request. Returns the failure that `--fail-on-drift` asks for, and
    /// whether the push would undo a change that no pulled version guards.
    /// `pulled` has a pulled directory's versions, and whether newer ones may be overwritten. Documents below the
    /// `unfollowed` links may have a file, so they are left alone.
    pub(super) async fn survey(
        &self,
        context: &Context,
        request: &mut PublishConfigRequest,
        (pulled, unfollowed): (Option<(&Bases, bool)>, &[String]),
        options: &Options,
    ) -> Result<(Option<Failure>, bool), Failure> {
        let is_thorough = self.prune || self.fail_on_drift || options.dry_run;
        let is_unguarded = pulled.is_none() && !options.draft;
        if !(is_thorough || is_unguarded) {
            return Ok((None, false));
        }
        let listed = listing(context).await?;
        // The server then rejects a change that comes after this survey.
        let pins = self.fail_on_drift && !options.draft;
        let own = request
            .documents
            .iter()
            .find_map(|file| file.document.clone())
            .unwrap_or_default();
        let (mut drifted, mut undoes) = (0, false);
        for document in &listed.documents {
            let key = document.key.clone().unwrap_or_default();
            let is_unseen = unfollowed.iter().any(|link| key.name.starts_with(link));
            if key.namespace != own.namespace || !files::is_plain(&key.name) || is_unseen {
                continue;
            }
            let (name, current) = (full_name(&key), number(document.current.as_ref()));
            let base = pulled.and_then(|(bases, _)| bases.get(&name).copied());
            let newest = candidate(document).or(document.current.as_ref());
            let edit = newest.filter(|one| base.map_or(one.is_unpushed, |base| one.number > base));
            let edited = edit.map(|one| {
                format!(
                    "edited elsewhere, in version {}{}",
                    one.number,
                    author(one.signature.as_ref())
                )
            });
            let file = request
                .documents
                .iter_mut()
                .find(|file| file.document == document.key);
            let drift = match (file, newest) {
                (None, None) => None,
                (None, Some(_)) if !self.prune => {
                    if is_thorough {
                        warn(format!("{name}: has no file; --prune deletes it"));
                        drifted += 1;
                    }
                    None
                }
                (None, Some(_)) => {
                    if pulled.is_some_and(|(_, overwrite)| !overwrite) && edit.is_some() {
                        let why = format!(
                            "{name} has changed since the directory was pulled: run 'quorate config pull', or prune it with --overwrite"
                        );
                        return Err(Failure::new(Exit::NotAcquired, why));
                    }
                    request.deletions.push(ConfigDeletion {
                        document: Some(key),
                        if_version: current,
                    });
                    edited.map(|edited| format!("has no file, and was {edited}"))
                }
                (Some(_), None) => {
                    let deleted = document
                        .deleted
                        .as_ref()
                        .filter(|_| document.pruned_by == 0);
                    deleted.map(|deleted| format!("deleted elsewhere{}", author(Some(deleted))))
                }
                (Some(file), Some(newest)) => {
                    let is_pushed = active_release(document).is_some_and(|it| it.group.is_some());
                    let seen = if is_pushed { newest.number } else { current };
                    file.if_version = file.if_version.or(pins.then_some(seen));
                    let differs = edit.is_some()
                        && file.content != Some(content(context, &key, newest.number).await?);
                    edited.filter(|_| differs)
                }
            };
            if let Some(drift) = drift {
                warn(format!("{name}: {drift}"));
                (drifted, undoes) = (drifted + 1, is_unguarded);
            }
        }
        for file in request.documents.iter_mut().filter(|_| pins) {
            file.if_version.get_or_insert(0);
        }
        let why = format!(
            "nothing was changed, because of drift in {drifted} of the documents; bring those changes into the directory, or push without --fail-on-drift"
        );
        let failure =
            (self.fail_on_drift && drifted > 0).then(|| Failure::new(Exit::NotAcquired, why));
        Ok((failure, undoes))
    }
}
