//! The registry for operators: services with their health, instances with their state, and the changes to them.
//!
//! - `services`, `instances`, `timeline`: the lists;
//! - `overrides`, `persistent`: the changes; `change`: their dry runs and their response.

mod change;
mod instances;
mod overrides;
mod persistent;
mod services;
mod timeline;

use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;

pub(super) fn routes() -> Routes<Service> {
    let modules = [
        services::routes(),
        instances::routes(),
        timeline::routes(),
        overrides::routes(),
        persistent::routes(),
    ];
    modules.into_iter().flatten().collect()
}

/// An empty text is an absent one.
fn given(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
