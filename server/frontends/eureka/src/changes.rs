//! The writes, from a client or in a peer's batch. An instance is a leased one, so none needs a quorum.

use std::collections::BTreeMap;

use futures::future::join_all;
use http::StatusCode;
use quorate_auth::ServiceRight::Register;
use quorate_mapping::eureka::{Registration, Status, number, service_name, text};
use quorate_proto::{convert, v1};
use quorate_server_base::clock::now_ms;
use quorate_server_service::{Caller, Permitted};
use quorate_types::{Error, ErrorCode, ServiceKey};
use serde_json::{Value, json};

use crate::directory::Directory;
use crate::invalid;

/// Maximum number of entries in a peer's batch. Eureka sends 250.
const MAX_BATCH: usize = 1_000;

pub(crate) enum Change {
    Heartbeat,
    Cancel,
    Override(Status),
    /// With the status that the instance then has.
    DeleteOverride(Status),
    Metadata(BTreeMap<String, String>),
}

pub(crate) struct Writer<'a> {
    pub(crate) directory: &'a Directory,
    pub(crate) caller: &'a Caller,
    pub(crate) user: &'a Permitted,
    pub(crate) namespace: &'a str,
    pub(crate) is_peer: bool,
}

impl Writer<'_> {
    fn service(&self, app: &str) -> Result<ServiceKey, Error> {
        let service = ServiceKey::new(self.namespace, &service_name(app))?;
        self.user.require(&service, Register)?;
        Ok(service)
    }

    async fn stored(&self, service: &ServiceKey, id: &str) -> Option<Registration> {
        let instance = convert::instance(self.user.instance(service, id).await).ok()?;
        Some(Registration::of(service.name(), &instance))
    }

    async fn store(&self, service: &ServiceKey, registration: Registration) -> Result<(), Error> {
        let request = v1::RegisterRequest {
            service: Some(service.into()),
            instance: Some((&registration.into_instance()).into()),
            majority: false,
        };
        let registry = self.directory.service.registry();
        Box::pin(registry.register(self.caller, request)).await?;
        self.directory.note_write();
        Ok(())
    }

    pub(crate) async fn register(&self, app: &str, instance: &Value) -> Result<(), Error> {
        let service = self.service(app)?;
        let new = Registration::read(service.name(), instance, now_ms())?;
        if let Some(field) = new
            .borrowed_vip(service.name())
            .filter(|_| self.directory.service.is_auth_enabled())
        {
            return Err(invalid(format!(
                "with authentication, the instance's {field} must be its application's name, alone or before a '.' or ':'"
            )));
        }
        let old = self.stored(&service, &new.id).await;
        self.store(&service, new.after(old, self.is_peer)).await
    }

    /// `dirty_ms` is the sender's `lastDirtyTimestamp`. Returns the stored instance if a peer has an older one.
    ///
    /// # Errors
    /// `NotFound` makes the sender of a heartbeat register the instance again.
    pub(crate) async fn change(
        &self,
        (app, id): (&str, &str),
        change: Change,
        dirty_ms: Option<u64>,
    ) -> Result<Option<Value>, Error> {
        let (service, registry) = (self.service(app)?, self.directory.service.registry());
        let unknown = || {
            Error::new(
                ErrorCode::NotFound,
                format!("service {service} has no such instance; register it"),
            )
        };
        let (key, id) = (Some((&service).into()), id.to_owned());
        let mut stored = self.stored(&service, &id).await.ok_or_else(unknown)?;
        let stored_ms = stored.record.dirty_ms;
        let dirty_ms = dirty_ms.unwrap_or(stored_ms);
        match change {
            Change::Heartbeat
                if stored.is_foreign
                    || stored.status == Status::Unknown
                    || dirty_ms > stored_ms =>
            {
                return Err(unknown());
            }
            Change::Heartbeat => {
                let newer = (self.is_peer && dirty_ms < stored_ms)
                    .then(|| stored.document(service.name(), "ADDED"));
                if stored.record.is_from_peer == self.is_peer || newer.is_some() {
                    let request = v1::HeartbeatRequest { service: key, id };
                    Box::pin(registry.heartbeat(self.caller, request)).await?;
                    return Ok(newer);
                }
                // The client has moved between Eureka and this cluster.
                stored.record.is_from_peer = self.is_peer;
            }
            _ if stored.is_foreign => {
                let why =
                    "the instance has not registered through Eureka's API; use 'quorate override'";
                return Err(Error::new(ErrorCode::FailedPrecondition, why));
            }
            Change::Cancel => {
                let request = v1::DeregisterRequest {
                    service: key,
                    id,
                    signature: None,
                };
                Box::pin(registry.deregister(self.caller, request)).await?;
                self.directory.note_write();
                return Ok(None);
            }
            Change::Override(status) if status != stored.status => {
                (stored.status, stored.record.overridden) = (status, status);
                stored.record.dirty_ms = dirty_ms.max(stored_ms);
            }
            Change::DeleteOverride(status) if stored.record.overridden != Status::Unknown => {
                (stored.status, stored.record.overridden) = (status, Status::Unknown);
                stored.record.dirty_ms = dirty_ms.max(stored_ms);
            }
            Change::Metadata(entries) => stored.metadata.extend(entries),
            _ => {}
        }
        self.store(&service, stored).await.map(|()| None)
    }

    /// Serves a peer's `replicationList`. A peer waits only 200 ms, so the instances are handled concurrently.
    pub(crate) async fn batch(&self, batch: &Value) -> Result<Value, Error> {
        let entries = batch["replicationList"]
            .as_array()
            .filter(|entries| entries.len() <= MAX_BATCH);
        let entries = entries.ok_or_else(|| {
            invalid(format!(
                "expected a replicationList of up to {MAX_BATCH} entries"
            ))
        })?;
        let mut by_instance = BTreeMap::<_, Vec<_>>::new();
        for (index, entry) in entries.iter().enumerate() {
            by_instance
                .entry(["appName", "id"].map(|name| entry[name].as_str()))
                .or_default()
                .push((index, entry));
        }
        let handled = by_instance.into_values().map(|entries| async {
            let mut responses = Vec::new();
            for (index, entry) in entries {
                responses.push((index, Box::pin(self.replicated(entry)).await));
            }
            responses
        });
        let responses = BTreeMap::from_iter(
            join_all(Vec::from_iter(handled))
                .await
                .into_iter()
                .flatten(),
        );
        let responses = responses.into_values().map(|result| match result {
            Ok(None) => json!({"statusCode": StatusCode::OK.as_u16()}),
            Ok(Some(newer)) => json!({"statusCode": StatusCode::CONFLICT.as_u16(), "responseEntity": newer}),
            Err(error) => json!({"statusCode": quorate_server_api::http::error::status(error.code()).as_u16()}),
        });
        Ok(json!({"responseList": Vec::from_iter(responses)}))
    }

    async fn replicated(&self, entry: &Value) -> Result<Option<Value>, Error> {
        let [app, id, action, status] = ["appName", "id", "action", "status"]
            .map(|name| text(&entry[name]).unwrap_or_default());
        let status = Status::named(&status).unwrap_or_default();
        let change = match &*action {
            "Register" => {
                return self
                    .register(&app, &entry["instanceInfo"])
                    .await
                    .map(|()| None);
            }
            "Heartbeat" => Change::Heartbeat,
            "Cancel" => Change::Cancel,
            "StatusUpdate" => Change::Override(status),
            "DeleteStatusOverride" => Change::DeleteOverride(status),
            _ => return Err(invalid("unknown action")),
        };
        self.change((&app, &id), change, number(&entry["lastDirtyTimestamp"]))
            .await
    }
}
