//! A role as the metadata of a node, in both directions. All values are strings.

use std::collections::BTreeMap;
use std::str::FromStr;

use quorate_policy::{parse_service, qualified_name};
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};

use super::{Identity, Role, Settings};
use crate::node::{self, CERTIFICATE_FILE, SERVICE};
use crate::proto::core::Node;
use crate::{gateway, sidecar};

const ROLE: &str = "quorate.role";
const KEY_FILE: &str = "quorate.key_file";
const CA_FILE: &str = "quorate.ca_file";
const GATEWAY: &str = "quorate.gateway";
const HTTP: &str = "quorate.listen_http";
const HTTPS: &str = "quorate.listen_https";
const DIRECTORY: &str = "quorate.certificate_directory";
const LISTEN: &str = "quorate.listen";
const PROGRAM: &str = "quorate.program";
const HTTP2: &str = "quorate.program_http2";
const MTLS: &str = "quorate.mtls";
/// `NAMESPACE/NAME=ADDRESS`, separated by commas.
const UPSTREAMS: &str = "quorate.upstreams";

impl Role {
    /// The role of a node, or `None` for a plain xDS client.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] if a key is missing or invalid.
    pub fn of(node: &Node) -> Result<Option<Self>, Error> {
        let settings = match node::text(node, ROLE) {
            None => return Ok(None),
            Some("gateway") => Settings::Gateway(gateway::Settings {
                name: read(node, GATEWAY, service)?,
                http: parsed(node, HTTP)?,
                https: parsed(node, HTTPS)?,
                directory: parsed(node, DIRECTORY)?,
            }),
            Some("sidecar") => Settings::Sidecar(sidecar::Settings {
                service: read(node, SERVICE, service)?,
                listen: parsed(node, LISTEN)?,
                program: parsed(node, PROGRAM)?,
                http2: parsed(node, HTTP2)?,
                mtls: parsed(node, MTLS)?,
                upstreams: upstreams(node).ok_or_else(|| invalid(UPSTREAMS))?,
            }),
            Some(_) => return Err(invalid(ROLE)),
        };
        let needs_identity = matches!(&settings, Settings::Sidecar(sidecar) if sidecar.mtls);
        let mut identity = None;
        if needs_identity || node::text(node, CERTIFICATE_FILE).is_some() {
            identity = Some(Identity {
                certificate_file: parsed(node, CERTIFICATE_FILE)?,
                key_file: parsed(node, KEY_FILE)?,
                ca_file: parsed(node, CA_FILE)?,
            });
        }
        Ok(Some(Self { settings, identity }))
    }

    /// The metadata from which [`of`](Self::of) reads this role. Its calls are those of the service `caller`.
    pub(super) fn metadata(&self, caller: &ServiceKey) -> BTreeMap<&'static str, String> {
        let mut metadata = BTreeMap::from([(SERVICE, qualified_name(caller))]);
        match &self.settings {
            Settings::Gateway(gateway) => metadata.extend([
                (ROLE, "gateway".to_owned()),
                (GATEWAY, qualified_name(&gateway.name)),
                (HTTP, gateway.http.to_string()),
                (HTTPS, gateway.https.to_string()),
                (DIRECTORY, gateway.directory.clone()),
            ]),
            Settings::Sidecar(sidecar) => {
                let entry = |(key, address)| format!("{}={address}", qualified_name(key));
                let upstreams: Vec<String> = sidecar.upstreams.iter().map(entry).collect();
                metadata.extend([
                    (ROLE, "sidecar".to_owned()),
                    (LISTEN, sidecar.listen.to_string()),
                    (PROGRAM, sidecar.program.to_string()),
                    (HTTP2, sidecar.http2.to_string()),
                    (MTLS, sidecar.mtls.to_string()),
                    (UPSTREAMS, upstreams.join(",")),
                ]);
            }
        }
        if let Some(identity) = self.identity.clone() {
            metadata.extend([
                (CERTIFICATE_FILE, identity.certificate_file),
                (KEY_FILE, identity.key_file),
                (CA_FILE, identity.ca_file),
            ]);
        }
        metadata
    }
}

fn upstreams(node: &Node) -> Option<sidecar::Upstreams> {
    let entries = node::text(node, UPSTREAMS).unwrap_or_default();
    let entry = |(index, text): (usize, &str)| {
        let (name, address) = text.split_once('=')?;
        (index < sidecar::MAX_UPSTREAMS).then_some((service(name)?, address.parse().ok()?))
    };
    entries
        .split_terminator(',')
        .enumerate()
        .map(entry)
        .collect()
}

fn service(name: &str) -> Option<ServiceKey> {
    parse_service(name, DEFAULT_NAMESPACE).ok()
}

fn parsed<T: FromStr>(node: &Node, key: &str) -> Result<T, Error> {
    read(node, key, |text| text.parse().ok())
}

fn read<T>(node: &Node, key: &str, parse: fn(&str) -> Option<T>) -> Result<T, Error> {
    let value = node::text(node, key).and_then(parse);
    value.ok_or_else(|| invalid(key))
}

fn invalid(key: &str) -> Error {
    let message = format!(
        "node metadata {key} is missing or invalid; generate the bootstrap again with 'quorate envoy'"
    );
    Error::new(ErrorCode::InvalidArgument, message)
}
