//! The search inside documents. It needs no quorum.

use quorate_auth::ServiceRight::ReadConfig;
use quorate_documents::search::Query;
use quorate_proto::v1;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::configs;

use super::review;
use crate::registry_admission::{ALL_NAMESPACES, or_default};
use crate::{Caller, Service};

const DEFAULT_LIMIT: u32 = 50;
const MAX_LIMIT: u32 = 200;

impl Service {
    pub async fn search_configs(
        &self,
        caller: &Caller,
        request: v1::SearchConfigsRequest,
    ) -> Result<v1::SearchConfigsResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let query = Query::new(&request.text, request.match_case)
            .map_err(ServiceError::invalid_argument)?;
        let limit = match request.limit {
            0 => DEFAULT_LIMIT,
            limit => limit.min(MAX_LIMIT),
        };
        let catalog = admin.member.catalog();
        review(move || {
            let namespace = or_default(&request.namespace);
            let after = request.after.unwrap_or_default();
            let readable = configs::all(&catalog).filter(|(key, _)| {
                [ALL_NAMESPACES, key.namespace()].contains(&namespace)
                    && (key.namespace(), key.name()) > (&*after.namespace, &*after.name)
                    && user.require_on_document(key, ReadConfig).is_ok()
            });
            let scope = quorate_auth::all_services(namespace);
            Ok(v1::SearchConfigsResponse {
                filtered: user.require_all(&scope, ReadConfig).is_err(),
                ..configs::search(&catalog, readable, &query, limit as usize)
            })
        })
        .await
    }
}
