//! etcd's APIs on the client port: `grpc` has v3, `gateway` the same in JSON, and `v2` the older HTTP API.

mod gateway;
mod grpc;
mod methods;
mod v2;

use std::sync::Arc;

use quorate_server_api::{FrontEnd, Host, Methods};
use quorate_server_base::failure::Failure;
use quorate_server_service::V2Service;

use self::gateway::Gateway;

/// etcd's gRPC API, its JSON gateway and its v2 API.
pub struct Etcd;

impl FrontEnd for Etcd {
    fn methods(&self) -> Methods {
        methods::METHODS
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        let browsers = Arc::clone(&host.browsers);
        grpc::add(&host.service, &mut host.router);
        if host.config.enable_v2 {
            let (v2, task) = V2Service::new(host.service.clone(), &host.server);
            host.tasks.spawn(task);
            host.add_routes(|routes| v2::add(v2, &browsers, routes));
        }
        if host.config.enable_grpc_gateway {
            let gateway = Gateway::new(host.router.clone(), host.service.clone(), browsers);
            host.router.set_transcoder(
                |path| quorate_gateway::relative_path(path).is_some(),
                move |request| Arc::clone(&gateway).handle(request),
            );
        }
        Ok(())
    }
}
