//! Eureka's REST API and its peer protocol, on the addresses of `--listen-eureka`.
//!
//! - `xml`: the other format of the JSON in `quorate_mapping::eureka`. Pure;
//! - `api`: the routes; `changes`: the writes, also in a peer's batch; `lists`: the reads;
//! - `directory`: the instances of a namespace, shared by all readers; `peers`: replication to Eureka servers.

mod api;
mod changes;
mod directory;
mod lists;
mod peers;
mod xml;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use clap::{Arg, Args};
use quorate_mapping::invalid;
use quorate_server_api::{FrontEnd, Host, Methods, WriteMetrics};
use quorate_server_base::extensions::Extensions;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::{
    Config, FrontEndPort, FrontEndSettings, ListenAddress, OutsideSetting,
};
use quorate_server_service::list_clients;

use self::directory::Directory;
use self::peers::Peer;

/// The port's name in the ready file and the banner, and the stage in `policy explain`.
const PORT: &str = "eureka";
const WEIGHTS: &str = "the split is in the metadata entry 'weight', which Spring obeys only with spring.cloud.loadbalancer.configurations=weighted";

#[derive(Args, Debug, Default)]
struct Arguments {
    /// Comma-separated addresses that serve Eureka's API, such as 127.0.0.1:8761. They use TLS if the client port has a
    /// certificate, unless they begin with http:// [default: none]
    #[arg(
        long,
        env = "QUORATE_LISTEN_EUREKA",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        help_heading = "Addresses",
        hide_env_values = true
    )]
    listen_eureka: Vec<ListenAddress>,

    /// Comma-separated URLs of Eureka servers that get every instance of the namespace 'default', such as
    /// http://eureka-1:8761/eureka. Use the same value on every member [default: none]
    #[arg(
        long,
        env = "QUORATE_EUREKA_PEERS",
        value_name = "URL",
        value_delimiter = ',',
        help_heading = "Addresses",
        hide_env_values = true
    )]
    eureka_peers: Vec<String>,
}

/// Eureka's API.
#[derive(Default)]
pub struct Eureka {
    is_listening: bool,
    peers: Vec<Peer>,
}

impl FrontEnd for Eureka {
    fn flags(&self) -> Vec<Arg> {
        FrontEndSettings::flags_of::<Arguments>()
    }

    fn runs_on_edge(&self) -> bool {
        false
    }

    fn methods(&self) -> Methods {
        Methods {
            routes: &[
                "GET /eureka/apps/delta",
                "GET /eureka/{*query}",
                "PUT /eureka/apps/{app}/{id}",
                "PUT /eureka/apps/{*change}",
                "POST /eureka/apps/{app}",
                "DELETE /eureka/apps/{*instance}",
                "POST /eureka/peerreplication/batch",
                "GET /{namespace}/eureka/{*query}",
                "PUT /{namespace}/eureka/{*change}",
                "POST /{namespace}/eureka/{*change}",
                "DELETE /{namespace}/eureka/{*change}",
            ],
            ..Methods::default()
        }
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        Some(|sheet| {
            sheet.gauge(
                "quorate_eureka_failing_peers",
                "Servers of --eureka-peers whose latest request from this member has failed",
                peers::FAILING.load(Ordering::Relaxed),
            )
        })
    }

    fn extend(&self, extensions: &mut Extensions) {
        if self.is_listening {
            extensions
                .explain
                .push(|_, policy, _| list_clients::explain(PORT, WEIGHTS, policy));
        }
    }

    fn bind(&mut self, config: &mut Config) -> Result<(), Failure> {
        let arguments: Arguments = config.front_ends.parse()?;
        // Without the URL, which may have a password.
        let unusable = || {
            Failure::new(
                Exit::Usage,
                "invalid --eureka-peers: expected URLs such as http://eureka-1:8761/eureka",
            )
        };
        let peers = arguments
            .eureka_peers
            .iter()
            .map(|url| Peer::new(url).ok_or_else(unusable));
        self.peers = peers.collect::<Result<_, _>>()?;
        if !self.peers.is_empty() && config.staging_ignores(OutsideSetting::EurekaPeers) {
            self.peers.clear();
        }
        self.is_listening = !arguments.listen_eureka.is_empty();
        if self.is_listening && config.is_warm_up_default {
            config.registry_warm_up = list_clients::REGISTRATION_DELAY;
        }
        config.front_end_ports.push(FrontEndPort {
            name: PORT,
            purpose: "Eureka clients",
            flag: "--listen-eureka",
            addresses: arguments.listen_eureka,
        });
        Ok(())
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        let directory = Arc::new(Directory::new(host.service.clone(), host.server.clone()));
        for peer in self.peers.drain(..) {
            host.tasks.spawn(peer.replicate(Arc::clone(&directory)));
        }
        if self.is_listening {
            host.tasks.spawn(Arc::clone(&directory).sweep());
            host.port_routes
                .push((PORT, api::routes(directory, &host.browsers).into()));
        }
        Ok(())
    }
}
