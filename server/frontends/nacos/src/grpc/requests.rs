//! The unary requests.

use std::sync::atomic::Ordering;

use quorate_auth::ServiceRight::Register;
use quorate_server_base::printable::printable;
use quorate_server_service::Caller;
use quorate_types::{Error, ErrorCode};

use super::connection::{Connection, Topic};
use super::payload::{self, Fields, Members, Payload};
use super::subscription::Subscription;
use super::{FAILURES, Server};
use crate::host::Kind;
use crate::http::{message, set_token};
use crate::lists::{Selection, page};
use crate::{absent_if_probe, invalid, names, unidentified};

const MAX_BATCH: usize = 1_000;
pub(crate) const ABSENT: u16 = 300;
/// Makes the client connect and register again.
const UNKNOWN_CONNECTION: u16 = 301;
const UNKNOWN_REQUEST: u16 = 302;

/// Each request's class, with that of its response.
const CLASSES: [(&str, &str); 12] = [
    ("HealthCheckRequest", "HealthCheckResponse"),
    ("ServerCheckRequest", "ServerCheckResponse"),
    ("InstanceRequest", "InstanceResponse"),
    ("BatchInstanceRequest", "BatchInstanceResponse"),
    ("PersistentInstanceRequest", "InstanceResponse"),
    ("ServiceQueryRequest", "QueryServiceResponse"),
    ("SubscribeServiceRequest", "SubscribeServiceResponse"),
    ("ServiceListRequest", "ServiceListResponse"),
    ("ConfigQueryRequest", "ConfigQueryResponse"),
    ("ConfigPublishRequest", "ConfigPublishResponse"),
    ("ConfigRemoveRequest", "ConfigRemoveResponse"),
    (
        "ConfigBatchListenRequest",
        "ConfigChangeBatchListenResponse",
    ),
];

/// Nacos's `errorCode`, and a message.
pub(crate) struct Failure(pub(crate) u16, pub(crate) String);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match error.code() {
            ErrorCode::InvalidArgument | ErrorCode::FailedPrecondition => 400,
            ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => 403,
            ErrorCode::Unavailable | ErrorCode::Timeout | ErrorCode::ResourceExhausted => 503,
            _ => 500,
        };
        Self(code, message(&error))
    }
}

impl Server {
    /// A failure has the request's own response class: Java repeats a request that gets an `ErrorResponse`.
    pub(super) async fn respond(
        &self,
        number: usize,
        mut caller: Caller,
        request: Payload,
    ) -> Payload {
        let class = &*request.metadata.kind;
        let mut fields = payload::parse::<Fields>(&request.body.value);
        let id = fields
            .as_mut()
            .ok()
            .and_then(|fields| fields.request_id.take())
            .unwrap_or_default();
        let response_class = CLASSES
            .iter()
            .find(|(known, _)| *known == class)
            .map(|(_, response)| *response);
        let result = async {
            if response_class.is_none() {
                self.api.service.count_unserved("nacos", class);
                return Err(Failure(
                    UNKNOWN_REQUEST,
                    format!("Quorate does not implement {}", printable(class, 100)),
                ));
            }
            if class == "ServerCheckRequest" {
                return Ok(
                    Members::default().with("connectionId", format!("{:016x}", fastrand::u64(..)))
                );
            }
            let unknown = || {
                Failure(
                    UNKNOWN_CONNECTION,
                    "the connection has no stream; use no proxy that spreads HTTP/2 requests"
                        .to_owned(),
                )
            };
            let connection = self.connections.find(number).await.ok_or_else(unknown)?;
            if class == "HealthCheckRequest" {
                return Ok(Members::default());
            }
            let (fields, is_config) = (fields?, class.starts_with("Config"));
            let namespace = if is_config {
                &fields.tenant
            } else {
                &fields.namespace
            };
            let namespace = names::namespace(namespace.as_deref().unwrap_or_default());
            let mut headers = request.metadata.headers.iter();
            let token = headers.find(|(name, _)| name.eq_ignore_ascii_case("accessToken"));
            set_token(&mut caller, token.map(|(_, token)| &**token));
            caller.namespace = Some(namespace.as_ref().into());
            let caller = self
                .api
                .service
                .identify(&caller, None)
                .await
                .map_err(unidentified)?;
            match is_config {
                true => {
                    Box::pin(self.config(class, &connection, &caller, &request.body.value)).await
                }
                false => {
                    Box::pin(self.naming(class, &connection, &caller, fields.service(), fields))
                        .await
                        .map_err(Failure::from)
                }
            }
        };
        let (members, code) = match result.await {
            Ok(members) => (
                members
                    .with_json("resultCode", "200")
                    .with_json("success", "true"),
                0,
            ),
            Err(Failure(code, message)) => {
                FAILURES.fetch_add((code != ABSENT).into(), Ordering::Relaxed);
                (
                    Members::default()
                        .with_json("resultCode", "500")
                        .with_json("success", "false")
                        .with("message", message),
                    code,
                )
            }
        };
        let class = response_class
            .filter(|_| code != UNKNOWN_CONNECTION)
            .unwrap_or("ErrorResponse");
        members
            .with("errorCode", code)
            .with("requestId", id)
            .into_payload(class)
    }

    async fn naming(
        &self,
        class: &str,
        connection: &Connection,
        caller: &Caller,
        name: names::Name,
        fields: Fields,
    ) -> Result<Members, Error> {
        let (api, user) = (&self.api, self.api.service.permit(caller)?);
        let info = |info: &str| Members::default().with_json("serviceInfo", info);
        let selection = Selection {
            name,
            clusters: fields.clusters.or(fields.cluster).unwrap_or_default(),
            is_healthy_only: fields.healthy_only.unwrap_or(false),
            has_disabled: false,
        };
        let name = &selection.name;
        let list_info = |hosts: &str, is_protected: bool| {
            let time_ms = connection.clock.next();
            info(&selection.service_info(&name.name, hosts, is_protected, time_ms))
        };
        match class {
            "ServiceListRequest" => {
                let all = api.service_names(caller, name).await?;
                let members = Members::default().with("count", all.len());
                let size = fields.page_size.unwrap_or(usize::MAX);
                let names = page(all, fields.page_no.unwrap_or(1), size);
                return Ok(members.with("serviceNames", names));
            }
            "SubscribeServiceRequest" => {
                let topic = Topic::Service(name.clone(), selection.clusters.clone());
                let key = name
                    .possible_key()?
                    .filter(|_| fields.subscribe != Some(false));
                let sender = (user, caller.source);
                let new = |key| Subscription::new(api, connection, sender, key, selection.clone());
                let Some(mut subscription) = absent_if_probe(key.map(new).transpose(), &name.name)?
                else {
                    connection.unfollow(&topic);
                    return Ok(list_info("[]", false));
                };
                // If the view is incomplete, the request fails, and the list follows as a push.
                let first = Box::pin(subscription.news()).await;
                connection.follow(topic, subscription.into_pushes())?;
                return Ok(info(&first?.unwrap_or_default()));
            }
            "ServiceQueryRequest" => {
                let list = api.list(&user, name).await?;
                let hosts = selection.hosts(&list);
                return Ok(list_info(&hosts, selection.is_protected(&list)));
            }
            _ => {}
        }
        let (service, kind) = (name.key()?, fields.kind.unwrap_or_default());
        user.require(&service, Register)?;
        let naming = api.naming(caller, &service);
        let hosts = match (&*kind.to_ascii_lowercase(), fields.instance) {
            ("registerinstance", Some(host)) if class == "PersistentInstanceRequest" => {
                Box::pin(naming.register(host, Kind::Persistent)).await?;
                return Ok(Members::default().with("type", kind));
            }
            ("deregisterinstance", Some(host)) if class == "PersistentInstanceRequest" => {
                Box::pin(naming.deregister(&host, Kind::Persistent)).await?;
                return Ok(Members::default().with("type", kind));
            }
            ("registerinstance", Some(host)) => vec![host],
            // A connection has one registration of a service, so the address does not matter.
            ("deregisterinstance", _) => Vec::new(),
            ("batchregisterinstance", _) => fields.instances.unwrap_or_default(),
            _ => {
                return Err(invalid(
                    "the request needs an instance, and the type registerInstance or deregisterInstance",
                ));
            }
        };
        if hosts.len() > MAX_BATCH {
            return Err(invalid(format!(
                "a batch has at most {MAX_BATCH} instances"
            )));
        }
        let instances = hosts
            .into_iter()
            .map(|host| host.into_instance(Kind::Connection(connection.ttl)))
            .collect::<Result<Vec<_>, _>>()?;
        connection.replace(self, caller, service, instances).await?;
        Ok(Members::default().with("type", kind))
    }
}
