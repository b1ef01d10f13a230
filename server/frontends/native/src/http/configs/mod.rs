//! Configuration documents: the calls of `quorate.v1.Configs`, in JSON.

mod change;
mod content;
mod read;
mod search;

use axum::extract::DefaultBodyLimit;
use quorate_documents::MAX_REQUEST_BYTES;
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use utoipa_axum::router::UtoipaMethodRouterExt as _;
use utoipa_axum::routes;

pub(super) fn routes() -> Routes<Service> {
    let routes: Routes<Service> = vec![
        routes!(read::list_configs, change::publish_configs),
        routes!(read::get_config, change::publish_config),
        routes!(read::list_config_versions),
        routes!(read::diff_config),
        routes!(read::get_config_status),
        routes!(content::read_config),
        routes!(change::change_config),
        routes!(search::search_configs),
    ];
    let limit = DefaultBodyLimit::max(MAX_REQUEST_BYTES);
    routes.into_iter().map(|one| one.layer(limit)).collect()
}
