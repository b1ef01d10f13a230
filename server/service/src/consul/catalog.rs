//! Changes of several persistent instances in one step, alone or with a transaction on keys.

use std::collections::BTreeSet;

use quorate_auth::{Actor, Rights};
use quorate_proto::log::{Amendment, ConsulOutcome, ConsulTxn, Document};
use quorate_proto::v1;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::catalog;
use quorate_server_catalog::holder::Holder;
use quorate_store::Catalog;
use quorate_store::consul::may_run;
use quorate_types::Error;

use crate::{Caller, Permitted, Replacement, Service, audit};

/// Replacements that become one amendment. Each meets the limits as those before it have left them.
pub(crate) struct Combined {
    before: Catalog,
    after: Catalog,
    names: BTreeSet<String>,
    records: Vec<v1::AuditRecord>,
}

impl Combined {
    pub(crate) fn new(before: Catalog) -> Self {
        Self {
            after: before.clone(),
            before,
            names: BTreeSet::new(),
            records: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, one: Replacement) -> Result<(), Error> {
        if let Some((amendment, record)) = Permitted::plan_replacement(&self.after, one)? {
            self.names
                .extend(amendment.put.iter().map(|one| one.name.clone()));
            self.names.extend(amendment.delete.iter().cloned());
            self.records.extend(record);
            self.after.amend(amendment);
        }
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub(crate) fn amendment(&self) -> Amendment {
        let mut amendment = catalog::unchanged(&self.before);
        let surplus = BTreeSet::from_iter(catalog::surplus_records(&self.after, 0));
        for name in self.names.union(&surplus).cloned() {
            let kept = self.after.get(&name).filter(|_| !surplus.contains(&name));
            match kept.map(<[u8]>::to_vec) {
                Some(content) => amendment.put.push(Document { name, content }),
                None => amendment.delete.push(name),
            }
        }
        amendment
    }

    /// Writes the audit records to the process log.
    pub(crate) fn log(self) {
        for record in self.records {
            audit::log(&record.action, &record.signature.unwrap_or_default());
        }
    }
}

impl Service {
    /// Admits a transaction that writes to the catalog or to keys. Returns its operations on keys, if it has any.
    pub async fn admit_consul_writes(
        &self,
        caller: &Caller,
        mut keys: ConsulTxn,
    ) -> Result<Option<ConsulTxn>, ServiceError> {
        caller.require_writable()?;
        if keys.operations.is_empty() {
            return Ok(None);
        }
        self.admit_keys(caller, |rights: &Rights<'_>| {
            may_run(rights, &keys, &|_| true)
        })
        .await?;
        keys.max_response_bytes = self.max_response_bytes() as u64;
        Ok(Some(keys))
    }
}

impl Permitted {
    /// Makes all replacements that `plan` derives from a version of the catalog and all operations on `keys`, or none.
    /// A plan without a list of replacements has failed, and nothing runs. The rights on keys are checked on apply.
    pub async fn replace_with_keys<T>(
        &self,
        keys: Option<ConsulTxn>,
        plan: impl Fn() -> (Catalog, Option<Vec<Replacement>>, T),
    ) -> Result<(T, ConsulOutcome), ServiceError> {
        let member = self.site.member()?;
        member.read_barrier().await?;
        let holder = Holder::new(self.name().unwrap_or_default(), "");
        let mut turn = member.catalog_turn(Some(holder)).await;
        loop {
            let (before, replacements, result) = plan();
            let Some(replacements) = replacements else {
                return Ok((result, ConsulOutcome::default()));
            };
            let mut combined = Combined::new(before);
            replacements
                .into_iter()
                .try_for_each(|one| combined.add(one))?;
            let amendment = combined.amendment();
            let outcome = match &keys {
                Some(txn) => {
                    Box::pin(turn.amend_with_keys(self.actor(), txn.clone(), amendment)).await?
                }
                None if combined.is_empty() => Some(ConsulOutcome::default()),
                None => Box::pin(turn.amend(Actor::Server, Vec::new(), amendment))
                    .await?
                    .then(ConsulOutcome::default),
            };
            if let Some(outcome) = outcome {
                if outcome.failures.is_empty() {
                    combined.log();
                }
                return Ok((result, outcome));
            }
        }
    }
}
