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

use axum::extract::Request;
use axum::middleware::map_request;
use clap::Arg;
use quorate_mapping::consul::{SERVERS, check_node_meta};
use quorate_server_api::{FrontEnd, Host, Methods, WriteMetrics};
use quorate_server_base::extensions::Extensions;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::{Config, FrontEndPort, FrontEndSettings};
use tokio::sync::Notify;

use self::node::Node;
use self::service::ConsulService;
use self::settings::ConsulArguments;

/// The port's name in the ready file and the banner.
const PORT: &str = "consul";
/// The directory of the changes that wait for a quorum.
const PENDING_DIRECTORY: &str = "consul-pending";

/// Consul's HTTP API.
#[derive(Default)]
pub struct Consul(ConsulArguments);

impl FrontEnd for Consul {
    fn flags(&self) -> Vec<Arg> {
        FrontEndSettings::flags_of::<ConsulArguments>()
    }

    fn local_requests(&self) -> quorate_server_api::IsLocal {
        |_, path| {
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

    fn directory(&self) -> Option<&'static str> {
        Some(PENDING_DIRECTORY)
    }

    fn extend(&self, extensions: &mut Extensions) {
        extensions.upkeep.push(service::upkeep_of);
    }

    fn bind(&mut self, config: &mut Config) -> Result<(), Failure> {
        self.0 = config.front_ends.parse()?;
        config.front_end_ports.push(FrontEndPort {
            name: PORT,
            purpose: "Consul clients",
            flag: "--listen-consul",
            addresses: self.0.listen_consul.clone(),
            has_protocol_rules: true,
        });
        Ok(())
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        let (service, server) = (host.service.clone(), host.server.clone());
        let first_use = Arc::new(Notify::new());
        let datacenter = self.0.consul_datacenter.as_deref().unwrap_or("dc1");
        server.set_consul_datacenter(datacenter);
        let node = Node {
            id: self.0.consul_node_id.clone().unwrap_or_default(),
            meta: self.0.consul_node_meta.iter().cloned().collect(),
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
            let (consul, task) = ConsulService::on_edge(service, server, datacenter.to_owned());
            if !self.0.listen_consul.is_empty() {
                host.tasks.spawn(task);
            }
            consul
        } else {
            let pending = host.config.data_dir.join(PENDING_DIRECTORY);
            let (consul, has_work, task) = ConsulService::open(service, server, pending, node)?;
            // Without --listen-consul, a member still stores acknowledged changes, and serves what edge nodes forward.
            if has_work || !self.0.listen_consul.is_empty() {
                first_use.notify_one();
            }
            let first_use = Arc::clone(&first_use);
            let idle = consul.clone();
            host.tasks.spawn(async move {
                tokio::select! {
                    () = first_use.notified() => {}
                    () = idle.until_agents_matter() => {}
                }
                Box::pin(task).await;
            });
            consul
        };
        let routes = api::routes(consul, datacenter, host);
        let routes = api::kv::with_service(routes, host.service.clone()).into_axum_router();
        let routes = routes.layer(map_request(move |request: Request| {
            first_use.notify_one();
            std::future::ready(request)
        }));
        host.port_routes.push((PORT, routes.into()));
        Ok(())
    }
}
