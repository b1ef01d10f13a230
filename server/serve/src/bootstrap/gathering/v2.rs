//! `--discovery URL`: the list of initial members is a directory in a v2 keys API, as in etcd's v2 discovery.
//!
//! The URL's path is the cluster's token, so messages name only the host.

use std::time::Duration;

use http::{Method, StatusCode};
use quorate_http::{Backoff, Client, Request, Response, Route, Target, is_transient};
use quorate_server_base::printable::printable;
use quorate_server_config::{PeerUrl, V2Discovery};
use quorate_tls::Connector;
use serde::Deserialize;
use url::Url;

use super::{Gathered, Place, check_name, decide, line, member_id, read_size};
use crate::bootstrap::joining;

/// After this long, a request is sent again and a wait ends.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(10);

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
        let address = service.target.address.parse::<PeerUrl>().ok();
        joining::refuse_local(address.as_slice(), own)?;
        check_name(name, "--discovery")?;
    }
    let failed = |why: String| format!("discovery at {} failed: {why}", service.target.address);
    let gathered = service.complete(name, own).await.map_err(failed)?;
    gathered.place(&service.path).map_err(failed)
}

/// A client of the token's directory.
struct Directory {
    target: Target,
    /// Without a trailing slash.
    path: String,
    client: Client,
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
        let login = match target.login.clone() {
            None => discovery.access.login()?,
            given => given,
        };
        let tls = target.is_tls.then(|| Connector::new(&discovery.access.tls));
        let tls = tls.transpose().map_err(|error| {
            format!("invalid TLS settings for --discovery: {}", error.message())
        })?;
        Ok(Self {
            target: Target { login, ..target },
            path: url.path().trim_end_matches('/').to_owned(),
            client: Client::new(tls.unwrap_or_default(), Route::Environment),
        })
    }

    async fn complete(&self, name: &str, own: Option<&[String]>) -> Result<Gathered, String> {
        let size = self
            .call(Method::GET, "/_config/size?quorum=true", &[])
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
            let listing = self.call(Method::GET, "?quorum=true", &[]).await?;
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
                let key = format!("/{id}?prevExist=false");
                self.call(Method::PUT, &key, &[("value", &value)]).await?;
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
            drop(
                self.client
                    .send(&self.request(Method::GET, &wait, &[]))
                    .await,
            );
            tokio::time::sleep(FIRST_PAUSE).await;
        }
    }

    /// Repeats a request until the service decides it. A key that is missing, or exists already, gives no node.
    async fn call(
        &self,
        method: Method,
        rest: &str,
        form: &[(&str, &str)],
    ) -> Result<Document, String> {
        let request = self.request(method, rest, form);
        let mut backoff = Backoff::new(FIRST_PAUSE, MAX_PAUSE);
        loop {
            let why = match self.client.send(&request).await {
                Ok(response) if is_transient(response.status) => {
                    format!("the response status is {}", request.explain(&response))
                }
                Ok(response) if response.status == StatusCode::UNAUTHORIZED => {
                    return Err(
                        "permission denied; set --discovery-user and its password to a user with \
                                readwrite on the token's prefix"
                            .to_owned(),
                    );
                }
                Ok(response) => {
                    return decision(&response).ok_or_else(|| format!(
                        "the response ({}) is not that of a writable v2 keys API; check that the URL has the \
                         form http://HOST:PORT/v2/keys/TOKEN, and that the server runs with --enable-v2",
                        request.explain(&response)
                    ));
                }
                Err(error) => printable(&error.to_string(), 512),
            };
            tracing::warn!(address = self.target.address, %why, "cannot reach the discovery service; will retry");
            backoff.wait().await;
        }
    }

    fn request(&self, method: Method, rest: &str, form: &[(&str, &str)]) -> Request {
        let path = format!("{}{rest}", self.path);
        Request::to(
            method,
            &self.target,
            &format!("/{}", path.trim_start_matches('/')),
        )
        .login(self.target.login.as_ref())
        .hiding_parts(&self.path)
        .form(form)
        .timeout(REQUEST_TIMEOUT)
    }
}

/// The document of a success, of a missing key, or of one that exists already.
fn decision(response: &Response) -> Option<Document> {
    let mut document: Document = serde_json::from_slice(&response.body).ok()?;
    let index = response.headers.get("x-etcd-index");
    document.index = index
        .and_then(|index| index.to_str().ok()?.parse().ok())
        .unwrap_or(0);
    (response.status.is_success() || matches!(document.error_code, 100 | 105)).then_some(document)
}
