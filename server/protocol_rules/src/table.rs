//! The differences among the rules.

use crate::Rules;

/// A row has a predicate's name, the first value for which it is true, a subject, and the behaviour before and from then on.
macro_rules! table {
    ($($name:ident: $since:ident, $subject:literal, $before:literal, $after:literal;)*) => {
        impl Rules {$(
            #[doc = concat!($subject, ": ", $after)]
            #[must_use]
            pub fn $name(self) -> bool {
                self as u8 >= Self::$since as u8
            }
        )*}

        #[cfg(test)]
        pub(crate) const ROWS: &[(Rules, [&str; 3])] = &[$((Rules::$since, [$subject, $before, $after])),*];
    };
}

table! {
    lists_only_own_host: Current, "Consul's `agent/services` and `agent/checks` at a member", "list all hosts' instances", "list the sending host's";
    protects_other_hosts: Current, "Deregistering another host's live Consul instance or its check at a member", "works", "gets 404";
    ignores_service_case: Current, "A service's name in Consul's queries", "is case-sensitive", "has any letter case";
    lists_servers: Current, "The members as Consul's nodes and as the service `consul`", "are not listed", "are listed";
    lists_agent_checks: Current, "Consul's `health/state`", "has no `serfHealth`", "has each node's `serfHealth`";
    names_nodes_after_agents: Current, "The node of a Consul registration from a member's or an edge node's host", "is the host in its address", "is that server's name";
    returns_services_as_registered: Current, "Consul's `agent` routes", "fill in a missing `Address`, list a check for an instance without any, and have indexes in `agent/service/{id}`", "return an instance as it was registered";
    keeps_address_empty: Exact, "A missing `Address` in Consul's catalog and health responses", "is filled in", "stays empty, and clients use the node's";
    merges_workers: Exact, "The SDKs' workers at one address, for Consul's clients", "are one entry each", "are one entry together";
    follows_edge_nodes: Exact, "Consul's `serfHealth` of an edge node's host", "always passes", "fails when the edge node is gone, which takes the host's registrations out of service and ends its sessions; the members do not judge its other checks meanwhile";
    lists_edge_nodes: Exact, "An edge node in Consul's lists of nodes and members", "is a node only with a registration, and a member only to its own clients", "is listed while it is connected";
    adopts_edge_clients: Exact, "A container or another remote Consul client of an edge node without `--take-clients`", "is a host of its own, unless it registers the address or name of the edge node", "is on the edge node's host";
    rejects_empty_sidecar: Exact, "Consul's empty `Connect.SidecarService`", "is accepted and has no effect", "is rejected, because it requests a proxy";
    checks_leaders_datacenter: Exact, "Consul's `status/leader` with an unknown `dc`", "ignores it", "gets 400";
    keeps_create_index: Exact, "`CreateIndex` of a registration through Consul's `agent` routes", "changes with its `ModifyIndex`", "stays, and orders the registrations by age";
    fails_with_500: Exact, "A request to Consul's API that may succeed later", "gets 503", "gets 500, after which Patroni and Go's locks try again";
    separates_default_namespace: Current, "Nacos's namespace id `default`", "the public namespace", "a namespace of its own";
    updates_end_with_instance: Current, "An update of a Nacos instance", "sets `enabled` and `weight` as overrides, which stay; keeps other fields; needs `operate`; 404 for an absent instance", "ends a minute after its instance; resets other fields; may precede its instance";
    deregisters_in_any_cluster: Current, "`DELETE` of a Nacos instance without a cluster", "means the default cluster", "means any cluster";
    lists_all_groups: Current, "Nacos's v3 list of services without a group", "has the default group", "has all groups";
    keeps_gray_versions: Current, "A Nacos beta or tag", "a paused release, which needs a listener, blocks other versions, and ends when its content is published", "a version beside the main one, until it is stopped";
    selects_gray_by_request: Current, "`tag`, `Vipserver-Tag`, `X-Forwarded-For` and `X-Real-IP` in a read of a configuration", "ignored", "select a beta or a tag";
    defaults_to_text_type: Current, "The `type` of a configuration that was published without one, or as `text`", "its format", "`text`";
    history_has_previous_content: Current, "An entry of a configuration's history", "has the new content", "has the content before; deletions are listed";
    imports_until_conflict: Current, "An import with `ABORT` that meets a configuration", "409, and nothing is stored", "200 with `failData`; earlier files are stored";
    exports_as_nacos: Current, "An export with `export=true`", "has `.metadata.yml`; 404 if empty", "has `.meta.yml`; may be empty";
    shows_absent_as_empty: Current, "`show=all` of an absent configuration", "404", "200, empty";
    search_requires_field: Current, "A search by `appName` or `config_tags`", "also finds configurations without the field", "finds only those with it";
    reports_unstored_namespace: Current, "Creating a Nacos namespace without a quorum", "succeeds, and stores nothing", "fails";
    reports_existing_namespace: Exact, "Creating a Nacos namespace that exists, or without the right, in v1 and v3", "succeeds, and stores nothing", "fails; v1 returns `false` if it exists";
    deregisters_on_disconnect: Exact, "The instances of a Nacos client whose gRPC connection closes", "stay for 10 s, or 40 s for Python's client", "are removed at once, unless the member stops";
    pushes_empty_lists: Exact, "A push to a Nacos client other than Java's after a service's last instance", "has the last instances as unhealthy", "is empty";
    ignores_wrong_cluster: Exact, "A beat or a `DELETE` that names another cluster than that of the Nacos instance at its address", "means another instance", "means that instance";
    rejects_repeated_swap: Exact, "A publication of the current content with an outdated `casMd5`", "succeeds", "fails";
    has_verbatim_config_errors: Exact, "An absent configuration; an outdated `casMd5`, over HTTP", "404; 409, with Quorate's error code in the message", "404; 500, with only Nacos's message";
}
