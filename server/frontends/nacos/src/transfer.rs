//! Searches, imports and exports the configurations of a namespace.

use std::collections::HashSet;

use bytes::Bytes;
use quorate_auth::ServiceRight::WriteConfig;
use quorate_documents::{format_named, format_of_file};
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode};

use crate::archive::{self, Item};
use crate::configs::{format_of, or_text};
use crate::names::{self, Name};
use crate::naming::signature;
use crate::{Api, failed, invalid};

/// Of one publication, which is one Raft entry.
const BATCH_DOCUMENTS: usize = 200;
const BATCH_BYTES: usize = 512 << 10;

impl Api {
    /// The configurations that the caller may read, and whose group and data id match the patterns.
    pub(crate) async fn search(
        &self,
        caller: &Caller,
        namespace: &str,
        group: &str,
        data_id: &str,
    ) -> Result<Vec<Name>, Error> {
        let request = v1::ListConfigsRequest {
            namespace: names::namespace(namespace).to_owned(),
            compare_rules: false,
        };
        let documents = Box::pin(self.service.list_configs(caller, request))
            .await
            .map_err(failed)?
            .documents;
        let keys = documents
            .into_iter()
            .filter(|one| one.current.is_some())
            .filter_map(|one| one.key);
        let all = keys
            .filter(|key| !key.name.contains('/'))
            .map(|key| Name::new(namespace, "", &key.name));
        Ok(all
            .filter(|one| names::matches(group, &one.group) && names::matches(data_id, &one.name))
            .collect())
    }

    /// A zip file with what Nacos's clients get, so with inherited values and secrets.
    pub(crate) async fn export(&self, caller: &Caller, names: Vec<Name>) -> Result<Vec<u8>, Error> {
        if names.is_empty() {
            return Err(Error::new(
                ErrorCode::NotFound,
                "no configuration matches; check the namespace, and the user's right read-config",
            ));
        }
        let (mut items, mut bytes) = (Vec::new(), 0);
        for name in names {
            let Some(content) = Box::pin(self.read(caller, &name, None)).await? else {
                continue;
            };
            bytes += content.text.len();
            if bytes > archive::MAX_BYTES {
                return Err(invalid(format!(
                    "an export has at most {} MiB; export one group at a time",
                    archive::MAX_BYTES >> 20
                )));
            }
            items.push(Item {
                group: name.group,
                data_id: name.name,
                kind: content.kind.to_owned(),
                content: content.text.clone(),
            });
        }
        away(move || {
            archive::write(&items).map_err(|error| ServiceError::internal(error.to_string()))
        })
        .await
        .map_err(failed)
    }

    /// Checks all configurations before it publishes any. Returns how many it has published, and those that it has skipped.
    pub(crate) async fn import(
        &self,
        caller: &Caller,
        namespace: &str,
        policy: &str,
        zip: Bytes,
    ) -> Result<(usize, Vec<Name>), Error> {
        let policy = policy.to_ascii_uppercase();
        if !["", "ABORT", "SKIP", "OVERWRITE"].contains(&&*policy) {
            return Err(invalid("the policy must be ABORT, SKIP or OVERWRITE"));
        }
        let items = away(move || Ok(archive::read(&zip)?))
            .await
            .map_err(failed)?;
        if items.is_empty() {
            return Err(invalid("the zip file has no configuration"));
        }
        let user = self.service.permit(caller)?;
        let existing = HashSet::<Name>::from_iter(self.search(caller, namespace, "", "").await?);
        let (mut batches, mut skipped, mut bytes) = (Vec::<Vec<_>>::new(), Vec::new(), 0);
        for item in items {
            let name = Name::new(namespace, &item.group, &item.data_id);
            let (key, exists) = (name.key()?, existing.contains(&name));
            match &*policy {
                "SKIP" if exists => {
                    skipped.push(name);
                    continue;
                }
                "" | "ABORT" if exists => {
                    let why = format!(
                        "{key} exists, so nothing is imported; pass the policy SKIP or OVERWRITE"
                    );
                    return Err(Error::new(ErrorCode::Conflict, why));
                }
                _ => {}
            }
            if exists
                && self
                    .is_served_already(
                        caller,
                        &name,
                        &self.document(caller, &key).await?,
                        &item.content,
                    )
                    .await?
            {
                skipped.push(name);
                continue;
            }
            // Nacos has not checked these contents. One that its type does not describe must still reach its clients.
            let stated = format_named(&item.kind)
                .ok()
                .filter(|format| *format != v1::ConfigFormat::Text);
            let content = (&*item.content, self.service.config_rules());
            let format = match exists {
                true => format_of(&key, "", content, true).await?,
                false => or_text(stated.or(format_of_file(key.name())), content).await?,
            };
            bytes += item.content.len();
            if batches
                .last()
                .is_none_or(|batch| batch.len() == BATCH_DOCUMENTS || bytes > BATCH_BYTES)
            {
                batches.push(Vec::new());
                bytes = item.content.len();
            }
            let document = Some((&key).into());
            let publication = v1::ConfigPublication {
                document,
                content: Some(item.content),
                format: format.into(),
                ..Default::default()
            };
            if let Some(batch) = batches.last_mut() {
                batch.push(publication);
            }
            // A dry run needs only the right to read.
            user.require(&key, WriteConfig).map_err(|error| {
                Error::new(
                    error.code(),
                    error.message().replacen("service", "document", 1),
                )
            })?;
        }
        for dry_run in [true, false] {
            for documents in batches.iter().cloned() {
                let request = v1::PublishConfigRequest {
                    documents,
                    dry_run,
                    signature: signature("import"),
                    ..Default::default()
                };
                Box::pin(self.service.publish_config(caller, request))
                    .await
                    .map_err(failed)?;
            }
        }
        Ok((batches.iter().map(Vec::len).sum(), skipped))
    }
}
