//! Queries of traffic statistics. A service's statistics need the right to discover it.

use quorate_auth::ServiceRight::Discover;
use quorate_proto::v1;
use quorate_server_base::service_error::ServiceError;
use quorate_traffic::Query;
use quorate_types::{Error, ServiceKey};

use super::{Caller, RegistryService, Service};

impl RegistryService {
    pub async fn query_traffic(
        &self,
        caller: &Caller,
        request: v1::TrafficQuery,
    ) -> Result<v1::TrafficResponse, Error> {
        let (traffic, user) = self.admit_traffic(caller)?;
        let filtered = match Query::new(request.clone())?.service() {
            Some(service) => {
                user.require(service, Discover)?;
                request.neighbours && user.admit_listing("*")?
            }
            None => user.admit_listing(&request.namespace)?,
        };
        let is_visible = |service: &ServiceKey| user.require(service, Discover).is_ok();
        let page = traffic.query_where(request, is_visible).await?;
        let trace_url = self.trace_url.to_string();
        Ok(v1::TrafficResponse {
            filtered,
            trace_url,
            ..page
        })
    }
}

impl Service {
    /// `Traffic.Query`.
    pub async fn query(
        &self,
        caller: &Caller,
        request: v1::TrafficQuery,
    ) -> Result<v1::TrafficResponse, ServiceError> {
        self.admit_anyone(caller)?;
        let page = self.registry().query_traffic(caller, request).await;
        page.map_err(|error| self.registry().status(error))
    }
}
