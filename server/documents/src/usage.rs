//! Names the programs that listen to a document, for somebody who is about to delete it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1::{ConfigStatusRequest, ConfigStatusResponse, ServiceKey};

use crate::json::full_name;

/// Maximum number of listeners that are fetched to name their programs. All are counted.
const MAX_LISTENERS: u32 = 1_000;
/// Maximum number of programs that are named, and of hosts for each.
const MAX_PROGRAMS: usize = 10;
const MAX_HOSTS: usize = 3;

/// The request whose response [`deletion_warning`] reads.
pub fn request(document: &ServiceKey) -> ConfigStatusRequest {
    ConfigStatusRequest {
        document: Some(document.clone()),
        limit: MAX_LISTENERS,
    }
}

/// Such as `3 of shop/cart on web-1, web-2, through shop/cart.yaml`: the listeners with one service and one document.
pub fn programs(status: &ConfigStatusResponse) -> Vec<String> {
    let own = status.document.as_ref().and_then(|own| own.key.as_ref());
    let mut all = BTreeMap::<_, (u32, BTreeSet<&str>)>::new();
    for listener in status.listeners.iter().filter(|listener| !listener.is_gone) {
        let first = listener.instances.first();
        let service = first.and_then(|instance| instance.service.as_ref());
        let heir = listener.document.as_ref().filter(|key| Some(*key) != own);
        let program = (service.map(full_name), heir.map(full_name));
        let (count, hosts) = all.entry(program).or_default();
        *count += 1;
        hosts.insert(match listener.host.is_empty() {
            true => &listener.source,
            false => &listener.host,
        });
    }
    let (mut lines, mut unnamed) = (Vec::new(), status.total);
    for ((service, heir), (count, hosts)) in all.into_iter().take(MAX_PROGRAMS) {
        let more = (hosts.len() > MAX_HOSTS).then(|| "others".to_owned());
        let hosts = hosts.into_iter().take(MAX_HOSTS);
        let hosts = Vec::from_iter(hosts.map(|host| format!("{host:.64}")).chain(more)).join(", ");
        let service = service.map_or_else(String::new, |name| format!(" of {name}"));
        let heir = heir.map_or_else(String::new, |name| format!(", through {name}"));
        lines.push(format!("{count}{service} on {hosts}{heir}"));
        unnamed = unnamed.saturating_sub(count);
    }
    lines.extend((unnamed > 0).then(|| format!("{unnamed} more")));
    lines
}

/// `None` only if every member has reported that the document and its heirs have no listener.
pub fn deletion_warning(status: &ConfigStatusResponse) -> Option<String> {
    let plural = if status.total == 1 { "" } else { "s" };
    let known = (status.total > 0).then(|| {
        format!(
            "it still has {} listener{plural} ({}), and no program can open a deleted document",
            status.total,
            programs(status).join("; ")
        )
    });
    let unknown = (!status.unreachable.is_empty()).then(|| {
        format!(
            "it may have listeners on the members that did not respond: {}",
            status.unreachable.join(", ")
        )
    });
    known
        .into_iter()
        .chain(unknown)
        .reduce(|known, unknown| format!("{known}; {unknown}"))
}
