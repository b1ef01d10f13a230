//! The names of applications, virtual addresses and XML elements.

use std::borrow::Cow;

use crate::name::{escape, unescape};

/// The service of an application. Eureka ignores letter case.
pub fn service_name(app: &str) -> String {
    escape(&app.to_uppercase().to_lowercase()).into_owned()
}

/// The application of a service.
pub fn app_name(service: &str) -> String {
    vip_name(service).to_uppercase()
}

/// The virtual address of a service. It stays escaped if a client could take it for another service's.
pub(super) fn vip_name(service: &str) -> Cow<'_, str> {
    let name = unescape(service);
    let is_distinct = !name.contains(',')
        && name.trim() == name
        && service_name(&name).eq_ignore_ascii_case(service);
    if is_distinct { name } else { service.into() }
}

/// Consumers look instances up by these names. With users, one service must not be able to take another's calls.
pub(super) fn is_own_vip(service: &str, vips: &str) -> bool {
    let app = app_name(service);
    vips.to_uppercase().split(',').all(|vip| {
        let rest = vip.trim().strip_prefix(&app);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', ':']))
    })
}

/// A metadata key in XML, where an invalid name would cost clients the whole list.
pub fn element_name(key: &str) -> String {
    let is_start = |c: char| c.is_ascii_alphabetic() || c == '_';
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    let start = if key.starts_with(is_start) { "" } else { "_" };
    start.to_owned() + &key.replace(|c| !is_valid(c), "_")
}
