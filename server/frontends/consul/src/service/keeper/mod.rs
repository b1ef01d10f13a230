//! An edge node as the authority for its host's registrations, like Consul's agent. It serves the agent routes while it is
//! cut off, and brings the members up to date when it returns.
//!
//! - `ledger`: the registrations, writes and heartbeats; `sync`: the loop that compares them with the members'.

mod ledger;
mod sync;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use futures::future::join_all;
use http::request::Parts;
use parking_lot::Mutex;
use quorate_proto::v1::agent_probe_result::Outcome;
use quorate_server_api::forwarded::Upstream;
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use self::ledger::{CheckKey, Ledger, key_of};
use super::agent::{Admitted, Author, Writer};
use super::edit::{Edit, not_ttl};
use super::kept::Call;
use super::overview::Views;
use super::ownership::{Id, find};
use super::{ConsulService, Name, Registration};
use crate::record::CheckStatus;
use crate::sender::Sender;
use crate::status::{CheckState, States};

/// How long a heartbeat waits for its member. The background loop then repeats it.
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum timeout of a probe that a query waits for.
const MAX_PROBE_TIMEOUT_MS: u32 = 2_000;

/// A ledger that several starts of the front end share.
#[derive(Clone, Default)]
pub(crate) struct SharedLedger(Arc<Mutex<Ledger>>);

/// A client's request, in the form that a member gets.
pub(crate) struct Relayed {
    pub(crate) head: Parts,
    pub(crate) body: Bytes,
    /// Whether a member has accepted it.
    pub(crate) is_delivered: bool,
}

pub(crate) struct Keeper {
    pub(crate) upstream: Arc<dyn Upstream>,
    ledger: Arc<Mutex<Ledger>>,
    /// Starts the next round of the background loop.
    wake: Notify,
    /// The connection on which the last round has ended.
    synced: watch::Sender<Option<String>>,
    is_leaving: AtomicBool,
    /// The results of the probes that queries have run, each with the end of its interval.
    probed: tokio::sync::Mutex<HashMap<CheckKey, (CheckState, Instant)>>,
}

impl Relayed {
    fn is_repeated_by(&self, other: &Self) -> bool {
        (&self.head.uri, &self.head.headers, &self.body)
            == (&other.head.uri, &other.head.headers, &other.body)
    }
}

impl Keeper {
    pub(crate) fn new(upstream: Arc<dyn Upstream>, ledger: SharedLedger) -> Self {
        Self {
            upstream,
            ledger: ledger.0,
            wake: Notify::new(),
            synced: watch::Sender::default(),
            is_leaving: AtomicBool::new(false),
            probed: tokio::sync::Mutex::default(),
        }
    }

    /// Whether a member has listed the host's registrations.
    pub(crate) fn knows_host(&self) -> bool {
        self.ledger.lock().host.is_some()
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::SeqCst)
    }

    /// The sender as a member would see it. Fails for a query whose result can include other hosts' registrations.
    pub(crate) fn sender<'a>(
        &self,
        caller: &'a Caller,
        relayed: &'a Arc<Relayed>,
    ) -> Result<Sender<'a>, Error> {
        let host = self.ledger.lock().host.clone().ok_or_else(not_kept)?;
        let sender = Sender {
            caller,
            host: caller.source.map(|source| source.to_string()),
            agent: Some(host.agent),
            is_adopted: host.adopts_clients && caller.source.is_some(),
            relayed: Some(relayed),
        };
        match relayed.head.method == http::Method::GET && sender.node_agent().is_none() {
            true => Err(not_kept()),
            false => Ok(sender),
        }
    }

    fn write(&self, (_, sender): Author<'_>, write: (Name, Edit, States)) -> Result<(), Error> {
        let request = sender.relayed.ok_or_else(not_kept)?;
        self.ledger.lock().write(write, request, Instant::now())?;
        self.wake.notify_one();
        Ok(())
    }

    /// Only a member knows what an ID means to a client that is a host of its own.
    fn find(&self, id: Id<'_>, by: Author<'_>) -> Result<Arc<Registration>, Error> {
        let (_, sender) = by;
        match find(&self.ledger.lock().directory, id, by) {
            Ok(found) if sender.owns(&found.record, &found.instance.address) => Ok(found),
            Err(error) if sender.node_agent().is_some() => Err(error),
            _ => Err(not_kept()),
        }
    }

    /// The host's registrations in a namespace. No member requests probes at such a time, so this runs those that are due.
    pub(super) async fn views(&self, consul: &ConsulService, namespace: &str) -> Views {
        let mut all = Vec::from_iter(self.ledger.lock().directory.by_id.values().cloned());
        all.retain(|kept| kept.service.namespace() == namespace);
        all.sort_by(|a, b| a.instance.id.cmp(&b.instance.id));
        let mut probed = self.probed.lock().await;
        probed.retain(|_, (_, due_at)| *due_at > Instant::now());
        let mut running = Vec::new();
        for kept in all.iter().filter(|kept| kept.record.maintenance.is_none()) {
            for defined in kept.checks() {
                let key = key_of(kept, &defined.check.id);
                let probe = kept
                    .agent_probe(&defined)
                    .filter(|_| !probed.contains_key(&key));
                running.extend(
                    probe.map(|probe| async { Some((key, run_probe(consul, probe).await?)) }),
                );
            }
        }
        probed.extend(join_all(running).await.into_iter().flatten());

        let (ledger, mut services) = (self.ledger.lock(), BTreeMap::<_, Vec<_>>::new());
        for kept in &all {
            let mut states = ledger.states(kept, Instant::now());
            for check in kept.record.checks() {
                let result = probed.get(&key_of(kept, &check.id));
                states
                    .0
                    .extend(result.map(|(state, _)| (check.id.clone(), state.clone())));
            }
            services
                .entry(&kept.service)
                .or_default()
                .push((&**kept, states));
        }
        drop(ledger);
        let views = services
            .into_iter()
            .map(|(key, all)| Arc::new(consul.view_of(key, all)));
        views.collect()
    }
}

#[tonic::async_trait]
impl Writer for Keeper {
    async fn write_registration(&self, by: Author<'_>, admitted: Admitted) -> Result<(), Error> {
        let new = admitted.new.packed()?;
        if new.record.agent.is_none() {
            return Err(not_kept());
        }
        let id = new.client_name();
        let edit = Edit::Register {
            new: Box::new(new.renamed(&id.id)),
            replaces_checks: admitted.replaces_checks,
        };
        self.write(by, (id, edit, admitted.first))
    }

    async fn write_edit(&self, by: Author<'_>, id: &Name, edit: Edit) -> Result<(), Error> {
        let mut owner = self.find(edit.subject(id), by)?;
        if matches!(edit, Edit::RemoveCheck(_)) {
            owner = self.find(Id::Service(&owner.name()), by)?;
        }
        let first = edit.first_states();
        self.write(by, (owner.name(), edit, first))
    }

    /// Succeeds without a member. Fails if a member that is up to date does not know the check.
    async fn write_beat(&self, by: Author<'_>, id: &Name, state: CheckState) -> Result<(), Error> {
        let owner = self.find(Id::Check(id), by)?;
        let recorded = self
            .ledger
            .lock()
            .beat(&owner, &id.id, state, Instant::now());
        let (number, report) = recorded.ok_or_else(not_ttl)?;
        if self.upstream.connection().is_none() {
            return Ok(());
        }
        let is_in_step = self.is_in_step();
        match timeout(REPORT_TIMEOUT, self.call(&Call::Report(report.clone()))).await {
            Ok(Ok(_)) => self.ledger.lock().reported(number, &report),
            Ok(Err(error)) if is_in_step && error.code() == ErrorCode::NotFound => {
                self.ledger.lock().forget(&owner);
                return Err(not_kept());
            }
            _ => {}
        }
        Ok(())
    }

    /// Tells the members that the edge node stops. Without a member, they find that out later.
    async fn finish(&self, ends_sessions: bool) {
        let unsent = self.ledger.lock().unsent_writes().len();
        if unsent > 0 {
            tracing::warn!(
                count = unsent,
                "stopping with Consul changes that no member has; they are lost"
            );
        }
        if self.upstream.connection().is_some() {
            self.is_leaving.store(true, Ordering::SeqCst);
            drop(self.call(&Call::Leave { ends_sessions }).await);
        }
    }
}

/// Returns the check's state, and when its next probe is due.
async fn run_probe(
    consul: &ConsulService,
    mut probe: quorate_proto::v1::AgentProbe,
) -> Option<(CheckState, Instant)> {
    let settings = probe.check.as_mut()?.probe.as_mut()?;
    settings.timeout_ms = settings.timeout_ms.min(MAX_PROBE_TIMEOUT_MS);
    let interval = Duration::from_millis(settings.interval_ms.into());
    let result = match consul.server.run_agent_probe(&probe).await.outcome? {
        Outcome::Passed(_) => CheckState::new(CheckStatus::Passing, ""),
        Outcome::Busy(output) => CheckState::new(CheckStatus::Warning, &output),
        Outcome::Failed(output) => CheckState::new(CheckStatus::Critical, &output),
    };
    Some((result, Instant::now() + interval))
}

fn not_kept() -> Error {
    Error::new(
        ErrorCode::Unavailable,
        "this request needs a member; try again",
    )
}
