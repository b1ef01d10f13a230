//! The items of work queues: the calls of `quorate.v1.Queues`, in JSON.

use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::DefaultBodyLimit;
use quorate_proto::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use quorate_proto::queue::delay_ms;
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::{self, list_queue_items_request, queue_control, queue_finish};
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::bytes_json::{AnyBytes, from_hex, to_hex};
use quorate_server_service::{Caller, Service};
use quorate_types::{ErrorCode, input};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouterExt as _;
use utoipa_axum::routes;

use super::call::{Call, RawReply, Reply};
use super::key_query::{after, respond};
use super::{fields, page};

/// Room for an item of 1 MiB in hexadecimal.
const MAX_BODY: usize = 3 << 20;
const DEFAULT_TTL: Duration = Duration::from_secs(60);
const MAX_WAIT: Duration = Duration::from_secs(60);

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_queue_items, put_queue_items).layer(DefaultBodyLimit::max(MAX_BODY)),
        routes!(claim_queue_item),
        routes!(finish_queue_item),
        routes!(control_queue),
    ]
}

fn duration(name: &str, text: Option<&str>) -> Result<Option<Duration>, HttpError> {
    let parse = |text| input::named(name, text, |text| input::duration(text, None));
    Ok(text.map(parse).transpose()?)
}

async fn change(
    service: &Service,
    caller: &Caller,
    queue: &str,
    action: Action,
) -> Result<v1::QueueOutcome, HttpError> {
    let change = v1::QueueChange {
        queue: queue.to_owned(),
        action: Some(action),
        ..v1::QueueChange::default()
    };
    let outcome = Box::pin(service.change_queue(caller, change)).await?;
    match &outcome.refusal {
        Some(refusal) => Err(refusal.to_error(queue).into()),
        None => Ok(outcome),
    }
}

/// An item of a work queue.
#[derive(Serialize, ToSchema)]
struct QueueItem {
    id: String,
    value: AnyBytes,
    #[schema(required)]
    name: Option<String>,
    /// Lower numbers come first.
    priority: u32,
    /// How often it was claimed.
    deliveries: u32,
    /// Why its last delivery has failed.
    #[schema(required)]
    last_error: Option<String>,
    /// The W3C header of the trace in which it was put.
    #[schema(required)]
    traceparent: Option<String>,
    /// The time since its put; null if that is unknown.
    #[schema(required)]
    age_ms: Option<u64>,
    /// The time until its delay ends.
    #[schema(required)]
    due_in_ms: Option<u64>,
    /// In a list of claimed items: the host and process id of its consumer.
    #[schema(required)]
    holder: Option<String>,
}

impl From<v1::QueueItem> for QueueItem {
    fn from(item: v1::QueueItem) -> Self {
        Self {
            id: item.id,
            value: item.value[..].into(),
            name: item.name,
            priority: item.priority,
            deliveries: item.deliveries,
            last_error: item.last_error,
            traceparent: item.traceparent,
            age_ms: item.age_ms,
            due_in_ms: item.due_in_ms,
            holder: item.holder,
        }
    }
}

#[derive(Clone, Copy, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum QueueItemState {
    #[default]
    Ready,
    Claimed,
    Delayed,
    Dead,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ItemListing {
    /// The name of the queue.
    #[param(example = "thumbnails")]
    name: String,
    /// The state of the items; by default `ready`.
    #[serde(default)]
    #[param(inline)]
    state: QueueItemState,
    /// The most items, up to 200.
    #[serde(default, deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    #[serde(default)]
    after: String,
}

/// A page of a queue's items.
#[derive(Serialize, ToSchema)]
struct QueueItemPage {
    /// Delayed items by their time, and others in the queue's order.
    items: Vec<QueueItem>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
}

/// Lists a queue's items in one state.
///
/// Needs the read right on the queue's keys.
#[utoipa::path(get, path = "/v1/queue/items", params(ItemListing), responses((status = 200, body = QueueItemPage)))]
async fn list_queue_items(
    Call(service, caller): Call,
    Asked(query): Asked<ItemListing>,
) -> RawReply {
    use list_queue_items_request::State;
    let state = match query.state {
        QueueItemState::Ready => State::Ready,
        QueueItemState::Claimed => State::Claimed,
        QueueItemState::Delayed => State::Delayed,
        QueueItemState::Dead => State::Dead,
    };
    let request = v1::ListQueueItemsRequest {
        queue: query.name,
        state: state.into(),
        limit: page::size(query.limit) as u32,
        after: after(&query.after, Vec::new(), |text| from_hex(text).ok())?,
    };
    respond(|| async {
        let page = service.list_queue_items(&caller, request.clone()).await?;
        Ok(QueueItemPage {
            items: page.items.into_iter().map(QueueItem::from).collect(),
            next: Some(to_hex(&page.next)).filter(|next| !next.is_empty()),
        })
    })
    .await
}

/// Items for a queue.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"name": "thumbnails", "items": [{"value": "cat.png"}]})))]
struct QueuePutRequest {
    /// The name of the queue.
    name: String,
    /// At most 1,000, and about 1 MiB.
    items: Vec<NewQueueItem>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewQueueItem {
    value: AnyBytes,
    /// From 0, which is first and the default, to 65535.
    #[serde(default, deserialize_with = "fields::json_count")]
    priority: Option<u32>,
    name: Option<String>,
    /// For an hour, further puts with this key add nothing.
    idempotency_key: Option<String>,
    /// Such as `2h`.
    #[serde(default, deserialize_with = "fields::json_text")]
    delay: Option<String>,
    /// The W3C header of the trace that its job continues.
    traceparent: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct QueuePutResult {
    /// For each item; null if its idempotency key was used before.
    ids: Vec<Option<String>>,
}

/// Adds items to a queue: all, or none.
///
/// Needs the right `readwrite` on the queue's keys, like the following calls. Repeat it only with idempotency keys.
#[utoipa::path(post, path = "/v1/queue/items", request_body = QueuePutRequest,
    responses((status = 200, body = QueuePutResult)))]
async fn put_queue_items(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(request): Given<QueuePutRequest>,
) -> Reply<QueuePutResult> {
    let mut put = v1::QueuePut::default();
    for item in request.items {
        put.items.push(v1::NewQueueItem {
            value: item.value.into_vec(),
            priority: item.priority.unwrap_or(0),
            name: item.name,
            idempotency_key: item.idempotency_key,
            delay_ms: duration("delay", item.delay.as_deref())?.map_or(0, delay_ms),
            traceparent: item.traceparent,
        });
    }
    let outcome = change(&service, &caller, &request.name, Action::Put(put)).await?;
    let receipts = outcome.receipts.into_iter();
    let ids = receipts.map(|receipt| receipt.is_added.then_some(receipt.id));
    Ok(Json(QueuePutResult { ids: ids.collect() }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"name": "thumbnails", "ttl": "5m"})))]
struct QueueClaimRequest {
    /// The name of the queue.
    name: String,
    /// The time for the work, after which the item returns. By default `1m`.
    #[serde(default, deserialize_with = "fields::json_text")]
    ttl: Option<String>,
    /// How long to wait for an item, at most `1m` and half of the TTL. It may take two seconds more. By default not at all.
    #[serde(default, deserialize_with = "fields::json_text")]
    wait: Option<String>,
}

/// The right to finish an item.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct QueueClaim {
    /// The item's id.
    id: String,
    /// In decimal. `/v3/lease/keepalive` renews it.
    lease: String,
    /// The fencing token.
    token: i64,
}

/// Both are null if there is no item.
#[derive(Default, Serialize, ToSchema)]
struct QueueClaimResult {
    #[schema(required)]
    item: Option<QueueItem>,
    #[schema(required)]
    claim: Option<QueueClaim>,
}

/// A lease that is not revoked here expires.
async fn revoke(service: &Service, caller: &Caller, id: i64) {
    let _ = Box::pin(service.lease_revoke(caller, LeaseRevokeRequest { id })).await;
}

/// Claims the next item of a queue.
#[utoipa::path(post, path = "/v1/queue/claim", request_body = QueueClaimRequest,
    responses((status = 200, body = QueueClaimResult)))]
async fn claim_queue_item(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(request): Given<QueueClaimRequest>,
) -> Reply<QueueClaimResult> {
    let ttl = duration("ttl", request.ttl.as_deref())?.unwrap_or(DEFAULT_TTL);
    let wait = duration("wait", request.wait.as_deref())?.unwrap_or_default();
    if ttl.is_zero() || wait > MAX_WAIT.min(ttl / 2) {
        return Err(HttpError::invalid(
            "the 'ttl' must not be 0, and 'wait' must be at most 1m and half of the 'ttl'",
        ));
    }
    let (began, queue) = (Instant::now(), &request.name);
    let mut round = v1::QueueRound {
        lease: service.new_consumer_lease(&caller, queue).await?,
        wanted: 1,
        holder: caller
            .source
            .map_or_else(String::new, |source| source.to_string()),
        // The time of the wait is added, since nobody renews the lease meanwhile.
        grant_seconds: (ttl + wait).as_secs_f64().ceil() as i64,
        ..v1::QueueRound::default()
    };
    let (id, ttl) = (round.lease, round.grant_seconds);
    match Box::pin(service.lease_grant(&caller, LeaseGrantRequest { ttl, id })).await {
        Err(error) if error.code() != ErrorCode::ResourceExhausted => return Err(error.into()),
        _ => {}
    }
    let result = loop {
        (round.sequence, round.waits) = (round.sequence + 1, began.elapsed() < wait);
        let outcome = change(&service, &caller, queue, Action::Round(round.clone())).await;
        match outcome {
            Ok(mut outcome) => match outcome.claimed.pop() {
                Some(item) => {
                    let claim = QueueClaim {
                        id: item.id.clone(),
                        lease: id.to_string(),
                        token: outcome.token,
                    };
                    let (item, claim) = (Some(item.into()), Some(claim));
                    return Ok(Json(QueueClaimResult { item, claim }));
                }
                None if round.waits && outcome.has_lease => {}
                None => break Ok(Json(QueueClaimResult::default())),
            },
            Err(error) => break Err(error),
        }
        let request = v1::QueueTurnRequest {
            queue: queue.clone(),
            lease: id,
            now_ms: 0,
        };
        let mut turn = v1::QueueTurn::default();
        while !turn.is_called && began.elapsed() < wait {
            turn = Box::pin(service.await_queue_turn(&caller, request.clone())).await?;
        }
        round.overtakes = turn.overtakes;
    };
    revoke(&service, &caller, id).await;
    result
}

#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum QueueItemEnd {
    Ack,
    Release,
    Reject,
    Postpone,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({
    "name": "thumbnails", "claim": {"id": "00000-0000000000000000007-000", "lease": "7587", "token": 8}, "action": "ack"
})))]
struct QueueFinishRequest {
    /// The name of the queue.
    name: String,
    claim: QueueClaim,
    /// `ack` deletes the item, `release` returns it, `reject` sets it aside, and `postpone` returns it without counting
    /// this delivery.
    action: QueueItemEnd,
    /// For `release` and `postpone`, such as `30s`.
    #[serde(default, deserialize_with = "fields::json_text")]
    delay: Option<String>,
    /// For `release` and `reject`; at most 1 KiB.
    error: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct QueueFinishResult {
    /// False if the claim has ended before, or another consumer has had the item.
    finished: bool,
}

/// Ends a claim.
#[utoipa::path(post, path = "/v1/queue/finish", request_body = QueueFinishRequest,
    responses((status = 200, body = QueueFinishResult)))]
async fn finish_queue_item(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(request): Given<QueueFinishRequest>,
) -> Reply<QueueFinishResult> {
    let verb = match request.action {
        QueueItemEnd::Ack => queue_finish::Verb::Ack,
        QueueItemEnd::Release => queue_finish::Verb::Release,
        QueueItemEnd::Reject => queue_finish::Verb::Reject,
        QueueItemEnd::Postpone => queue_finish::Verb::Postpone,
    };
    let invalid = |_| HttpError::invalid("invalid lease; pass the 'claim' as it was returned");
    let lease = request.claim.lease.parse().map_err(invalid)?;
    let finish = v1::QueueFinish {
        id: request.claim.id,
        lease,
        token: request.claim.token,
        verb: verb.into(),
        delay_ms: duration("delay", request.delay.as_deref())?.map_or(0, delay_ms),
        error: request.error,
    };
    let round = v1::QueueRound {
        finishes: vec![finish],
        ..v1::QueueRound::default()
    };
    let outcome = change(&service, &caller, &request.name, Action::Round(round)).await?;
    let finished = outcome.results().eq([queue_finish::Result::Done]);
    if finished {
        revoke(&service, &caller, lease).await;
    }
    Ok(Json(QueueFinishResult { finished }))
}

#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum QueueAction {
    Pause,
    Resume,
    Retry,
    Remove,
    Requeue,
    Purge,
    PurgeDeadLetters,
    Release,
    Reset,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"name": "thumbnails", "action": "resume"})))]
struct QueueControlRequest {
    /// The name of the queue.
    name: String,
    /// The action, named like the command of `quorate queue`.
    action: QueueAction,
    /// The item, for `retry` and `remove`.
    id: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct QueueControlResult {
    /// The number of items that were changed.
    count: u64,
}

/// Pauses or resumes a queue, or retries or removes its items.
#[utoipa::path(post, path = "/v1/queue/control", request_body = QueueControlRequest,
    responses((status = 200, body = QueueControlResult)))]
async fn control_queue(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(request): Given<QueueControlRequest>,
) -> Reply<QueueControlResult> {
    use queue_control::Verb;
    let verb = match request.action {
        QueueAction::Pause => Verb::Pause,
        QueueAction::Resume => Verb::Resume,
        QueueAction::Retry => Verb::Retry,
        QueueAction::Remove => Verb::Remove,
        QueueAction::Requeue => Verb::RequeueDead,
        QueueAction::Purge => Verb::Purge,
        QueueAction::PurgeDeadLetters => Verb::PurgeDead,
        QueueAction::Release => Verb::Open,
        QueueAction::Reset => Verb::Reset,
    };
    if request.id.is_some() != matches!(verb, Verb::Retry | Verb::Remove) {
        return Err(HttpError::invalid(
            "'retry' and 'remove' need an item's 'id', and the other actions take none",
        ));
    }
    let mut control = v1::QueueControl {
        verb: verb.into(),
        id: request.id.unwrap_or_default(),
        up_to_revision: 0,
    };
    let mut count = 0;
    loop {
        let action = Action::Control(control.clone());
        let outcome = change(&service, &caller, &request.name, action).await?;
        (count, control.up_to_revision) = (count + outcome.count, outcome.continues_at);
        if outcome.continues_at == 0 {
            return Ok(Json(QueueControlResult { count }));
        }
    }
}
