//! Checks the TLS settings and loads their files, before the server touches its data directory.
//!
//! A setting that promises a check which the others make impossible stops the start.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail, ensure};
use quorate_proto::v1::ListenerStatus;
use quorate_server_base::address;
use quorate_server_base::certificate::Certificate;
use quorate_server_base::dial::{Outgoing, Policy};
use quorate_server_config::{Config, ListenAddress, PeerUrl, PortTls, Transport};
use quorate_tls::{ClientOptions, Connector, Reloading, ServerCheck as _, Usage};

use super::acceptor::issued_identity;
use super::protocol::Protocol;
use super::verifier::{ListedMembers, names_members};
use super::{Acceptor, Side, Tls, self_signed};

impl Tls {
    /// `bound` has the addresses of the client, peer and metrics listeners and then of each front end's, in
    /// the order of their settings.
    ///
    /// # Errors
    /// One sentence, with the flag or the file.
    pub fn load(config: &Config, bound: &[&[SocketAddr]]) -> anyhow::Result<Self> {
        let mut tls = Self::default();
        let [client_tls, peer_tls, metrics_tls] = [
            &config.listen_client,
            &config.listen_peer,
            &config.listen_metrics,
        ]
        .map(|addresses| addresses.iter().any(ListenAddress::is_tls));
        let settings = &config.tls;
        let protocol = std::cell::LazyCell::new(|| Protocol::of(settings));
        let protocol = || (*protocol).clone().map_err(anyhow::Error::msg);
        let mut front_ends = config
            .front_end_ports
            .iter()
            .flat_map(|port| &port.addresses);
        if client_tls || metrics_tls || front_ends.any(ListenAddress::is_tls) {
            tls.client = Some(tls.acceptor(config, Side::Client, protocol()?)?);
        }
        if peer_tls {
            let port = tls.acceptor(config, Side::Peer, protocol()?)?;
            tls.to_peers = Some(to_peers(config, &port, protocol()?)?);
            tls.peer = Some(port);
        } else if settings.peer.has_certificate() {
            // Other members may have https:// URLs.
            let port = Self::default().acceptor(config, Side::Peer, protocol()?)?;
            tls.to_peers = Some(to_peers(config, &port, protocol()?)?);
        }
        tls.to_probes = Connector::new(&settings.probe)
            .context("--client-cert-file or --probe-trusted-ca-file")?;
        check_plaintext(config, Side::Client)?;
        check_plaintext(config, Side::Peer)?;
        tls.to_standbys = to_standbys(config).unwrap_or_else(|| tls.to_probes.clone());
        tls.admits_clients_as_members = tls.shares_a_ca() && !names_members(&settings.peer);
        if tls.admits_clients_as_members {
            let which = match settings.peer.dial_cert {
                Some(_) => "",
                None => " that has serverAuth and a host name",
            };
            tracing::warn!(
                "one CA signs the certificates of clients and of members, so a client's certificate{which} can act as \
                 a member; set --peer-cert-allowed-cn or --peer-cert-allowed-hostname, or give the members a CA of \
                 their own"
            );
        }
        if config.client_transport() == Transport::Tls {
            for url in config
                .advertise_client
                .iter()
                .filter(|url| url.starts_with("http://"))
            {
                tracing::warn!(
                    "the advertised client URL {url} is plaintext, but this member requires TLS; use https://"
                );
            }
        }
        tls.listeners = [
            describe("client", &config.listen_client, bound[0], &tls.client),
            describe("peer", &config.listen_peer, bound[1], &tls.peer),
            describe("metrics", &config.listen_metrics, bound[2], &tls.client),
        ]
        .concat();
        for (port, bound) in config.front_end_ports.iter().zip(&bound[3..]) {
            tls.listeners
                .extend(describe("client", &port.addresses, bound, &tls.client));
        }
        tls.startup_files = super::outlook::startup_files(config);
        Ok(tls)
    }

    /// Writes new self-signed certificates, once the data directory is this process's.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn save_self_signed(&self) -> std::io::Result<()> {
        self.unsaved.iter().try_for_each(self_signed::Unsaved::save)
    }

    fn acceptor(
        &mut self,
        config: &Config,
        side: Side,
        protocol: Protocol,
    ) -> anyhow::Result<Arc<Acceptor>> {
        let (name, prefix) = (side.name(), side.flag_prefix());
        let settings = match side {
            Side::Client => &config.tls.client,
            Side::Peer => &config.tls.peer,
        };
        check_port(side, settings)?;
        if let Some(issued) = settings.issued.clone() {
            let identity = Reloading::new(&[], move || issued_identity(&issued))?;
            return Ok(Arc::new(Acceptor::new(side, settings, identity, protocol)?));
        }
        let identity = match (&settings.cert, &settings.key) {
            (Some(cert), Some(key)) => {
                if settings.auto {
                    tracing::warn!(
                        "ignoring --{prefix}auto-tls, because --{prefix}cert-file is set"
                    );
                }
                let identity = Usage::Server.load(cert, key);
                identity.with_context(|| {
                    format!("cannot use --{prefix}cert-file and --{prefix}key-file")
                })?
            }
            (None, None) if settings.auto => {
                let directory = config.data_dir.join("fixtures").join(name);
                let made =
                    self_signed::load(directory, hosts(config), config.tls.self_signed_years);
                let (identity, unsaved) =
                    made.context("cannot create a self-signed certificate")?;
                self.unsaved.extend(unsaved);
                identity
            }
            (None, None) => bail!(
                "an https:// address needs a certificate; set --{prefix}cert-file and --{prefix}key-file, or \
                 --{prefix}auto-tls"
            ),
            _ => bail!("--{prefix}cert-file and --{prefix}key-file must be set together"),
        };
        let acceptor = Acceptor::new(side, settings, identity, protocol);
        Ok(Arc::new(acceptor.with_context(|| {
            format!("cannot set up TLS for the {name} port")
        })?))
    }

    /// Whether the peer port trusts a CA of the clients, or its issuer.
    fn shares_a_ca(&self) -> bool {
        let [clients, peers] = [&self.client, &self.peer].map(|port| {
            let file = port.as_ref().and_then(|port| port.authorities.as_ref());
            file.map(|file| file.get().certificates.clone())
                .unwrap_or_default()
        });
        let issued = |client: &[u8], peer: &[u8]| {
            let both = Certificate::parse(client).zip(Certificate::parse(peer));
            both.is_some_and(|(client, peer)| {
                client.id.issuer == peer.subject && client.subject != peer.subject
            })
        };
        clients.iter().any(|client| {
            peers
                .iter()
                .any(|peer| client == peer || issued(client, peer))
        })
    }
}

/// The first setting that restricts who may connect, and so needs a CA.
fn restriction(side: Side, settings: &PortTls) -> Option<String> {
    let (name, prefix) = (side.name(), side.flag_prefix());
    let all = [
        (settings.cert_auth, format!("--{prefix}client-cert-auth")),
        (
            !settings.allowed_cns.is_empty(),
            format!("--{name}-cert-allowed-cn"),
        ),
        (
            !settings.allowed_hostnames.is_empty(),
            format!("--{name}-cert-allowed-hostname"),
        ),
        (settings.crl.is_some(), format!("--{name}-crl-file")),
    ];
    all.into_iter()
        .find_map(|(is_set, flag)| is_set.then_some(flag))
}

fn check_port(side: Side, settings: &PortTls) -> anyhow::Result<()> {
    let (name, prefix) = (side.name(), side.flag_prefix());
    if let (Some(flag), None) = (restriction(side, settings), &settings.ca)
        && settings.issued.is_none()
    {
        bail!("{flag} needs the CAs that issue the certificates; set --{prefix}trusted-ca-file");
    }
    ensure!(
        settings.allowed_cns.is_empty() || settings.allowed_hostnames.is_empty(),
        "--{name}-cert-allowed-cn and --{name}-cert-allowed-hostname are mutually exclusive; remove one of them"
    );
    ensure!(
        side == Side::Client || settings.cert.is_some() || !settings.auto || settings.ca.is_none(),
        "members cannot verify the certificates of --peer-auto-tls; set --peer-cert-file and --peer-key-file, or \
         remove --peer-trusted-ca-file"
    );
    ensure!(
        settings.dial_cert.is_some() == settings.dial_key.is_some(),
        "--peer-client-cert-file and --peer-client-key-file must be set together"
    );
    Ok(())
}

/// Reports TLS settings that do not cover some of a port's addresses.
fn check_plaintext(config: &Config, side: Side) -> anyhow::Result<()> {
    let (addresses, settings) = match side {
        Side::Client => (&config.listen_client, &config.tls.client),
        Side::Peer => (&config.listen_peer, &config.tls.peer),
    };
    let (name, prefix) = (side.name(), side.flag_prefix());
    let others = [
        (settings.ca.is_some(), format!("--{prefix}trusted-ca-file")),
        (settings.key.is_some(), format!("--{prefix}key-file")),
        (
            settings.allow_plaintext,
            format!("--allow-plaintext {name}"),
        ),
    ];
    let mut others = others
        .into_iter()
        .filter_map(|(is_set, flag)| is_set.then_some(flag));
    let other = others.next().or_else(|| restriction(side, settings));
    match other {
        Some(flag) if !settings.has_certificate() && !config.from_etcd => {
            return Err(anyhow!(
                "{flag} needs TLS on the {name} port; set --{prefix}cert-file and --{prefix}key-file"
            ));
        }
        None if !settings.has_certificate() => return Ok(()),
        _ => {}
    }
    for plain in addresses.iter().filter(|address| !address.is_tls()) {
        tracing::warn!(
            "the {name} address {} has no TLS, so the TLS flags have no effect on it; for TLS, listen on {}",
            plain.as_str(),
            address::with_tls(plain.as_str())
        );
    }
    Ok(())
}

fn to_peers(config: &Config, port: &Acceptor, protocol: Protocol) -> anyhow::Result<Outgoing> {
    let peer = &config.tls.peer;
    let (flag, cert, key) = match peer.dial_cert {
        Some(_) => ("--peer-client-cert-file", &peer.dial_cert, &peer.dial_key),
        None => ("--peer-cert-file", &peer.cert, &peer.key),
    };
    let anonymous = ClientOptions {
        ca: peer.ca.clone(),
        insecure_skip_verify: peer.cert.is_none(),
        ..ClientOptions::default()
    };
    let connector = Connector::new(&ClientOptions {
        cert: cert.clone(),
        key: key.clone(),
        ..anonymous.clone()
    });
    let connector = match connector {
        // Members without a CA request no certificate, so it need not have clientAuth.
        Err(_) if peer.ca.is_none() && peer.dial_cert.is_none() => Connector::new(&anonymous),
        connector => connector,
    };
    let mut connector =
        connector.with_context(|| format!("cannot dial other members with {flag}"))?;
    if let Some(prefix) = &peer.uri_prefix {
        connector = connector.with_server_uri_prefix(prefix);
    }
    let listed = ListedMembers(Arc::clone(&port.settings));
    let serving = port.identity.get();
    let serving = serving
        .cert
        .first()
        .and_then(|der| quorate_tls::Certificate::parse(der));
    // A list of only the certificates that members dial with would reject every member that is dialled.
    match serving.and_then(|own| listed.objection(&own)) {
        Some(why) if peer.dial_cert.is_some() => tracing::warn!(
            "--peer-cert-file {why}, so that list is not applied to the members that this one dials; add the names of \
             the certificates that members serve with"
        ),
        _ => connector = connector.with_server_check(Arc::new(listed)),
    }
    Ok(Outgoing {
        connector: connector.with_protocol(protocol.provider, protocol.versions),
        policy: match config.peer_transport() {
            Transport::Tls => Policy::Always,
            Transport::Both => Policy::Preferred,
            Transport::Plaintext => Policy::ByScheme,
        },
        revocations: port.revocations.clone(),
        source: None,
    })
}

/// A standby usually shares the client port's CA. `None` if the probes' settings apply instead.
fn to_standbys(config: &Config) -> Option<Connector> {
    let (client, probe) = (&config.tls.client, &config.tls.probe);
    let own = ClientOptions {
        ca: Some(
            client
                .ca
                .clone()
                .filter(|_| *probe == ClientOptions::default())?,
        ),
        cert: client.cert.clone(),
        key: client.key.clone(),
        ..ClientOptions::default()
    };
    Connector::new(&own).ok()
}

/// The names for a self-signed certificate.
fn hosts(config: &Config) -> Vec<String> {
    let listened = config.listen_client.iter().chain(&config.listen_peer);
    let urls = listened
        .map(ListenAddress::as_str)
        .chain(config.advertise_client.iter().map(String::as_str))
        .chain(config.advertise_peer.iter().map(PeerUrl::as_str))
        .filter(|url| url.is_ascii() && !address::is_unix(url) && !address::is_wildcard(url));
    let hosts = urls.map(|url| address::split(url).0.trim_matches(['[', ']']));
    let mut hosts: Vec<String> = hosts
        .chain(["localhost", "127.0.0.1", "::1"])
        .map(str::to_owned)
        .collect();
    hosts.sort();
    hosts.dedup();
    hosts
}

fn describe(
    purpose: &str,
    listen: &[ListenAddress],
    bound: &[SocketAddr],
    port: &Option<Arc<Acceptor>>,
) -> Vec<ListenerStatus> {
    let describe = |(listen, bound): (&ListenAddress, &SocketAddr)| {
        let accepts_plaintext = listen.transport() != Transport::Tls;
        ListenerStatus {
            purpose: purpose.to_owned(),
            address: bound.to_string(),
            accepts_plaintext,
            accepts_tls: listen.is_tls(),
            requires_certificate: !accepts_plaintext
                && port
                    .as_ref()
                    .is_some_and(|port| port.requires_certificate()),
            beyond_loopback: !bound.ip().to_canonical().is_loopback(),
        }
    };
    listen.iter().zip(bound).map(describe).collect()
}
