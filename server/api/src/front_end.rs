//! A front end: one protocol over the service, with its flags, ports, routes, tasks and metrics.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use clap::Arg;
use futures::future::{BoxFuture, Shared};
use quorate_server_base::extensions::Extensions;
use quorate_server_base::failure::Failure;
use quorate_server_config::Config;
use quorate_server_service::{Caller, Service, Trusted};
use quorate_types::Error;
use tonic::service::Routes;

use crate::connection_limit::ConnectionLimit;
use crate::forwarded::Upstream;
use crate::http::HttpApi;
use crate::sheet::Sheet;
use crate::{BrowserPolicy, Methods, Router, Tasks};

/// Writes a front end's metrics at each scrape.
pub type WriteMetrics = fn(&mut Sheet<'_>) -> fmt::Result;

/// Says by its method and path whether an edge node serves a request itself.
pub type IsLocal = fn(&http::Method, &str) -> bool;

/// The server calls these methods of every front end, also of one that its settings leave off.
pub trait FrontEnd {
    /// The flags that the front end adds to `quorate serve`. A flag with an environment variable is also a key of the
    /// configuration file.
    fn flags(&self) -> Vec<Arg> {
        Vec::new()
    }

    /// The labels of its requests in the metrics.
    fn methods(&self) -> Methods {
        Methods::default()
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        None
    }

    /// Whether `quorate edge` has this front end and its flags.
    fn runs_on_edge(&self) -> bool {
        true
    }

    /// Selects the requests that an edge node serves itself. It forwards all others to a member. Called after `start`.
    fn local_requests(&self) -> IsLocal {
        |_, _| false
    }

    /// The names of its directories in the data directory, which are deleted with a removed member's data.
    fn directories(&self) -> &'static [&'static str] {
        &[]
    }

    /// Adds its functions to the member.
    fn extend(&self, _extensions: &mut Extensions) {}

    /// Reads its settings, and binds its sockets or adds a port to `front_end_ports`. Nothing has been written yet, so a
    /// failure leaves no trace.
    fn bind(&mut self, _config: &mut Config) -> Result<(), Failure> {
        Ok(())
    }

    /// Adds its routes and tasks. No client is accepted yet.
    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure>;

    /// Its last work before an orderly stop, while the server still serves.
    fn leave(&mut self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Closes the sockets that it serves itself, at the start of a drain.
    fn stop(&mut self) {}
}

/// The server as a starting front end sees it: its settings and service, and the routes and tasks to add to.
pub struct Host<'a> {
    pub config: &'a Config,
    pub service: Service,
    /// For background tasks, and for caches that requests share. A handler uses [`Service::permit`].
    pub server: Trusted,
    /// The own user of an edge node that has one.
    pub edge_user: Option<String>,
    pub browsers: Arc<BrowserPolicy>,
    /// The limit on client connections, which a front end's own sockets count toward.
    pub connections: Arc<ConnectionLimit>,
    /// Resolves when this member may serve clients.
    pub may_serve: Shared<BoxFuture<'static, ()>>,
    /// Background tasks, which run until the server has drained.
    pub tasks: &'a mut Tasks,
    /// The client port's frequent gRPC services, which it dispatches first.
    pub router: Router,
    /// The client port's other gRPC services and HTTP routes.
    pub routes: Routes,
    /// The documented routes below `/v1`.
    pub http: HttpApi,
    /// The routes of each of the `front_end_ports`, by its name. They also serve what edge nodes forward from that port.
    pub port_routes: Vec<(&'static str, Routes)>,
    /// The addresses of sockets that a front end serves itself, by their name in the ready file and the banner.
    pub addresses: Vec<(&'static str, Vec<SocketAddr>)>,
    /// At an edge node that may write: the way to the members from the front end's port with a given name.
    pub upstream: Option<&'a dyn Fn(&'static str) -> Arc<dyn Upstream>>,
    /// Set when Consul's front end starts.
    pub consul_names: Arc<OnceLock<Box<dyn ConsulNames>>>,
}

/// The names that Consul's front end defines, and DNS serves.
pub trait ConsulNames: Send + Sync {
    /// The origin of a datacenter's instances; `None` for `--consul-datacenter`.
    ///
    /// # Errors
    /// The datacenter is unknown.
    fn origin(&self, datacenter: &str) -> Result<Option<String>, Error>;

    /// The IP address or host name of a node that the caller may see.
    fn node_address(&self, caller: &Caller, node: &str) -> Result<Option<String>, Error>;
}

impl Host<'_> {
    /// Replaces [`routes`](Self::routes) with what `add` makes of them.
    pub fn add_routes(&mut self, add: impl FnOnce(Routes) -> Routes) {
        self.routes = add(std::mem::take(&mut self.routes));
    }
}
