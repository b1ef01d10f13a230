//! The leader removes the persistent instances whose user had only `register`, and was deleted or has lost that right.
//!
//! An instance is stored only in a version of the catalog in which its user has the right. So it is enough to look
//! after each change of the rights, and when this member takes charge. After a promotion, it also binds the copied
//! instances to the users of this cluster.

use std::time::Duration;

use quorate_proto::v1::Signature;
use quorate_server_base::blocking::away;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::to_error;
use quorate_server_catalog::catalog;
use quorate_store::Catalog;
use quorate_types::Error;

use super::leading;
use crate::member::Member;

const INTERVAL: Duration = Duration::from_millis(500);
/// Instances in one amendment. Their documents fit in a request.
const BATCH: usize = 50;

/// Runs until this future is dropped.
pub(super) async fn remove(member: Member) {
    let mut checked = None;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let catalog = member.catalog();
        let term = leading::term(&member).filter(|_| catalog.auth().is_enabled());
        let state = term.map(|term| (term, catalog.auth().revision()));
        if state.is_some()
            && state != checked
            && let Err(error) = review(&member, catalog).await
        {
            tracing::warn!(%error, "cannot remove the persistent instances of a former user; will retry");
            continue;
        }
        checked = state;
    }
}

async fn review(member: &Member, catalog: Catalog) -> Result<(), Error> {
    let find = move || {
        Ok((
            catalog::orphaned_instances(&catalog),
            catalog::adoptable_instances(&catalog),
        ))
    };
    let (orphans, adoptable) = away(find).await.map_err(|status| to_error(&status))?;
    let mut rest = &orphans[..];
    while let Some((user, _)) = rest.first() {
        let of_user = rest.partition_point(|(other, _)| other == user);
        let batch;
        (batch, rest) = rest.split_at(of_user.min(BATCH));
        let signature = Signature {
            by: "quorate serve".to_owned(),
            at_ms: now_ms(),
            ..Signature::default()
        };
        let mut action = None;
        let change = |catalog: &Catalog| {
            let amendment;
            (amendment, action) = catalog::remove_orphans(catalog, batch, &signature)?.unzip();
            Ok(amendment)
        };
        if leading::amend(member, change).await?
            && let Some(action) = action
        {
            tracing::info!(user = ?signature.user, ?action, "audit");
        }
    }
    for batch in adoptable.chunks(BATCH) {
        leading::amend(member, |catalog| {
            Ok(catalog::adopt_instances(catalog, batch))
        })
        .await?;
    }
    Ok(())
}
