//! The xDS control plane: aggregated discovery and load reports. Nothing here waits for a quorum.
//!
//! ```text
//! registry ─► feed: one per service ─► State ─► Translated: one per profile ─► ads: one per stream ─► client
//! ```
//!
//! - `feed`: follows one service; `state`: its current value and translations; `shared`: values that streams share;
//!   `memory`: the limit on all translations;
//! - `ads`: drives a `quorate_xds::stream::Stream`; `services`: its feeds and rights; `proxy`: gateways and sidecars;
//! - `load_reports`: LRS; `clients`: the connected streams, for operators; `metrics`.

mod ads;
mod clients;
mod feed;
mod load_reports;
mod memory;
pub(crate) mod metrics;
mod proxy;
mod services;
mod shared;
mod state;

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use prost::Message as _;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::Catalog;
use quorate_server_service::{Caller, Pool, RegistryService, Requests, Service, Trusted};
use quorate_types::{Error, ErrorCode, ServiceKey};
use quorate_xds::Profile;
use quorate_xds::proto::core::Node;
use tokio::sync::watch;
use tonic::Status;

pub(crate) use self::clients::ClientFilter;
use self::shared::Shared;

/// How long a stream may be open without its first request.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum total size of the fields of a node that are read: its names, its locality and its metadata.
const MAX_NODE_BYTES: usize = 256 << 10;

/// The operations of the control plane; cheap to clone.
#[derive(Clone)]
pub(crate) struct XdsService {
    service: Service,
    shared: Arc<Xds>,
}

/// The state that all xDS streams of one member share.
struct Xds {
    /// For the documents of gateways.
    catalog: watch::Receiver<Catalog>,
    feeds: Shared<ServiceKey, feed::Feed>,
    proxies: proxy::Cache,
    memory: Pool,
    clients: Arc<clients::Table>,
}

/// The responses of a stream. The status `OK` ends it without an error.
type Responses<T> = futures::stream::BoxStream<'static, Result<T, Status>>;

/// A user and a password, for clients that cannot renew a token.
pub(crate) type Password = Option<(String, String)>;

impl AsRef<RegistryService> for XdsService {
    fn as_ref(&self) -> &RegistryService {
        self.service.registry()
    }
}

impl XdsService {
    pub(crate) fn new(service: Service, server: &Trusted) -> Self {
        let shared = Arc::new(Xds {
            catalog: server.catalog_changes(),
            feeds: Shared::default(),
            proxies: proxy::Cache::default(),
            memory: memory::pool(),
            clients: Arc::default(),
        });
        Self { service, shared }
    }

    /// The caller that a stream keeps. A password is checked against this member's copy of the users.
    async fn open_xds(&self, caller: Caller, password: Password) -> Result<Caller, ServiceError> {
        let service = &self.service;
        let caller = match password.filter(|_| service.is_auth_enabled()) {
            Some((user, password)) => {
                let checking = service.check_password(&caller, user, password);
                checking.await.map_err(as_unauthenticated)?
            }
            None if service.is_auth_enabled() => caller,
            None => caller.anonymous(),
        };
        service.registry().pin(caller).map_err(from_error)
    }
}

/// etcd reports a wrong password as an invalid argument.
fn as_unauthenticated(status: ServiceError) -> ServiceError {
    match status.code() {
        ErrorCode::InvalidArgument => {
            from_error(Error::new(ErrorCode::Unauthenticated, status.message()))
        }
        _ => status,
    }
}

async fn first_request<T>(requests: &mut impl Requests<T>) -> Result<T, Status> {
    let first = tokio::time::timeout(OPEN_TIMEOUT, requests.try_next()).await;
    let message =
        || format!("no request arrived within {OPEN_TIMEOUT:?}; send one that has a node");
    let first = first.map_err(|_| from_error(Error::new(ErrorCode::Timeout, message())))?;
    first?.ok_or_else(|| Status::ok(""))
}

/// The node of a stream's first request, with its profile.
fn identify(node: Option<Node>) -> Result<(Node, Profile), Error> {
    let invalid = |message: String| Error::new(ErrorCode::InvalidArgument, message);
    let missing = "the first request has no node; add one to the client's bootstrap file";
    let node = node.ok_or_else(|| invalid(missing.to_owned()))?;
    if node.encoded_len() > MAX_NODE_BYTES {
        let message = format!("the node exceeds {MAX_NODE_BYTES} bytes; shorten its metadata");
        return Err(invalid(message));
    }
    let profile = Profile::of(&node)?;
    Ok((node, profile))
}

/// The service on whose behalf a client says that it calls.
fn caller_of(profile: &Profile) -> Option<ServiceKey> {
    quorate_xds::name::service_of(profile.caller.as_deref()?).ok()
}
