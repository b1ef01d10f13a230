//! A service's timeline: why its instances came and went, and how its documents changed.

use quorate_proto::{convert, v1};
use quorate_server_api::http::extract::{Asked, InNamespace, Names};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::instance_event;
use quorate_server_service::{DocumentEvent, Service};
use quorate_types::ServiceKey;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::http::call::{Call, RawReply};
use crate::http::page;

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(get_service_timeline)]
}

/// The latest events of a service.
#[derive(Serialize, ToSchema)]
struct Timeline {
    /// At most 200, the newest first.
    events: Vec<TimelineEvent>,
    /// The changes of the configuration documents that the service's instances listen to, and of their parents, the
    /// newest first: the last 5 versions of at most 32 documents. Only those that the user may read are included.
    documents: Vec<DocumentEvent>,
}

/// Something that happened to an instance, or to the whole service.
#[derive(Serialize, ToSchema)]
struct TimelineEvent {
    /// Milliseconds since the Unix epoch.
    at_ms: u64,
    /// The instance's ID. Null if the event concerns the whole service.
    #[schema(required)]
    instance: Option<String>,
    /// The kind of event, as in `quorate why`: `registered`, `replaced`, `removed`, `preserved`, `complete`,
    /// `slot_moved`, `overridden` or `restored`.
    event: &'static str,
    /// The reason of a removal, such as `lease_expired`.
    #[schema(required)]
    reason: Option<&'static str>,
    /// The event in words.
    meaning: &'static str,
}

/// Lists why a service's instances came and went, and how its documents changed.
///
/// The replicas keep the last 32 events of a service in memory, and its removals for ten minutes. Needs the right to
/// discover the service, and no quorum.
#[utoipa::path(get, path = "/v1/inventory/services/{service}/timeline", params(InNamespace),
    responses((status = 200, body = Timeline)))]
async fn get_service_timeline(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(place): Asked<InNamespace>,
) -> RawReply {
    let key = ServiceKey::new(&place.namespace, &name)?;
    page::read(|| async {
        let events = service.service_events(&caller, &key).await?;
        let events = events.into_iter().rev().map(Into::into).collect();
        let documents = service.document_events(&caller, &key).await?;
        Ok(Timeline { events, documents })
    })
    .await
}

impl From<v1::RegistryEvent> for TimelineEvent {
    fn from(wire: v1::RegistryEvent) -> Self {
        let happened = wire.event.unwrap_or_default();
        let (event, meaning) = instance_event::describe(&happened);
        Self {
            at_ms: happened.at_ms,
            instance: super::given(wire.id),
            event,
            reason: convert::removal_name(happened.reason),
            meaning,
        }
    }
}
