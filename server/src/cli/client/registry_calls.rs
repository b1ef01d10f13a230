//! The unary calls of `quorate.v1.Registry`, for what the SDK does not offer.

use quorate_proto::v1::registry_client::RegistryClient;
use quorate_proto::v1::{
    DiscoverRequest, ExplainRequest, ExplainResponse, RemovalReason, ServiceKey, ServiceSnapshot,
};
use tonic::{Response, Status};

use super::Connection;
use super::admin::query_until;
use super::reach::Channel;
use crate::failure::Failure;

pub(super) type Registry = RegistryClient<Channel>;

/// The status that commands show for an instance that an override hides.
pub(super) const OUT_OF_SERVICE: &str = "out_of_service";
/// The status that they show for a persistent instance that is not registered yet.
pub(super) const PENDING: &str = "pending";

/// A whole service must fit.
const MAX_RESPONSE: usize = 32 << 20;

/// Makes a call that is safe to repeat, at the first server that can serve it.
pub(super) async fn call<T, F: Future<Output = Result<Response<T>, Status>>>(
    connection: &Connection,
    send: impl Fn(Registry) -> F,
) -> Result<T, Failure> {
    let send = |channel| send(RegistryClient::new(channel).max_decoding_message_size(MAX_RESPONSE));
    query_until(connection, &[], send).await
}

/// A service in the command's namespace.
pub(super) fn key(connection: &Connection, service: &str) -> ServiceKey {
    ServiceKey {
        namespace: connection.namespace.clone(),
        name: service.to_owned(),
    }
}

/// The stories of the instances with an id, address or port; in all services if `service` is empty.
pub(super) async fn explain(
    connection: &Connection,
    service: &str,
    instance: &str,
) -> Result<ExplainResponse, Failure> {
    let request = &ExplainRequest {
        namespace: connection.namespace.clone(),
        service: service.to_owned(),
        id: instance.to_owned(),
        all_matches: true,
        owned_only: false,
    };
    let send = |mut client: Registry| async move { client.explain(request.clone()).await };
    let mut response = call(connection, send).await?;
    // Servers of an earlier release leave the id out.
    for story in response.stories.iter_mut().filter(|one| one.id.is_empty()) {
        let id = story.instance.as_ref().map_or(instance, |one| &one.id);
        story.id = id.to_owned();
    }
    Ok(response)
}

/// A service as consumers see it.
pub(super) async fn discover(
    connection: &Connection,
    service: ServiceKey,
) -> Result<ServiceSnapshot, Failure> {
    let request = &DiscoverRequest {
        service: Some(service),
        selector: String::new(),
    };
    let send = |mut client: Registry| async move { client.discover(request.clone()).await };
    Ok(call(connection, send).await?.snapshot.unwrap_or_default())
}

/// The ids of the instances that overrides hide.
pub(super) fn out_of_service(snapshot: &ServiceSnapshot) -> impl Iterator<Item = &str> {
    let removed = snapshot.removed.iter();
    // With a revision, the instance is gone: its user lost the right to register it.
    let hidden = removed.filter(|one| one.reason() == RemovalReason::Operator && one.revision == 0);
    hidden.map(|one| &*one.id)
}
