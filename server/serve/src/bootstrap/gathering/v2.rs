//! `--discovery URL`: the list of initial members is a directory in a v2 keys API, as in etcd's v2 discovery.
//!
//! The URL's path is the cluster's token, so messages name only the host.

use std::time::Duration;

use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_server_base::http_client;
use quorate_server_base::http_client::Target;
use quorate_server_base::printable::printable;
use quorate_server_config::{PeerUrl, V2Discovery};
use quorate_server_data_dir::InitialCluster;
use quorate_tls::Connector;
use serde::Deserialize;
use tokio::net::TcpStream;
use url::Url;

use super::{Gathered, Place, decide, line, member_id, read_size};
use crate::bootstrap::joining;

/// After this long, a request is sent again and a wait ends.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Registers a member that the others reach at `own`, and waits until the list is complete. Without `own`, as for a
/// proxy, it only waits.
///
/// # Errors
/// One sentence. An unreachable service is no error: as in etcd, it is tried until it responds.
pub(in crate::bootstrap) async fn gather(
    discovery: &V2Discovery,
    name: &str,
    own: Option<&[String]>,
) -> Result<Place, String> {
    let service = Directory::new(discovery)?;
    if let Some(own) = own {
        let address = service.address.parse::<PeerUrl>().ok();
        joining::refuse_local(address.as_slice(), own)?;
        if name.contains(['=', ',']) {
            return Err(format!(
                "member name '{name}' cannot be used with --discovery; choose a --name without '=' or ','"
            ));
        }
    }
    let failed = |why: String| format!("discovery at {} failed: {why}", service.address);
    let Gathered { founders, own } = service.complete(name, own).await.map_err(failed)?;
    match own {
        Some(own) => InitialCluster::new(&founders, &own, &service.path)
            .map(Place::Founder)
            .map_err(failed),
        None => Ok(Place::Surplus(
            founders.into_iter().map(|founder| founder.url).collect(),
        )),
    }
}

/// A client of the token's directory.
struct Directory {
    /// `HOST:PORT`.
    address: String,
    /// The `Host` header, which omits a default port.
    authority: String,
    /// Without a trailing slash.
    path: String,
    tls: Option<Connector>,
    authorization: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Document {
    node: Option<Node>,
    error_code: u32,
    #[serde(skip)]
    index: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Node {
    key: String,
    value: String,
    created_index: u64,
    nodes: Vec<Node>,
}

impl Node {
    fn name(&self) -> &str {
        self.key.rsplit('/').next().unwrap_or_default()
    }
}

impl Directory {
    fn new(discovery: &V2Discovery) -> Result<Self, String> {
        let invalid =
            "invalid --discovery: expected a URL such as http://HOST:2379/v2/keys/discovery/TOKEN";
        let url = Url::parse(discovery.url.trim()).map_err(|_| invalid)?;
        let target = Target::of(&url).ok_or(invalid)?;
        let login = match target.login {
            None => discovery.access.login()?,
            given => given,
        };
        let tls = target.is_tls.then(|| Connector::new(&discovery.access.tls));
        let tls = tls.transpose().map_err(|error| {
            format!("invalid TLS settings for --discovery: {}", error.message())
        })?;
        Ok(Self {
            address: target.address,
            authority: target.authority,
            path: url.path().trim_end_matches('/').to_owned(),
            tls: tls.map(Connector::for_http1),
            authorization: login.as_ref().map(http_client::basic),
        })
    }

    async fn complete(&self, name: &str, own: Option<&[String]>) -> Result<Gathered, String> {
        let size = self
            .call(Method::GET, "/_config/size?quorum=true", "")
            .await?;
        let size = size.node.ok_or(
            "the cluster size is not set; for three members, run 'curl -X PUT URL/_config/size -d value=3' with the \
             URL of --discovery",
        )?;
        let size = read_size(size.value.as_bytes())?;
        let id = own.map(|own| member_id(own, &self.path)).transpose()?;
        let id = id.map(|id| format!("{id:x}")).unwrap_or_default();
        let mut unregistered = own;
        loop {
            let listing = self.call(Method::GET, "?quorum=true", "").await?;
            let directory = listing.node.ok_or("the token's directory was deleted")?;
            let mut nodes = directory.nodes;
            nodes.sort_by_key(|node| node.created_index);
            let entries = nodes.iter();
            let entries =
                Vec::from_iter(entries.map(|node| (node.name().as_bytes(), node.value.as_bytes())));
            if let Some(gathered) = decide(&entries, size, id.as_bytes())? {
                return Ok(gathered);
            }
            if let Some(own) = unregistered.take() {
                // A member that was interrupted finds its key, and keeps its place.
                let value = line(name, own);
                let form = format!("value={}", utf8_percent_encode(&value, NON_ALPHANUMERIC));
                let key = format!("/{id}?prevExist=false");
                self.call(Method::PUT, &key, &form).await?;
                continue;
            }
            tracing::info!(
                there = entries.len(),
                size,
                "waiting for the other members to register with the discovery service"
            );
            let next = listing.index.saturating_add(1);
            let wait = format!("?wait=true&recursive=true&waitIndex={next}");
            // However it ends, the next listing shows what has happened.
            drop(self.send(Method::GET, &wait, "").await);
            tokio::time::sleep(FIRST_PAUSE).await;
        }
    }

    /// Repeats a request until the service decides it. A key that is missing, or exists already, gives no node.
    async fn call(&self, method: Method, rest: &str, form: &str) -> Result<Document, String> {
        let mut pause = FIRST_PAUSE;
        loop {
            let why = match self.send(method.clone(), rest, form).await {
                Ok((status, Some(document)))
                    if status.is_success() || matches!(document.error_code, 100 | 105) =>
                {
                    return Ok(document);
                }
                Ok((StatusCode::UNAUTHORIZED, _)) => {
                    return Err(
                        "permission denied; set --discovery-user and its password to a user with \
                                readwrite on the token's prefix"
                            .to_owned(),
                    );
                }
                Ok((status, _)) if matches!(status.as_u16(), 429 | 500 | 502..=504) => {
                    format!("the response status is {status}")
                }
                Ok((status, _)) => {
                    return Err(format!(
                        "the response ({status}) is not that of a writable v2 keys API; check that the URL has the \
                         form http://HOST:PORT/v2/keys/TOKEN, and that the server runs with --enable-v2"
                    ));
                }
                Err(error) => printable(&error.to_string(), 512),
            };
            tracing::warn!(address = self.address, %why, "cannot reach the discovery service; will retry");
            tokio::time::sleep(pause).await;
            pause = MAX_PAUSE.min(pause * 2);
        }
    }

    async fn send(
        &self,
        method: Method,
        rest: &str,
        form: &str,
    ) -> anyhow::Result<(StatusCode, Option<Document>)> {
        let target = format!("{}{rest}", self.path);
        let mut request = http::Request::builder()
            .method(method)
            .uri(format!("/{}", target.trim_start_matches('/')))
            .header(HOST, &self.authority)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let exchange = Box::pin(self.exchange(request.body(form.to_owned())?));
        tokio::time::timeout(REQUEST_TIMEOUT, exchange).await?
    }

    async fn exchange(
        &self,
        request: http::Request<String>,
    ) -> anyhow::Result<(StatusCode, Option<Document>)> {
        let socket = TcpStream::connect(&self.address).await?;
        let sent = http_client::send(socket, &self.address, self.tls.as_ref(), request);
        let (response, _connection) = sent.await?;
        let (head, body) = response.into_parts();
        let body = axum::body::to_bytes(body, MAX_RESPONSE_BYTES).await?;
        let index = head.headers.get("x-etcd-index");
        let index = index.and_then(|index| index.to_str().ok()?.parse().ok());
        let document = serde_json::from_slice::<Document>(&body).ok();
        let document = document.map(|document| Document {
            index: index.unwrap_or(0),
            ..document
        });
        Ok((head.status, document))
    }
}
