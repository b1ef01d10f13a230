//! The datacenters and nodes of this API, for the DNS front end.

use quorate_server_api::ConsulNames;
use quorate_server_service::Caller;
use quorate_types::Error;

use super::Api;
use super::request::named_origin;

impl ConsulNames for Api {
    fn origin(&self, datacenter: &str) -> Result<Option<String>, Error> {
        named_origin(self, Some(datacenter), true)
    }

    fn node_address(&self, caller: &Caller, node: &str) -> Result<Option<String>, Error> {
        self.consul.node_address(caller, node)
    }
}
