//! The listing of a member's xDS clients, for the HTTP API and the command line.

use quorate_policy::qualified_name;
use quorate_types::ServiceKey;
use quorate_xds::stream::Supply;
use serde::{Deserialize, Serialize};
use tonic::Status;
use utoipa::ToSchema;

use super::{Entry, MAX_MESSAGE, MAX_NAME, type_name};
use crate::member::blocking::away;
use crate::printable::printable;
use crate::service::registry_admission::ALL_NAMESPACES;
use crate::service::{Caller, Service};
use crate::status::from_error;

/// The most entries of each list of one client.
const MAX_ENTRIES: usize = 8;

/// Which clients to list.
pub(crate) struct ClientFilter {
    /// Only those that use this service.
    pub(crate) service: Option<ServiceKey>,
    pub(crate) limit: usize,
}

/// The xDS clients of one member.
#[derive(Deserialize, Serialize, ToSchema)]
pub(crate) struct XdsClients {
    /// Those that need attention come first.
    pub(crate) clients: Vec<XdsClient>,
    /// How many there are without the limit.
    pub(crate) total: usize,
    /// The user may not discover every service, and sees only its own clients.
    pub(crate) filtered: bool,
}

/// One ADS stream. Each list has at most 8 entries.
#[derive(Clone, Default, Deserialize, Serialize, ToSchema)]
pub(crate) struct XdsClient {
    /// The node id of the client's bootstrap file.
    pub(crate) node: String,
    /// `grpc`, `envoy`, `gateway` or `sidecar`.
    pub(crate) kind: String,
    /// `sotw` (state of the world) or `delta`.
    pub(crate) protocol: String,
    /// The service on whose behalf it says that it calls.
    #[schema(required)]
    pub(crate) caller: Option<String>,
    /// Null while authentication is off.
    #[schema(required)]
    pub(crate) user: Option<String>,
    /// The IP address that it connects from.
    #[schema(required)]
    pub(crate) address: Option<String>,
    /// Unix time.
    pub(crate) connected_at_ms: u64,
    /// The first that applies of `rejected`, `denied`, `waiting`, `updating` and `synced`.
    pub(crate) state: String,
    /// How many services it uses.
    pub(crate) services: usize,
    /// Resources whose latest version it has rejected.
    pub(crate) rejected: Vec<XdsRejection>,
    /// Services that its user may not discover.
    pub(crate) denied: Vec<String>,
    /// Services of which this member has not had a complete view yet.
    pub(crate) waiting: Vec<String>,
    /// Instances and lanes that this kind of client cannot be given.
    pub(crate) omitted: Vec<String>,
}

/// A resource that a client has rejected.
#[derive(Clone, Deserialize, Serialize, ToSchema)]
pub(crate) struct XdsRejection {
    /// `secret`, `cluster`, `endpoints`, `listener` or `routes`.
    pub(crate) r#type: String,
    /// The resource's name; `*` for a response without a new resource.
    pub(crate) name: String,
    /// The client's error message.
    pub(crate) error: String,
}

impl Service {
    /// Lists this member's clients. A user who may not discover every service sees only its own.
    pub(crate) async fn xds_clients(
        &self,
        caller: &Caller,
        filter: ClientFilter,
    ) -> Result<XdsClients, Status> {
        let (_, user) = self.registry().admit_user(caller).map_err(from_error)?;
        let filtered = user.admit_listing(ALL_NAMESPACES).map_err(from_error)?;
        let table = self.xds().clients.clone();
        away(move || {
            let mut entries: Vec<_> = table.entries.lock().values().cloned().collect();
            entries.retain(|entry| {
                let uses = |service| entry.stream.lock().supply(service).is_some();
                (!filtered || entry.description.user.as_deref() == user.identity().name())
                    && filter.service.as_ref().is_none_or(uses)
            });
            entries.sort_by_cached_key(|entry| entry.state());
            let clients = entries
                .iter()
                .take(filter.limit)
                .map(|entry| entry.describe());
            Ok(XdsClients {
                clients: clients.collect(),
                total: entries.len(),
                filtered,
            })
        })
        .await
    }
}

impl Entry {
    /// The state, with its rank: the worst is the lowest.
    fn state(&self) -> (usize, &'static str) {
        let is_subject_denied = self.denied_subject.lock().is_some();
        let stream = self.stream.lock();
        let has = |wanted: fn(&Supply) -> bool| stream.services().any(|(_, supply)| wanted(supply));
        if stream.rejected().next().is_some() {
            (0, "rejected")
        } else if is_subject_denied || has(|supply| matches!(supply, Supply::Denied)) {
            (1, "denied")
        } else if has(|supply| matches!(supply, Supply::Pending)) {
            (2, "waiting")
        } else if !stream.is_settled() {
            (3, "updating")
        } else {
            (4, "synced")
        }
    }

    fn describe(&self) -> XdsClient {
        let mut client = self.description.clone();
        client.state = self.state().1.to_owned();
        client
            .denied
            .extend(self.denied_subject.lock().as_ref().map(qualified_name));
        let stream = self.stream.lock();
        let rejected = stream
            .rejected()
            .take(MAX_ENTRIES)
            .map(|(kind, name, error)| XdsRejection {
                r#type: type_name(kind).to_owned(),
                name: printable(name, MAX_NAME),
                error: printable(error, MAX_MESSAGE),
            });
        client.rejected = rejected.collect();
        for (service, supply) in stream.services() {
            client.services += 1;
            let name = qualified_name(service);
            match supply {
                Supply::Pending => client.waiting.push(name),
                Supply::Denied => client.denied.push(name),
                Supply::Ready(ready) => {
                    let omitted = ready.omitted().iter().take(MAX_ENTRIES);
                    client
                        .omitted
                        .extend(omitted.map(|why| format!("{name}: {}", printable(why, MAX_NAME))));
                }
            }
            for list in [&mut client.waiting, &mut client.denied, &mut client.omitted] {
                list.truncate(MAX_ENTRIES);
            }
        }
        client
    }
}
