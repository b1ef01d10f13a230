//! Gives Envoy the endpoints, TLS files and credentials of this command line.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_policy::{caller_of_certificate, parse_service};
use quorate_server_base::address;
use quorate_server_base::authority::{files, hex, random};
use quorate_server_base::failure::Failure;
use quorate_server_cli::{Connection, failed, failure, usage};
use quorate_tls::{ClientOptions, Connector};
use quorate_types::{DEFAULT_NAMESPACE, ServiceKey, input};
use quorate_xds::proxy::bootstrap::{self, Bootstrap, ServerTls};
use quorate_xds::proxy::{Identity, Role, Settings};
use serde_json::Value;

/// The files of secrets hold only paths, and Envoy may run as another user.
const READABLE: u32 = 0o644;

#[derive(Args, Debug)]
pub(super) struct NodeArguments {
    /// Use incremental (delta) xDS instead of state-of-the-world
    #[arg(long)]
    delta: bool,
    /// Address of Envoy's admin interface, which has no authentication; a port alone is on 127.0.0.1 [default: none]
    #[arg(long, value_name = "[IP:]PORT", value_parser = super::local)]
    admin: Option<SocketAddr>,
}

/// How Envoy reaches the servers.
pub(super) struct Access {
    servers: Vec<(String, u16)>,
    ca_file: Option<String>,
    server_name: Option<String>,
    pub(super) identity: Option<Identity>,
    /// The URIs that the certificate is for.
    pub(super) uris: Vec<String>,
    pub(super) authorization: Option<String>,
}

impl Access {
    /// # Errors
    /// If Envoy cannot connect in this way, or a file is unusable.
    pub(super) fn of(connection: &Connection) -> Result<Self, Failure> {
        let tls = connection.security.tls();
        let endpoints = connection.endpoints.iter().map(|one| input::address(one));
        let endpoints: Vec<&str> = endpoints.filter(|one| !one.is_empty()).collect();
        if tls != ClientOptions::default() || endpoints.iter().any(|one| address::is_tls(one)) {
            if tls.ca.is_none() {
                return Err(usage(
                    "Envoy does not use the system's CAs; name their file with --tls-ca",
                ));
            }
            Connector::new(&tls).map_err(|error| failure(&error))?;
        }
        let file = |path: &Option<PathBuf>| path.as_deref().map(absolute).transpose();
        let ca_file = file(&tls.ca)?;
        let identity = match (file(&tls.cert)?, file(&tls.key)?, ca_file.clone()) {
            (Some(certificate_file), Some(key_file), Some(ca_file)) => Some(Identity {
                certificate_file,
                key_file,
                ca_file,
            }),
            _ => None,
        };
        if endpoints.is_empty() {
            return Err(usage("no endpoint given; set --endpoints"));
        }
        let authorization = connection.security.authorization();
        Ok(Self {
            servers: endpoints
                .into_iter()
                .map(server)
                .collect::<Result<_, _>>()?,
            uris: tls.cert.as_deref().and_then(uris).unwrap_or_default(),
            authorization: authorization.map_err(|error| failure(&error))?,
            server_name: tls.server_name,
            ca_file,
            identity,
        })
    }

    /// The service that the certificate names.
    pub(super) fn service(&self) -> Option<ServiceKey> {
        let name = caller_of_certificate(self.uris.iter().map(String::as_str))?;
        parse_service(&name, DEFAULT_NAMESPACE).ok()
    }

    /// The file that the secrets belong to, if there are any.
    pub(super) fn tls_file(&self) -> Option<&Path> {
        let certificate = self.identity.as_ref().map(|one| &one.certificate_file);
        certificate.or(self.ca_file.as_ref()).map(Path::new)
    }

    /// The bootstrap of an Envoy that calls others as `caller`. With TLS, it refers to files that this writes into
    /// `directory`.
    pub(super) fn bootstrap(
        self,
        node: &NodeArguments,
        settings: Settings,
        (caller, zone): (ServiceKey, &str),
        directory: &Path,
    ) -> Result<Value, Failure> {
        let tls = self.write_secrets(directory)?;
        let kind = match settings {
            Settings::Gateway(_) => "gateway",
            Settings::Sidecar(_) => "sidecar",
        };
        let suffix = hex(&random::<4>().map_err(|error| failure(&error))?);
        let bootstrap = Bootstrap {
            id: format!("{kind}-{}-{suffix}", caller.name()),
            caller,
            zone: zone.to_owned(),
            role: Role {
                settings,
                identity: self.identity,
            },
            servers: self.servers,
            tls,
            authorization: self.authorization,
            delta: node.delta,
            admin: node.admin.map(|at| (at.ip().to_string(), at.port())),
        };
        Ok(bootstrap.to_json())
    }

    fn write_secrets(&self, directory: &Path) -> Result<Option<ServerTls>, Failure> {
        let (Some(ca_file), Some(base)) = (&self.ca_file, self.tls_file()) else {
            return Ok(None);
        };
        let write = |kind: &str, secret: Value| {
            let base = base.file_name().unwrap_or_default().display();
            let path = absolute(&directory.join(format!("{base}.{kind}.sds.json")))?;
            let written = files::write(path.as_ref(), secret.to_string().as_bytes(), READABLE);
            written.map_err(|error| failed(error.message()))?;
            Ok::<_, Failure>(path)
        };
        let certificate = self.identity.as_ref().map(|own| {
            let secret = bootstrap::certificate_secret(&own.certificate_file, &own.key_file);
            write("certificate", secret)
        });
        Ok(Some(ServerTls {
            certificate_secret: certificate.transpose()?,
            ca_secret: write("ca", bootstrap::ca_secret(ca_file))?,
            server_name: self.server_name.clone(),
        }))
    }
}

fn server(endpoint: &str) -> Result<(String, u16), Failure> {
    let (host, port) = address::split(endpoint);
    match port.parse() {
        Ok(port) if !host.is_empty() && !address::is_unix(endpoint) => {
            Ok((host.trim_matches(['[', ']']).to_owned(), port))
        }
        _ => Err(usage(format!(
            "Envoy cannot use the endpoint {endpoint:?}; give --endpoints as HOST:PORT"
        ))),
    }
}

fn uris(certificate: &Path) -> Option<Vec<String>> {
    let chain = quorate_tls::read_certificates(certificate).ok()?;
    Some(quorate_tls::uri_names(chain.first()?))
}

/// Symbolic links stay, because a renewal may point them elsewhere.
pub(super) fn absolute(path: &Path) -> Result<String, Failure> {
    let unusable = |why: String| usage(format!("cannot use {}: {why}", path.display()));
    let absolute = std::path::absolute(path).map_err(|error| unusable(error.to_string()))?;
    let text = absolute.into_os_string().into_string();
    text.map_err(|_| unusable("Envoy needs a path in UTF-8".to_owned()))
}
