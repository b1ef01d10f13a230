//! The list of front ends.

use clap::Arg;
use quorate_server_api::FrontEnd;

/// A request's RPC is looked up in this order, so the busiest front end comes first.
pub(crate) fn all() -> Vec<Box<dyn FrontEnd>> {
    vec![
        Box::new(quorate_server_etcd::Etcd),
        Box::new(quorate_server_native::Native),
        Box::new(quorate_server_xds::Xds),
        Box::new(quorate_server_dns::Dns::default()),
        Box::new(quorate_server_consul::Consul::default()),
        Box::new(quorate_server_nacos::Nacos::default()),
        Box::new(quorate_server_eureka::Eureka::default()),
    ]
}

/// The flags that the front ends add to `quorate serve`.
pub(crate) fn flags() -> Vec<Arg> {
    all().iter().flat_map(|one| one.flags()).collect()
}

/// The same for `quorate edge`, which hides and rejects those of a front end that it lacks.
pub(crate) fn edge_flags() -> Vec<Arg> {
    let of = |one: &dyn FrontEnd| {
        let (flags, is_shown) = (one.flags().into_iter(), one.runs_on_edge());
        flags.map(move |flag| if is_shown { flag } else { flag.hide(true) })
    };
    all().iter().flat_map(|one| of(&**one)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use http::Request;
    use quorate_server_api::request_metrics::{Method, rpc_type};

    use super::*;

    fn label(verb: &str, uri: &str) -> &'static str {
        quorate_server_serve::label_requests(&all());
        let request = Request::builder().method(verb).uri(uri);
        Method::of(&request.body(()).unwrap()).name()
    }

    #[test]
    fn the_list_has_every_rpc_of_the_proto_files() {
        quorate_server_serve::label_requests(&all());
        let protos = Path::new(env!("CARGO_MANIFEST_DIR")).join("../core/proto/proto");
        let files = ["etcd", "quorate"].map(|folder| protos.join(folder).read_dir().unwrap());
        let mut defined = BTreeSet::new();
        for file in files.into_iter().flatten() {
            let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
            let (mut package, mut service) = ("", "");
            for line in text.lines() {
                match line.trim().split([' ', '(', ';']).collect::<Vec<_>>()[..] {
                    ["package", name, ..] => package = name,
                    ["service", name, ..] => service = name,
                    ["rpc", name, ..] if service != "Peer" => {
                        let rpc = format!("{package}.{service}/{name}");
                        let kinds = ["unary", "server_stream", "bidi_stream"];
                        let kind = kinds[line.matches("(stream ").count()];
                        assert_eq!(rpc_type(&rpc), kind, "{rpc}");
                        defined.insert(rpc);
                    }
                    _ => {}
                }
            }
        }
        let listed = all().into_iter().flat_map(|one| one.methods().rpcs);
        // A front end may bring .proto files of its own.
        let package = |rpc: &str| rpc.rsplit_once('.').map(|(package, _)| package.to_owned());
        let packages: BTreeSet<_> = defined.iter().map(|rpc| package(rpc)).collect();
        let listed = listed.filter(|rpc| packages.contains(&package(rpc)));
        let listed: BTreeSet<_> = listed.map(|rpc| (*rpc).to_owned()).collect();
        let differing: Vec<_> = listed.symmetric_difference(&defined).collect();
        assert!(differing.is_empty(), "{differing:?}");
    }

    #[test]
    fn the_list_has_every_route_of_the_openapi_document() {
        let document = include_str!("../../docs/reference/openapi.json");
        let document: serde_json::Value = serde_json::from_str(document).unwrap();
        for (template, operations) in document["paths"].as_object().unwrap() {
            for verb in operations.as_object().unwrap().keys() {
                let verb = verb.to_uppercase();
                let path = template.replace(['{', '}'], "");
                assert_eq!(label(&verb, &path), format!("{verb} {template}"));
            }
        }
    }

    #[test]
    fn a_request_is_labelled_by_its_route() {
        let (read, poll) = (
            "GET /v1/services/{service}",
            "GET /v1/services/{service}?index",
        );
        for (verb, uri, expected) in [
            ("GET", "/v1/services/web/", read),
            ("GET", "/v1/services/web?select=index=1", read),
            ("GET", "/v1/services/web?wait=1s&index=7", poll),
            ("GET", "/v1/services/", "GET /v1/services"),
            ("GET", "/v1/services/web/nothing", "other"),
            ("GET", "/v2/keys", "GET /v2/keys/{*key}"),
            ("GET", "/v2/keys/a/b?wait=true", "GET /v2/keys/{*key}?wait"),
            ("GE", "/metrics", "other"),
            ("OPTIONS", "*", "other"),
            ("POST", "/v3beta/kv/put", "etcdserverpb.KV/Put"),
            ("POST", "/etcdserverpb.KV/Put", "etcdserverpb.KV/Put"),
        ] {
            assert_eq!(label(verb, uri), expected, "{verb} {uri}");
        }
    }
}
