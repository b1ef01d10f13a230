//! Decides whether a server's settings are safe with authentication enabled, and with it disabled.
//!
//! A server does not start in an unsafe state, and rejects an `auth enable` or `auth disable` that leads to one.

use std::sync::atomic::Ordering;

use quorate_server_config::Config;

use super::Auth;
use crate::tls::Tls;

/// Why the server must not serve in each state of authentication, with the remedy. The default allows both.
#[derive(Clone, Debug, Default)]
pub struct Exposure {
    if_disabled: Option<String>,
    if_enabled: Option<String>,
}

impl Exposure {
    /// # Errors
    /// The peer port is unprotected, whatever the state of authentication.
    pub fn of(config: &Config, tls: &Tls) -> Result<Self, String> {
        let exposed = |purpose: &'static str| {
            let ports = tls.listeners.iter();
            ports.filter(move |port| port.beyond_loopback && port.purpose == purpose)
        };
        // For etcd, an http:// URL is the operator's choice.
        let is_accepted = config.insecure
            || (config.from_etcd
                && exposed("client")
                    .chain(exposed("peer"))
                    .any(|port| port.accepts_plaintext));
        let risk = |why: String| {
            let consent = match config.from_etcd {
                true => "set QUORATE_INSECURE=true",
                false => "pass --insecure (QUORATE_INSECURE=true)",
            };
            (!is_accepted).then(|| format!("{why}. To accept the risk, {consent}"))
        };
        let or_secure = match config.from_etcd || config.listen_peer.is_empty() {
            true => "",
            false => ", or start a new cluster with --secure",
        };
        let open_peer = exposed("peer").find(|port| !port.requires_certificate);
        if let Some(why) = open_peer.and_then(|port| {
            risk(format!(
                "whoever reaches the peer port {} could read and change everything, also with authentication; \
                 require members' certificates with --peer-cert-file and --peer-trusted-ca-file{or_secure}",
                port.address
            ))
        }) {
            return Err(why);
        }

        let open_ports = exposed("client").filter(|port| !port.requires_certificate);
        let open_sockets = config.front_end_sockets.iter();
        let open_sockets = open_sockets.filter(|socket| !socket.ip().to_canonical().is_loopback());
        let mut open = open_ports
            .map(|port| port.address.clone())
            .chain(open_sockets.map(ToString::to_string));
        // A secure server admits no client before authentication is enabled.
        let if_disabled = open.next().filter(|_| !config.secure.enabled).and_then(|address| {
            risk(format!(
                "without authentication, {address} would serve whoever reaches it; listen on loopback until \
                 'quorate auth enable' has run{or_secure}"
            ))
        });

        let shared_peer = exposed("peer")
            .next()
            .filter(|_| tls.admits_clients_as_members);
        let shared_ca = shared_peer.and_then(|port| {
            risk(format!(
                "one CA signs the certificates of clients and of members, so a client could evade authentication at \
                 the peer port {}; set --peer-cert-allowed-cn or --peer-cert-allowed-hostname, or give the members a \
                 CA of their own",
                port.address
            ))
        });
        let backups = config.backups.as_ref();
        let plain_backups = backups.filter(|backups| backups.encrypt_to.is_empty() && !backups.may_be_plain).map(|_| {
            "with authentication, whoever reads a backup could act as root of this cluster; set --backup-encrypt-to \
             to a public key from age-keygen. To accept the risk, pass --backup-unencrypted"
                .to_owned()
        });
        Ok(Self {
            if_disabled,
            if_enabled: shared_ca.or(plain_backups),
        })
    }

    /// # Errors
    /// Why the server must not serve in this state, as one sentence with the remedy.
    pub fn check(&self, is_auth_enabled: bool) -> Result<(), &str> {
        let objection = match is_auth_enabled {
            true => &self.if_enabled,
            false => &self.if_disabled,
        };
        objection.as_deref().map_or(Ok(()), Err)
    }
}

impl Auth {
    pub fn exposure(&self) -> &Exposure {
        &self.0.exposure
    }

    /// Returns why the server must stop, once authentication is disabled although its ports need it. Requests are rejected
    /// from then on.
    pub async fn until_exposed(&self) -> String {
        let Err(why) = self.0.exposure.check(false) else {
            return std::future::pending().await;
        };
        let mut changes = self.changes();
        let is_exposed =
            |(): &()| self.0.has_copy.load(Ordering::Acquire) && !self.state().is_enabled();
        // The sender lives as long as `self`.
        drop(changes.wait_for(is_exposed).await);
        why.to_owned()
    }
}
