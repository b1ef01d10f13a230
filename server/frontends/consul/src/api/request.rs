//! The caller and the query parameters of a request. Unknown parameters are ignored, as in Consul.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use http::request::Parts;
use quorate_mapping::filter::Filter;
use quorate_mapping::name::escape;
use quorate_server_api::caller;
use quorate_server_api::http::basic;
use quorate_server_service::Caller;
use quorate_types::origin::{LOCAL, REGION};
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey, input};

use super::Api;
use super::at_edge::HasWaited;
use super::error::{Rejection, invalid};
use super::select::bad_filter;
use crate::sender::Sender;
use crate::service::{Name, Relayed, Subject};

/// Ignoring one of these would return instances that the client has excluded.
const UNSUPPORTED: [&str; 2] = ["peer", "sameness-group"];
/// Only for the queries of the catalog, of health and of the agent. Their writes ignore them: py-consul sends one.
const SELECTORS: [&str; 2] = ["filter", "node-meta"];

/// A request of a known caller.
pub(super) struct Query {
    pub(super) api: Api,
    pub(super) caller: Caller,
    pub(super) namespace: String,
    /// Only in a [`Listing`].
    pub(super) is_anonymous: bool,
    /// The origin of the instances in the region that `dc` names. The agent's routes are always about this region.
    pub(super) origin: Option<String>,
    pub(super) filter: Option<Filter>,
    parameters: Vec<(String, String)>,
    /// Present if an edge node serves the request from its own record of its host.
    relayed: Option<Arc<Relayed>>,
}

/// A query that may come without credentials. It then finds nothing, as in Consul with ACLs.
pub(super) struct Listing(pub(super) Query);

impl FromRequestParts<Api> for Listing {
    type Rejection = Rejection;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Rejection> {
        Ok(Self(Query::read(parts, api, true).await?))
    }
}

impl FromRequestParts<Api> for Query {
    type Rejection = Rejection;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Rejection> {
        Ok(Self::read(parts, api, false).await?)
    }
}

pub(super) const KEYS_HAVE_NO_NAMESPACE: &str = "keys have no namespaces; remove 'ns' and X-Consul-Namespace, and give each namespace's keys a prefix";

impl Query {
    async fn read(parts: &Parts, api: &Api, may_be_anonymous: bool) -> Result<Self, Error> {
        let pairs = url::form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        let mut query = Self {
            api: api.clone(),
            caller: Caller::default(),
            namespace: String::new(),
            is_anonymous: false,
            origin: None,
            filter: None,
            parameters: pairs.into_owned().collect(),
            relayed: parts.extensions.get().cloned(),
        };
        if parts.extensions.get::<HasWaited>().is_some() {
            query.ignore("index");
            query.ignore("hash");
        }
        let header = |name: &str| {
            let text = str::from_utf8(parts.headers.get(name)?.as_bytes()).ok();
            text.filter(|text| !text.is_empty())
        };
        let bearer = || header(AUTHORIZATION.as_str())?.strip_prefix("Bearer ");
        let token = query
            .get("token")
            .or_else(|| header("x-consul-token"))
            .or_else(bearer);
        let mut caller = caller::from_headers(&parts.headers);
        if query.relayed.is_some() {
            // As at the member.
            caller.is_source_reported = caller.source.is_some_and(|source| !source.is_loopback());
        }
        let verb = parts.uri.path().strip_prefix("/v1/agent/check/");
        if verb.is_some_and(|verb| !verb.starts_with("register") && !verb.starts_with("deregister"))
        {
            caller.exempt();
        }
        let login = match token.map(|token| token.split_once(':').ok_or(token)) {
            None => basic(&parts.headers),
            Some(Ok((user, password))) => Some((user.to_owned(), password.to_owned())),
            Some(Err(token)) => {
                let token = HeaderValue::from_str(token);
                let token = token.map_err(|_| invalid("the token has a control character"))?;
                caller.credentials.set_token(token);
                None
            }
        };
        let namespace = query.get("ns").or_else(|| header("x-consul-namespace"));
        query.namespace = namespace.unwrap_or(DEFAULT_NAMESPACE).to_owned();
        let path = parts.uri.path();
        if query.namespace != DEFAULT_NAMESPACE
            && (path.starts_with("/v1/kv/") || path == "/v1/txn")
        {
            return Err(invalid(KEYS_HAVE_NO_NAMESPACE));
        }
        caller.namespace = Some(query.namespace.as_str().into());
        let may_be_anonymous = may_be_anonymous
            && login.is_none()
            && !caller.credentials.has_token()
            && !caller.credentials.has_certificate();
        match Box::pin(api.consul.identify(&caller, login)).await {
            Err(error) if may_be_anonymous && error.code() == ErrorCode::Unauthenticated => {
                query.is_anonymous = true;
            }
            known => query.caller = known?,
        }
        let is_of_catalog = path.starts_with("/v1/catalog/") || path.starts_with("/v1/health/");
        let is_read = parts.method == http::Method::GET;
        query.check(is_of_catalog || path.starts_with("/v1/agent/"))?;
        let filter = query
            .get("filter")
            .filter(|_| is_read && !query.is_anonymous);
        query.filter = filter.map(Filter::parse).transpose().map_err(bad_filter)?;
        query.origin = named_origin(api, query.get("dc"), is_of_catalog && is_read)?;
        if !is_of_catalog {
            query.origin = Some(LOCAL.to_owned());
        }
        Ok(query)
    }

    pub(super) fn sender(&self) -> Result<Sender<'_>, Error> {
        match self.api.consul.keeper().zip(self.relayed.as_ref()) {
            Some((keeper, relayed)) => keeper.sender(&self.caller, relayed),
            None => self.api.consul.sender(&self.caller, &self.api.node_name),
        }
    }

    fn check(&self, may_select: bool) -> Result<(), Error> {
        self.service("any")?;
        let mut rejected = UNSUPPORTED
            .iter()
            .chain(SELECTORS.iter().filter(|_| !may_select));
        if let Some(name) = rejected.find(|name| self.get(name).is_some()) {
            let route = format!("the parameter {name}");
            self.api.consul.count_unserved(&route);
            return Err(invalid(format!(
                "the parameter '{name}' is not supported on this route; remove it"
            )));
        }
        Ok(())
    }

    pub(super) fn ignore(&mut self, name: &str) {
        self.parameters.retain(|(key, _)| key != name);
    }

    /// The values of a parameter that are not empty.
    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let given = self.parameters.iter();
        given.filter_map(move |(key, value)| (key == name && !value.is_empty()).then_some(&**value))
    }

    pub(super) fn get(&self, name: &'static str) -> Option<&str> {
        self.all(name).next()
    }

    /// A Boolean parameter, which is true if it has no value.
    pub(super) fn flag(&self, name: &str) -> Result<Option<bool>, Error> {
        let given = self.parameters.iter().find(|(key, _)| key == name);
        let value = given.map(|(_, value)| match value.as_str() {
            "" => Ok(true),
            text => {
                input::boolean(text).map_err(|_| invalid(format!("'{name}' must be true or false")))
            }
        });
        value.transpose()
    }

    pub(super) fn service(&self, name: &str) -> Result<Subject, Error> {
        ServiceKey::new(&self.namespace, &escape(name)).map(Subject::Service)
    }

    pub(super) fn all_services(&self) -> Subject {
        Subject::Namespace(self.namespace.clone())
    }

    pub(super) fn name(&self, id: &str) -> Name {
        Name::new(&self.namespace, id)
    }
}

/// The origin of the instances in the datacenter that a request names.
pub(super) fn named_origin(
    api: &Api,
    named: Option<&str>,
    may_be_other: bool,
) -> Result<Option<String>, Error> {
    let datacenter = &*api.datacenter;
    let Some(other) = named.filter(|it| !it.eq_ignore_ascii_case(datacenter)) else {
        return Ok(None);
    };
    let ((own, imported), name) = (api.consul.regions(), other.to_ascii_lowercase());
    match imported.contains(&name) {
        true if may_be_other => Ok(Some(format!("{REGION}{name}"))),
        true => Err(invalid(format!(
            "only the catalog and the health of datacenter {other:?} can be read here; send this request to its own cluster"
        ))),
        false if own == Some(name) => Ok(Some(LOCAL.to_owned())),
        false => Err(invalid(format!(
            "unknown datacenter {other:?} (No path to datacenter); use {datacenter:?} or another of /v1/catalog/datacenters, or set the server's --consul-datacenter"
        ))),
    }
}
