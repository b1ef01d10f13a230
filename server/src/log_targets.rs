//! Keeps the log filters of release 0.1 working. They name modules of one crate, such as `quorate_server::peers`.

use quorate_server_config::LogLevel;

const OLD: &str = "quorate_server::";
const NEW: &str = "quorate_server_";

/// Each module that logs, by its path after [`OLD`] and its path after [`NEW`].
const MOVED: &[(&str, &str)] = &[
    ("api", "api"),
    ("api::consul", "consul::api"),
    ("api::dns", "dns::responder"),
    ("api::etcd", "etcd::grpc"),
    ("api::gateway", "etcd::gateway"),
    ("api::http", "native::http"),
    ("api::quorate", "native::grpc"),
    ("api::v2", "etcd::v2"),
    ("auth", "node::auth"),
    ("authority", "base::authority"),
    ("bootstrap", "data_dir::initial_cluster"),
    ("bootstrap", "serve::bootstrap"),
    ("data_dir", "data_dir"),
    ("dial", "base::dial"),
    ("listener", "api::listening"),
    ("listener", "serve::listener"),
    ("listener::dns", "dns::listener"),
    ("log_output", "serve::log_output"),
    ("member", "catalog"),
    ("member", "node::member"),
    ("monitoring", "serve::monitoring"),
    ("peers", "node::peers"),
    ("probe", "base::probe"),
    ("request_metrics", "api::request_metrics"),
    ("serve::automatic", "serve::automatic"),
    ("serve::etcd_import", "serve::etcd_import"),
    ("serve::etcd_start", "serve::etcd_start"),
    ("serve::history_check", "serve::history_check"),
    ("serve::rebuild", "serve::rebuild"),
    ("serve::server", "serve::server"),
    ("serve::service_manager", "serve::service_manager"),
    ("serve::signals", "serve::signals"),
    ("service", "service"),
    ("service::consul", "consul::service"),
    ("service::xds", "xds::service"),
    ("tasks", "node::tasks"),
    ("tls", "node::tls"),
    ("tls::revocation", "base::revocation"),
];

/// The same level, with each directive for an old module repeated for the modules that have replaced it.
pub(crate) fn translate(level: &LogLevel) -> LogLevel {
    let mut directives = vec![level.as_str().to_owned()];
    for directive in level.as_str().split(',') {
        let Some(directive) = directive.strip_prefix(OLD) else {
            continue;
        };
        let (target, rest) =
            directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()));
        for (old, new) in MOVED {
            // A filter matches every target that starts with it.
            let below = target
                .strip_prefix(old)
                .or(old.starts_with(target).then_some(""));
            directives.extend(below.map(|below| format!("{NEW}{new}{below}{rest}")));
        }
    }
    directives
        .join(",")
        .parse()
        .unwrap_or_else(|_| level.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(level: &str) -> String {
        translate(&level.parse().unwrap()).to_string()
    }

    #[test]
    fn a_filter_on_an_old_module_also_names_the_new_ones() {
        assert_eq!(
            translated("warn,quorate_server::peers::link=debug"),
            "warn,quorate_server::peers::link=debug,quorate_server_node::peers::link=debug"
        );
        let service = translated("quorate_server::service=trace");
        assert!(
            service.contains(",quorate_server_service=trace"),
            "{service}"
        );
        assert!(
            service.contains(",quorate_server_xds::service=trace"),
            "{service}"
        );
    }

    #[test]
    fn a_filter_does_not_reach_modules_that_now_share_its_crate() {
        let serve = translated("quorate_server::serve=off");
        assert!(
            serve.contains("quorate_server_serve::server=off"),
            "{serve}"
        );
        assert!(!serve.contains("quorate_server_serve=off"), "{serve}");
    }

    #[test]
    fn other_filters_stay_as_they_are() {
        for level in ["info", "info,quorate_server=debug,openraft=trace"] {
            assert_eq!(translated(level), level);
        }
    }
}
