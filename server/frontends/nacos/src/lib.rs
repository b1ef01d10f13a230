//! Nacos's naming and configuration, on the addresses of `--listen-nacos`: HTTP, and gRPC 1,000 ports higher.
//!
//! - `lists`: the instances that consumers get; `naming`: changes of services, and of instances without a connection;
//! - `configs`: configurations and namespaces, with their routes;
//! - `grpc`, `http`: the two protocols.

mod configs;
mod grpc;
mod http;
mod lists;
mod naming;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Router;
use clap::{Arg, Args};
use quorate_mapping::invalid;
use quorate_mapping::nacos::{host, names};
use quorate_proto::v1;
use quorate_server_api::http::for_browsers;
use quorate_server_api::{FrontEnd, Host, Methods, WriteMetrics};
use quorate_server_base::extensions::Extensions;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::service_error::{ServiceError, to_error};
use quorate_server_catalog::Catalog;
use quorate_server_catalog::catalog::NACOS_AUTHOR;
use quorate_server_config::{Config, FrontEndPort, FrontEndSettings, ListenAddress};
use quorate_server_service::{Service, Trusted, list_clients};
use quorate_types::{Error, ErrorCode};
use tokio::sync::watch;

/// The ports' names in the ready file and the banner. The first is also the stage in `policy explain`.
const HTTP_PORT: &str = "nacos";
const GRPC_PORT: &str = "nacos-grpc";
/// Clients derive the second port from the first.
const GRPC_OFFSET: u16 = 1_000;
const WEIGHTS: &str = "the split is in the instances' weights, which Dubbo ignores, and Spring unless spring.cloud.loadbalancer.nacos.enabled is set";
/// How long encoded lists and contents are kept.
const CACHE_RETENTION: Duration = Duration::from_secs(60);
const MAX_CACHE_BYTES: usize = 128 << 20;

#[derive(Args, Debug, Default)]
struct Arguments {
    /// Comma-separated addresses that serve Nacos's API, such as 127.0.0.1:8848. Each also takes the port that is 1000
    /// higher, for gRPC. They use TLS if the client port has a certificate, unless they begin with http:// [default: none]
    #[arg(
        long,
        env = "QUORATE_LISTEN_NACOS",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        help_heading = "Addresses",
        hide_env_values = true
    )]
    listen_nacos: Vec<ListenAddress>,
}

/// Nacos's API.
#[derive(Default)]
pub struct Nacos {
    is_listening: bool,
}

/// The state that all handlers share.
struct Api {
    service: Service,
    server: Trusted,
    catalog: watch::Receiver<Catalog>,
    settings_changes: watch::Sender<()>,
    lists: lists::Cache,
    contents: configs::Cache,
}

impl FrontEnd for Nacos {
    fn flags(&self) -> Vec<Arg> {
        FrontEndSettings::flags_of::<Arguments>()
    }

    /// An edge node's pooled connections could not stand for its clients' own.
    fn runs_on_edge(&self) -> bool {
        false
    }

    fn methods(&self) -> Methods {
        Methods {
            rpcs: &[grpc::UNARY, grpc::STREAM],
            streams: &[(grpc::STREAM, "bidi_stream")],
            routes: &[
                "PUT /nacos/v1/ns/instance/beat",
                "POST /nacos/v1/cs/configs/listener",
                "GET /nacos/{version}/ns/{*query}",
                "GET /nacos/{version}/cs/{*query}",
                "GET /nacos/{*query}",
                "POST /nacos/{version}/auth/{*login}",
                "POST /nacos/{*change}",
                "PUT /nacos/{*change}",
                "PATCH /nacos/{*change}",
                "DELETE /nacos/{*change}",
            ],
            transcoded: None,
        }
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        Some(|sheet| {
            sheet.gauge(
                "quorate_nacos_connections",
                "Connections of Nacos's gRPC clients; a program has one for naming and one for configuration",
                grpc::CONNECTIONS.load(Ordering::Relaxed),
            )?;
            sheet.counter(
                "quorate_nacos_failed_requests",
                "Requests of Nacos's gRPC clients that have failed; their gRPC status is OK all the same",
                grpc::FAILURES.load(Ordering::Relaxed),
            )
        })
    }

    fn extend(&self, extensions: &mut Extensions) {
        if self.is_listening {
            extensions
                .explain
                .push(|_, policy, _| list_clients::explain(HTTP_PORT, WEIGHTS, policy));
        }
    }

    fn bind(&mut self, config: &mut Config) -> Result<(), Failure> {
        let http = config.front_ends.parse::<Arguments>()?.listen_nacos;
        let grpc = http
            .iter()
            .map(|address| address.with_port_offset(GRPC_OFFSET))
            .collect::<Option<Vec<_>>>();
        let why = "invalid --listen-nacos: it needs TCP ports up to 64535, because gRPC takes the one that is 1000 higher";
        let grpc = grpc.ok_or_else(|| Failure::new(Exit::Usage, why))?;
        self.is_listening = !http.is_empty();
        if self.is_listening && config.is_warm_up_default {
            config.registry_warm_up = list_clients::REGISTRATION_DELAY;
        }
        for (name, purpose, addresses) in [
            (HTTP_PORT, "Nacos clients", http),
            (GRPC_PORT, "Nacos's gRPC clients", grpc),
        ] {
            config.front_end_ports.push(FrontEndPort {
                name,
                purpose,
                flag: "--listen-nacos",
                addresses,
            });
        }
        Ok(())
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        if !self.is_listening {
            return Ok(());
        }
        let api = Arc::new(Api {
            service: host.service.clone(),
            server: host.server.clone(),
            catalog: host.server.catalog_changes(),
            settings_changes: watch::Sender::new(()),
            lists: lists::Cache::default(),
            contents: configs::Cache::default(),
        });
        let http = Router::new()
            .fallback(http::handle)
            .with_state(Arc::clone(&api));
        host.port_routes
            .push((HTTP_PORT, for_browsers(http, &host.browsers).into()));
        host.port_routes
            .push((GRPC_PORT, grpc::routes(Arc::clone(&api)).into()));
        let announcer = Arc::clone(&api);
        host.tasks
            .spawn(async move { announcer.announce_settings().await });
        host.tasks.spawn(async move {
            loop {
                tokio::time::sleep(CACHE_RETENTION).await;
                api.lists.clear();
                api.contents.clear();
            }
        });
        Ok(())
    }
}

fn signature(why: &str) -> Option<v1::Signature> {
    Some(v1::Signature {
        by: NACOS_AUTHOR.to_owned(),
        why: why.to_owned(),
        ..Default::default()
    })
}

fn failed(error: ServiceError) -> Error {
    to_error(&error)
}

/// Dubbo reads a service and a configuration of this name at its start, and stops if it may not.
fn absent_if_probe<T>(result: Result<Option<T>, Error>, name: &str) -> Result<Option<T>, Error> {
    let is_probe = name == "Dubbo-Nacos-Test";
    match result {
        Err(error) if is_probe && error.code() == ErrorCode::PermissionDenied => Ok(None),
        result => result,
    }
}

fn unidentified(error: ServiceError) -> Error {
    quorate_server_api::caller::unidentified(
        &error,
        "set the client's username and password, or log in for an accessToken",
    )
}
