//! The listeners, route configurations and secrets of a gateway.

use crate::cost::{self, MAX_PROXY_ROUTE_BYTES};
use quorate_types::ServiceKey;
use std::collections::BTreeMap;
use std::path::Path;

use super::{Gateway, Host, Route, Settings};
use crate::Resource;
use crate::proto::hcm::HttpConnectionManager;
use crate::proto::hcm::http_connection_manager::PathWithEscapedSlashesAction;
use crate::proto::listener::{FilterChain, FilterChainMatch};
use crate::proto::matcher::RegexMatchAndSubstitute;
use crate::proto::route::redirect_action::SchemeRewriteSpecifier;
use crate::proto::route::route::Action;
use crate::proto::route::route_match::PathSpecifier;
use crate::proto::route::{self, RedirectAction, VirtualHost};
use crate::proxy::http::{self, catch_all};
use crate::proxy::{Inputs, UpstreamRoutes, tls};
use crate::translate::matching::{literal, regex};

const HTTP: &str = "@http";
const HTTPS: &str = "@https";

/// The bytes that [`expand`] would make of each service's routes. Counting a service stops beyond the limit.
pub(crate) fn route_bytes(inputs: &Inputs<'_>) -> Vec<(ServiceKey, usize)> {
    let mut by_service = BTreeMap::new();
    let hosts = inputs.gateway.iter().flat_map(|gateway| &gateway.hosts);
    for outer in hosts.flat_map(|host| &host.routes) {
        let Some(service) = outer.target() else {
            continue;
        };
        let routes = (inputs.routes)(&service).unwrap_or_default();
        let bytes = by_service.entry(service).or_insert(0);
        for route in routes {
            if *bytes > MAX_PROXY_ROUTE_BYTES {
                break;
            }
            for _ in narrow(outer, path_of(route)) {
                // The path is in the match, and escaped in the rewrite.
                *bytes += cost::route_bytes(route) + 3 * outer.path.len();
            }
        }
    }
    by_service.into_iter().collect()
}

pub(crate) fn resources(
    settings: &Settings,
    inputs: &Inputs<'_>,
    upstreams: &UpstreamRoutes<'_>,
) -> Vec<Resource> {
    let Some(gateway) = inputs.gateway else {
        return Vec::new();
    };
    let (mut resources, mut chains) = (Vec::new(), Vec::new());
    let (mut plain, mut secure) = (Vec::new(), Vec::new());
    for host in &gateway.hosts {
        let routes = host.routes.iter().flat_map(|one| expand(one, upstreams));
        let served = virtual_host(host, routes.collect());
        let Some(files) = &host.tls else {
            plain.push(served);
            continue;
        };
        let secret = format!("@host/{}", served.name);
        let [cert, key] = [&files.cert_file, &files.key_file].map(|file| {
            Path::new(&settings.directory)
                .join(file)
                .display()
                .to_string()
        });
        resources.push(tls::certificate(&secret, &cert, &key));
        // The chain of `*` gets all other names, and clients that send none.
        let names = (!host.names.iter().any(|name| name == "*")).then(|| host.names.clone());
        chains.push(FilterChain {
            filter_chain_match: names.map(|server_names| FilterChainMatch { server_names }),
            ..http::chain(&edge(HTTPS), Some(tls::server(&secret, false)))
        });
        plain.push(virtual_host(host, vec![redirect(gateway, settings)]));
        secure.push(served);
    }
    let chain = http::chain(&edge(HTTP), None);
    resources.push(http::listener(HTTP, settings.http, vec![chain]));
    resources.push(http::routes(HTTP, plain));
    if !chains.is_empty() {
        resources.push(http::listener(HTTPS, settings.https, chains));
        resources.push(http::routes(HTTPS, secure));
    }
    resources
}

/// A connection manager for clients that are not trusted.
fn edge(name: &str) -> HttpConnectionManager {
    HttpConnectionManager {
        use_remote_address: Some(true),
        // Otherwise `/public/../admin` would pass as a path below `/public`.
        normalize_path: Some(true),
        merge_slashes: true,
        path_with_escaped_slashes_action: PathWithEscapedSlashesAction::UnescapeAndRedirect.into(),
        // Envoy's default of 5 minutes.
        stream_idle_timeout: None,
        ..http::manager(name, Vec::new())
    }
}

fn virtual_host(host: &Host, routes: Vec<route::Route>) -> VirtualHost {
    VirtualHost {
        name: host.names.first().cloned().unwrap_or_default(),
        domains: host.names.clone(),
        routes,
        ..VirtualHost::default()
    }
}

fn redirect(gateway: &Gateway, settings: &Settings) -> route::Route {
    catch_all(Action::Redirect(RedirectAction {
        scheme_rewrite_specifier: Some(SchemeRewriteSpecifier::HttpsRedirect(true)),
        port_redirect: match gateway.https_port {
            0 => settings.https.port().into(),
            port => port,
        },
    }))
}

/// The routes of the service's policy, each narrowed to the paths of the gateway's route.
fn expand(outer: &Route, upstreams: &UpstreamRoutes<'_>) -> Vec<route::Route> {
    let rewrite = outer.strip_prefix.then(|| RegexMatchAndSubstitute {
        pattern: Some(regex(format!("^{}/?", literal(&outer.path)))),
        substitution: "/".to_owned(),
    });
    let mut expanded = Vec::new();
    for inner in upstreams.routes_of(outer.target().as_ref()).iter() {
        for path in narrow(outer, path_of(inner)) {
            let mut route = inner.clone();
            route.r#match.get_or_insert_default().path_specifier = Some(path);
            if let Some(Action::Route(action)) = &mut route.action {
                action.regex_rewrite.clone_from(&rewrite);
            }
            expanded.push(route);
        }
    }
    expanded
}

fn path_of(route: &route::Route) -> Option<&PathSpecifier> {
    route.r#match.as_ref()?.path_specifier.as_ref()
}

/// The requests that match `outer`, and then reach the service with a path that matches `inner`.
fn narrow(outer: &Route, inner: Option<&PathSpecifier>) -> Vec<PathSpecifier> {
    let (path, is_exact) = match inner {
        Some(PathSpecifier::Path(path)) => (path.as_str(), true),
        Some(PathSpecifier::PathSeparatedPrefix(path)) => (path.as_str(), false),
        _ => ("", false),
    };
    if outer.strip_prefix {
        let joined = specifier(&format!("{}{path}", outer.path), is_exact);
        // Both `/api` and `/api/` become `/`.
        let is_root = is_exact && path == "/" && !outer.path.is_empty();
        let bare = is_root.then(|| specifier(&outer.path, true));
        return [joined].into_iter().chain(bare).collect();
    }
    let is_below = |path: &str, prefix: &str| {
        let rest = path.strip_prefix(prefix);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    if !outer.exact && is_below(path, &outer.path) {
        vec![specifier(path, is_exact)]
    } else if path == outer.path || (!is_exact && is_below(&outer.path, path)) {
        vec![specifier(&outer.path, outer.exact)]
    } else {
        Vec::new()
    }
}

fn specifier(path: &str, is_exact: bool) -> PathSpecifier {
    match path {
        _ if is_exact => PathSpecifier::Path(path.to_owned()),
        "" => PathSpecifier::Prefix("/".to_owned()),
        _ => PathSpecifier::PathSeparatedPrefix(path.to_owned()),
    }
}
