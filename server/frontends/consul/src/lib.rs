//! Consul's catalog, health and agent API, on the addresses of `--listen-consul`.
//!
//! - `api`: the routes and their documents; `service`: the operations; `sender`: a request's host;
//! - `record`, `status`: a registration, and the states of its checks, in an instance's metadata; `node`: nodes.

mod api;
mod methods;
mod node;
mod record;
mod sender;
mod service;
mod settings;
mod status;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::Request;
use axum::middleware::map_request;
use clap::Arg;
use futures::FutureExt as _;
use futures::future::{BoxFuture, OptionFuture};
use quorate_mapping::consul::{SERVERS, check_node_meta};
use quorate_server_api::{FrontEnd, Host, Methods, WriteMetrics};
use quorate_server_base::extensions::Extensions;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::{Config, FrontEndPort, FrontEndSettings};
use tokio::sync::Notify;

use self::node::Node;
use self::service::{ConsulService, Keeper, MemberSettings, SharedLedger};
use self::settings::ConsulArguments;

/// The port's name in the ready file and the banner.
const PORT: &str = "consul";
/// The directory of the changes that wait for a quorum.
const PENDING_DIRECTORY: &str = "consul-pending";
/// The directory of the TTL checks' last states.
const HEARTBEATS_DIRECTORY: &str = "consul-heartbeats";
/// The default of `--consul-reconnect-timeout`, and of Consul's `reconnect_timeout`.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(72 * 3_600);

/// Consul's HTTP API.
#[derive(Default)]
pub struct Consul {
    arguments: ConsulArguments,
    /// An edge node's record of its host. It outlasts a change of cluster, after which the front end starts again.
    ledger: SharedLedger,
    started: Option<Arc<ConsulService>>,
}

impl FrontEnd for Consul {
    fn flags(&self) -> Vec<Arg> {
        FrontEndSettings::flags_of::<ConsulArguments>()
    }

    fn local_requests(&self) -> quorate_server_api::IsLocal {
        match self.started.as_deref().and_then(ConsulService::keeper) {
            Some(_) => {
                |method, path| is_query(path) || api::at_edge::Route::of(method, path).is_some()
            }
            None => |_, path| is_query(path),
        }
    }

    fn methods(&self) -> Methods {
        methods::METHODS
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        Some(|sheet| {
            sheet.gauge(
                "quorate_consul_pending_changes",
                "Changes through Consul's API that only this member has, until a quorum stores them",
                service::PENDING.load(Ordering::Relaxed),
            )
        })
    }

    fn directories(&self) -> &'static [&'static str] {
        &[PENDING_DIRECTORY, HEARTBEATS_DIRECTORY]
    }

    fn leave(&mut self) -> BoxFuture<'static, ()> {
        let ends_sessions = self.arguments.consul_leave_ends_sessions == Some(true);
        let leaving = self.started.take().map(|it| it.leave(ends_sessions));
        OptionFuture::from(leaving).map(drop).boxed()
    }

    fn extend(&self, extensions: &mut Extensions) {
        extensions.upkeep.push(service::upkeep_of);
    }

    fn bind(&mut self, config: &mut Config) -> Result<(), Failure> {
        self.arguments = config.front_ends.parse()?;
        config.front_end_ports.push(FrontEndPort {
            name: PORT,
            purpose: "Consul clients",
            flag: "--listen-consul",
            addresses: self.arguments.listen_consul.clone(),
        });
        Ok(())
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        let (service, server) = (host.service.clone(), host.server.clone());
        let first_use = Arc::new(Notify::new());
        let datacenter = self.arguments.consul_datacenter.as_deref().unwrap_or("dc1");
        server.set_consul_datacenter(datacenter);
        let node = Node {
            id: self.arguments.consul_node_id.clone().unwrap_or_default(),
            meta: self.arguments.consul_node_meta.iter().cloned().collect(),
            ..Node::default()
        };
        check_node_meta(&node.meta).map_err(|error| {
            Failure::new(
                Exit::Usage,
                format!("--consul-node-meta: {}", error.message()),
            )
        })?;
        let consul = if server.is_edge() {
            if node != Node::default() {
                let why = "--consul-node-meta and --consul-node-id are for members; send this edge node's name, \
                           Address and NodeMeta to /v1/catalog/register";
                return Err(Failure::new(Exit::Usage, why));
            }
            let is_used = !self.arguments.listen_consul.is_empty();
            let upstream = host.upstream.filter(|_| is_used);
            let keeper = upstream.map(|upstream| Keeper::new(upstream(PORT), self.ledger.clone()));
            let (consul, task) =
                ConsulService::on_edge(service, server, datacenter.to_owned(), keeper);
            if is_used {
                host.tasks.spawn(task);
            }
            consul
        } else {
            let timeout = self.arguments.consul_reconnect_timeout;
            let settings = MemberSettings {
                pending: host.config.data_dir.join(PENDING_DIRECTORY),
                heartbeats: host.config.data_dir.join(HEARTBEATS_DIRECTORY),
                node,
                reconnect_timeout: timeout.map_or(RECONNECT_TIMEOUT, |period| period.0),
            };
            let (consul, has_work, task) = ConsulService::open(service, server, settings)?;
            // Without --listen-consul, a member still stores acknowledged changes, and serves what edge nodes forward.
            if has_work || !self.arguments.listen_consul.is_empty() {
                first_use.notify_one();
            }
            let first_use = Arc::clone(&first_use);
            let idle = consul.clone();
            host.tasks.spawn(async move {
                tokio::select! {
                    () = first_use.notified() => {}
                    () = idle.until_leading() => {}
                }
                Box::pin(task).await;
            });
            consul
        };
        self.started = Some(consul.clone());
        let routes = api::routes(consul, datacenter, host);
        let routes = routes.layer(map_request(move |request: Request| {
            first_use.notify_one();
            std::future::ready(request)
        }));
        host.port_routes.push((PORT, routes.into()));
        Ok(())
    }
}

/// Whether an edge node serves a path from its own views.
fn is_query(path: &str) -> bool {
    let queries = [
        "health/service/",
        "health/checks/",
        "catalog/service/",
        "catalog/datacenters",
        "status/leader",
        "agent/self",
    ];
    let rest = path.strip_prefix("/v1/").unwrap_or_default();
    let service = queries.iter().find_map(|query| rest.strip_prefix(query));
    // Only a member knows the servers.
    service.is_some_and(|service| !service.eq_ignore_ascii_case(SERVERS))
}
