//! The ADS streams of this member, as operators see them: in a listing and in the log.

mod listing;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use quorate_policy::qualified_name;
use quorate_server_base::clock::now_ms;
use quorate_server_base::printable::printable;
use quorate_server_service::{Charge, Holder, Pool};
use quorate_types::{Error, ErrorCode, ServiceKey};
use quorate_xds::clients::XdsClient;
use quorate_xds::proto::core::Node;
use quorate_xds::proxy::Role;
use quorate_xds::stream::{Protocol, Rejection, Stream};
use quorate_xds::{Dialect, Kind, Profile};

pub(crate) use self::listing::ClientFilter;
use super::metrics::{METRICS, protocol_name, type_name};

/// The most ADS streams of one member.
const MAX_STREAMS: usize = 100_000;
/// The characters that are shown of a name that a client has chosen, and of its error message.
const MAX_NAME: usize = 256;
const MAX_MESSAGE: usize = 1_024;
/// One stream logs a line of one sort at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Table {
    streams: Pool,
    entries: Mutex<BTreeMap<u64, Arc<Entry>>>,
    last_id: AtomicU64,
}

impl Default for Table {
    fn default() -> Self {
        Self {
            streams: Pool::new(MAX_STREAMS),
            entries: Mutex::default(),
            last_id: AtomicU64::default(),
        }
    }
}

struct Entry {
    /// The fields that do not change.
    description: XdsClient,
    stream: Mutex<Stream>,
    /// A proxy's gateway or own service, if its user may not discover that.
    denied_subject: Mutex<Option<ServiceKey>>,
    /// A gateway's name, while it has no document.
    missing_gateway: Mutex<Option<String>>,
    /// The upstreams that are too costly for a proxy, each with the cause.
    omitted: Mutex<Vec<(ServiceKey, String)>>,
    /// The service that a sidecar provides.
    own_service: Option<ServiceKey>,
}

/// One stream's place in the table.
pub(super) struct Client {
    table: Arc<Table>,
    id: u64,
    protocol: Protocol,
    entry: Arc<Entry>,
    /// When a rejection of each type was logged last, and a denial.
    logged_rejections: [Option<Instant>; Kind::ALL.len()],
    logged_denial: Option<Instant>,
    _charge: Charge,
}

impl Table {
    pub(super) fn add(
        self: &Arc<Self>,
        node: &Node,
        (profile, role): (&Profile, Option<&Role>),
        protocol: Protocol,
        (user, holder): (Option<&str>, Holder),
        source: Option<IpAddr>,
    ) -> Result<Client, Error> {
        let kind = match (role.map(Role::gateway), profile.dialect) {
            (Some(Some(_)), _) => "gateway",
            (Some(None), _) => "sidecar",
            (None, Dialect::Envoy) => "envoy",
            (None, Dialect::Grpc) => "grpc",
        };
        let description = XdsClient {
            node: printable(&node.id, MAX_NAME),
            kind: kind.to_owned(),
            protocol: protocol_name(protocol).to_owned(),
            caller: profile.caller.clone(),
            user: user.map(str::to_owned),
            address: source.map(|address| address.to_string()),
            connected_at_ms: now_ms(),
            ..XdsClient::default()
        };
        let entry = Arc::new(Entry {
            description,
            stream: Mutex::new(Stream::new(protocol, profile.dialect)),
            denied_subject: Mutex::default(),
            missing_gateway: Mutex::default(),
            omitted: Mutex::default(),
            own_service: role.and_then(Role::own_service).cloned(),
        });
        let Some(charge) = self.streams.take(holder, 1) else {
            let message = format!(
                "xDS stream limit reached ({MAX_STREAMS} per server); connect to another member"
            );
            return Err(Error::new(ErrorCode::ResourceExhausted, message));
        };
        let id = self.last_id.fetch_add(1, Ordering::Relaxed);
        self.entries.lock().insert(id, entry.clone());
        METRICS.streams[protocol as usize].inc();
        Ok(Client {
            table: self.clone(),
            id,
            protocol,
            entry,
            logged_rejections: Default::default(),
            logged_denial: None,
            _charge: charge,
        })
    }
}

impl Client {
    pub(super) fn stream(&self) -> MutexGuard<'_, Stream> {
        self.entry.stream.lock()
    }

    /// The client's name for the census of a policy.
    pub(super) fn name(&self) -> String {
        let XdsClient { kind, node, .. } = &self.entry.description;
        format!("xDS {kind} {node}")
    }

    pub(super) fn log_rejection(&mut self, rejection: &Rejection) {
        METRICS.rejections[rejection.kind as usize].inc();
        if is_due(&mut self.logged_rejections[rejection.kind as usize]) {
            tracing::warn!(
                node = ?self.entry.description.node,
                r#type = type_name(rejection.kind),
                resources = ?printable(&rejection.names.join(", "), MAX_NAME),
                error = ?printable(&rejection.message, MAX_MESSAGE),
                "an xDS client rejected an update and keeps its previous configuration; see 'quorate xds status'"
            );
        }
    }

    pub(super) fn log_denied(&mut self, services: &[ServiceKey]) {
        if !services.is_empty() && is_due(&mut self.logged_denial) {
            let names: Vec<_> = services.iter().map(ToString::to_string).collect();
            tracing::warn!(
                node = ?self.entry.description.node,
                user = ?self.entry.description.user.as_deref().unwrap_or_default(),
                services = ?printable(&names.join(", "), MAX_NAME),
                "an xDS client's user lacks the discover right on these services, so it gets none of their resources"
            );
        }
    }

    pub(super) fn set_missing_gateway(&self, gateway: Option<&ServiceKey>) {
        let name = gateway.map(qualified_name);
        let previous = std::mem::replace(&mut *self.entry.missing_gateway.lock(), name.clone());
        if let (None, Some(name)) = (previous, name) {
            tracing::warn!(
                node = ?self.entry.description.node,
                gateway = ?name,
                "an Envoy's gateway does not exist, so it gets no listeners; see 'quorate gateway list'"
            );
        }
    }

    pub(super) fn set_omitted(&self, omitted: &[(ServiceKey, String)]) {
        let previous = std::mem::replace(&mut *self.entry.omitted.lock(), omitted.to_vec());
        if let Some((service, cause)) = omitted.iter().find(|one| !previous.contains(one)) {
            tracing::warn!(node = ?self.entry.description.node, %service, "an Envoy responds with 503: {cause}");
        }
    }

    pub(super) fn set_denied_subject(&mut self, subject: Option<&ServiceKey>) {
        let previous = std::mem::replace(&mut *self.entry.denied_subject.lock(), subject.cloned());
        if previous.is_none() {
            self.log_denied(subject.cloned().as_slice());
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.table.entries.lock().remove(&self.id);
        METRICS.streams[self.protocol as usize].dec();
    }
}

fn is_due(last: &mut Option<Instant>) -> bool {
    let is_due = last.is_none_or(|last| last.elapsed() >= LOG_INTERVAL);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_who_fills_the_streams_leaves_a_share_for_others() {
        let (table, node) = (Arc::<Table>::default(), Node::default());
        let profile = Profile::of(&node).unwrap();
        let open = |user| {
            let user = (Some(user), Holder::user(user));
            table.add(&node, (&profile, None), Protocol::Delta, user, None)
        };
        let mut flood = Vec::from_iter((0..=MAX_STREAMS).map_while(|_| open("flood").ok()));
        assert_eq!(flood.len(), MAX_STREAMS);
        assert_eq!(
            open("flood").err().unwrap().code(),
            ErrorCode::ResourceExhausted
        );
        assert!(open("quiet").is_ok());
        flood.pop();
        assert!(open("flood").is_ok());
        assert_eq!(table.entries.lock().len(), MAX_STREAMS - 1);
    }
}
