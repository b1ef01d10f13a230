//! Quorate's own APIs on the client port: `grpc` has `quorate.v1`, `http` the JSON routes below `/v1`, and `console`
//! serves the web console below `/ui/`.

mod console;
mod grpc;
mod http;
mod methods;

use std::sync::Arc;

use quorate_server_api::{FrontEnd, Host, Methods};
use quorate_server_base::failure::Failure;

/// Quorate's own gRPC and HTTP APIs, and the console.
pub struct Native;

impl FrontEnd for Native {
    fn local_requests(&self) -> quorate_server_api::IsLocal {
        |_, path| match path.strip_prefix("/quorate.v1.Registry/") {
            Some(rpc) => !matches!(rpc, "Explain" | "ListServices"),
            None => path.strip_prefix("/v1/services/").is_some_and(|rest| {
                !rest.is_empty() && rest.split('/').nth(1) != Some("persistent")
            }),
        }
    }

    fn methods(&self) -> Methods {
        methods::METHODS
    }

    fn start(&mut self, host: &mut Host<'_>) -> Result<(), Failure> {
        let (service, browsers) = (host.service.clone(), Arc::clone(&host.browsers));
        if host.config.enable_console {
            host.add_routes(|routes| console::add(&browsers, routes));
        }
        host.add_routes(|routes| grpc::add(&service, routes));
        host.router
            .add_service(grpc::calls::server(service.clone()));
        http::add(&service, &mut host.http);
        Ok(())
    }
}
