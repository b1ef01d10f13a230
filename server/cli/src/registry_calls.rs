//! The unary calls of `quorate.v1.Registry`, for what the SDK does not offer.

use quorate_proto::v1::{
    DiscoverRequest, ExplainRequest, ExplainResponse, RemovalReason, ServiceKey, ServiceSnapshot,
};
use quorate_server_admin::{Admin, Rpc};
use quorate_server_base::failure::Failure;

use super::Connection;
use super::admin::query_until;

/// The status that commands show for an instance that an override hides.
pub(super) const OUT_OF_SERVICE: &str = "out_of_service";
/// The status that they show for a persistent instance that is not registered yet.
pub(super) const PENDING: &str = "pending";

/// Makes a call that is safe to repeat, at the first server that can serve it.
pub(super) async fn call<R: Clone, T>(
    connection: &Connection,
    rpc: Rpc<R, T>,
    request: R,
) -> Result<T, Failure> {
    query_until(connection, &[], |server| rpc(&server, request.clone())).await
}

/// A service in the command's namespace.
pub(super) fn key(connection: &Connection, service: &str) -> ServiceKey {
    ServiceKey {
        namespace: connection.namespace.clone(),
        name: service.to_owned(),
    }
}

/// The histories of the instances with an id, address or port; in all services if `service` is empty.
pub(super) async fn explain(
    connection: &Connection,
    service: &str,
    instance: &str,
) -> Result<ExplainResponse, Failure> {
    let request = ExplainRequest {
        namespace: connection.namespace.clone(),
        service: service.to_owned(),
        id: instance.to_owned(),
        all_matches: true,
        owned_only: false,
    };
    call(connection, Admin::explain, request).await
}

/// A service as consumers see it.
pub(super) async fn discover(
    connection: &Connection,
    service: ServiceKey,
) -> Result<ServiceSnapshot, Failure> {
    let request = DiscoverRequest {
        service: Some(service),
        selector: String::new(),
    };
    let response = call(connection, Admin::discover, request).await?;
    Ok(response.snapshot.unwrap_or_default())
}

/// The ids of the instances that overrides hide.
pub(super) fn out_of_service(snapshot: &ServiceSnapshot) -> impl Iterator<Item = &str> {
    let removed = snapshot.removed.iter();
    // With a revision, the instance is gone: its user lost the right to register it.
    let hidden = removed.filter(|one| one.reason() == RemovalReason::Operator && one.revision == 0);
    hidden.map(|one| &*one.id)
}
