//! The listing of a member's xDS clients, for the HTTP API and the command line.

use quorate_policy::qualified_name;
use quorate_server_base::blocking::away;
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_service::{ALL_NAMESPACES, Caller};
use quorate_types::ServiceKey;
use quorate_xds::clients::{XdsClient, XdsClients, XdsRejection};
use quorate_xds::stream::Supply;

use super::{Entry, MAX_MESSAGE, MAX_NAME, type_name};
use crate::service::XdsService;

/// The most entries of each list of one client.
const MAX_ENTRIES: usize = 8;

/// Which clients to list.
pub(crate) struct ClientFilter {
    /// Only those that call or provide this service.
    pub(crate) service: Option<ServiceKey>,
    pub(crate) limit: usize,
}

impl XdsService {
    /// Lists this member's clients. A user who may not discover every service sees only its own.
    pub(crate) async fn xds_clients(
        &self,
        caller: &Caller,
        filter: ClientFilter,
    ) -> Result<XdsClients, ServiceError> {
        let user = self.service.permit(caller).map_err(from_error)?;
        let filtered = user.admit_listing(ALL_NAMESPACES).map_err(from_error)?;
        let table = self.shared.clients.clone();
        away(move || {
            let mut entries: Vec<_> = table.entries.lock().values().cloned().collect();
            entries.retain(|entry| {
                let uses = |service: &ServiceKey| {
                    entry.own_service.as_ref() == Some(service)
                        || entry.stream.lock().supply(service).is_some()
                };
                (!filtered || entry.description.user.as_deref() == user.name())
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
        let is_missing = self.missing_gateway.lock().is_some();
        let stream = self.stream.lock();
        let has = |wanted: fn(&Supply) -> bool| stream.services().any(|(_, supply)| wanted(supply));
        if stream.rejected().next().is_some() {
            (0, "rejected")
        } else if is_subject_denied || has(|supply| matches!(supply, Supply::Denied)) {
            (1, "denied")
        } else if is_missing {
            (2, "missing")
        } else if has(|supply| matches!(supply, Supply::Pending)) {
            (3, "waiting")
        } else if !stream.is_settled() {
            (4, "updating")
        } else {
            (5, "synced")
        }
    }

    fn describe(&self) -> XdsClient {
        let mut client = self.description.clone();
        client.state = self.state().1.to_owned();
        client.missing_gateway = self.missing_gateway.lock().clone();
        client
            .denied
            .extend(self.denied_subject.lock().as_ref().map(qualified_name));
        for (service, cause) in self.omitted.lock().iter().take(MAX_ENTRIES) {
            client
                .omitted
                .push(format!("{}: {cause}", qualified_name(service)));
        }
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
