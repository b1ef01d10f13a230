//! Replicates the default namespace to a Eureka server, except for the instances that have come from one.
//!
//! Every member sends the differences between its own view and what it has sent. The requests are idempotent, so the loss of
//! a member needs no handover.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http::Method;
use http::header::ACCEPT;
use quorate_http::{Client, Request, Route, Target};
use quorate_mapping::eureka::{Status, app_name};
use quorate_server_base::probe;
use quorate_tls::Connector;
use quorate_types::{DEFAULT_NAMESPACE, ServiceKey, input};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::directory::{Directory, Entry, Snapshot};

const INTERVAL: Duration = Duration::from_millis(500);
const BATCH: usize = 250;
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// Eureka's self-preservation expects a heartbeat this often.
const MAX_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) static FAILING: AtomicI64 = AtomicI64::new(0);

pub(crate) struct Peer {
    target: Target,
    path: String,
    /// The instances that this member has sent to the peer, each with the time at which its next heartbeat is due.
    sent: HashMap<Name, (Arc<Entry>, Instant)>,
}

type Name = (Arc<ServiceKey>, String);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Register,
    Heartbeat,
    Cancel,
}

fn name_of(entry: &Entry) -> Name {
    (Arc::clone(&entry.service), entry.instance.id.clone())
}

impl Peer {
    pub(crate) fn new(url: &str) -> Option<Self> {
        let url = url::Url::parse(input::trim(url)).ok()?;
        let path = Some(url.path().trim_end_matches('/')).filter(|path| !path.is_empty());
        let path = format!("{}/peerreplication/batch/", path.unwrap_or("/eureka"));
        Some(Self {
            target: Target::of(&url)?,
            path,
            sent: HashMap::new(),
        })
    }

    /// Runs until it is dropped.
    pub(crate) async fn replicate(mut self, directory: Arc<Directory>) {
        let mut is_failing = false;
        loop {
            sleep(INTERVAL).await;
            // An incomplete view must cancel nothing.
            let Ok(snapshot) = directory.snapshot(DEFAULT_NAMESPACE).await else {
                continue;
            };
            for batch in self.due(&snapshot).chunks(BATCH) {
                let sent = self.send(batch).await;
                if std::mem::replace(&mut is_failing, sent.is_err()) != is_failing {
                    FAILING.fetch_add(if is_failing { 1 } else { -1 }, Ordering::Relaxed);
                    let peer = &self.target.address;
                    match &sent {
                        Ok(()) => tracing::info!(peer, "replicating to a Eureka server again"),
                        Err(error) => tracing::warn!(
                            peer,
                            error = probe::output(error),
                            "cannot replicate to a Eureka server; will retry"
                        ),
                    }
                }
                if is_failing {
                    break;
                }
            }
        }
    }

    fn due(&mut self, snapshot: &Snapshot) -> Vec<(Action, Arc<Entry>)> {
        let live = snapshot.services.iter().flat_map(|service| &service.live);
        let live = HashMap::<_, _>::from_iter(live.map(|entry| (name_of(entry), entry)));
        // Its client has moved to Eureka, which keeps it from now on.
        self.sent
            .retain(|name, _| live.get(name).is_none_or(|entry| !entry.is_from_peer));
        let gone = self
            .sent
            .iter()
            .filter(|(name, _)| !live.contains_key(*name));
        let mut due =
            Vec::from_iter(gone.map(|(_, (entry, _))| (Action::Cancel, Arc::clone(entry))));
        for (name, entry) in live.into_iter().filter(|(_, entry)| !entry.is_from_peer) {
            match self
                .sent
                .get(&name)
                .filter(|(sent, _)| Arc::ptr_eq(sent, entry))
            {
                None => due.push((Action::Register, Arc::clone(entry))),
                Some((_, next)) if *next <= Instant::now() => {
                    due.push((Action::Heartbeat, Arc::clone(entry)))
                }
                Some(_) => {}
            }
        }
        due
    }

    async fn send(&mut self, batch: &[(Action, Arc<Entry>)]) -> anyhow::Result<()> {
        let (entries, leases): (Vec<_>, Vec<_>) = batch
            .iter()
            .map(|(action, entry)| replication(*action, entry))
            .unzip();
        let response = self.post(&json!({"replicationList": entries})).await?;
        let responses = response["responseList"]
            .as_array()
            .filter(|all| all.len() == batch.len());
        let responses = responses.context("the response is not Eureka's; check the URL's path")?;
        for (((action, entry), lease), response) in batch.iter().zip(leases).zip(responses) {
            if *action == Action::Cancel
                || (*action == Action::Heartbeat && response["statusCode"] == 404)
            {
                self.sent.remove(&name_of(entry));
            } else {
                let next = Instant::now() + (lease / 3).min(MAX_HEARTBEAT_INTERVAL);
                self.sent.insert(name_of(entry), (Arc::clone(entry), next));
            }
        }
        Ok(())
    }

    async fn post(&self, body: &Value) -> anyhow::Result<Value> {
        let request = Request::to(Method::POST, &self.target, &self.path)
            .login(self.target.login.as_ref())
            .header(ACCEPT, "application/json")
            .json(body)
            .max_bytes(MAX_RESPONSE_BYTES);
        let response = Client::new(Connector::default(), Route::Direct)
            .send(&request)
            .await?;
        ensure!(
            response.status.is_success(),
            "the response status is {}",
            request.explain(&response)
        );
        Ok(response.json())
    }
}

/// An entry of a batch, and the duration of its lease.
fn replication(action: Action, entry: &Entry) -> (Value, Duration) {
    let mut registration = entry.registration();
    // The status has the override's effect already, and no later registration would end an override there.
    registration.record.overridden = Status::Unknown;
    let mut replication = json!({
        "action": format!("{action:?}"),
        "appName": app_name(entry.service.name()),
        "id": registration.id,
        "lastDirtyTimestamp": registration.record.dirty_ms.min(i64::MAX as u64),
        "status": registration.status,
    });
    if action == Action::Register {
        replication["instanceInfo"] = registration.document(entry.service.name(), "ADDED");
    }
    (replication, Duration::from_secs(registration.duration_s))
}
