//! The settings of `--secure`: the CA's files, the member's certificate, and the join token.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::ValueEnum as _;
use quorate_server_base::authority;
use quorate_server_base::authority::files::Files;
use quorate_server_base::authority::{CA_LIFETIME, DAY, JoinToken, MEMBER_URI_PREFIX};
use quorate_types::input;

use super::{Config, Duty, Issued, PeerUrl, PortTls, Role, ServeArguments, Transport, file};

const DEFAULT_LIFETIME: Duration = DAY.saturating_mul(90);
/// A certificate's times are whole seconds.
const MIN_LIFETIME: Duration = Duration::from_secs(3);

/// One item of `--join`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinTarget {
    Address(PeerUrl),
    Token(TokenText),
}

/// A join token as it was given. It is parsed later, because clap would print a value that it rejects.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenText(String);

impl fmt::Debug for TokenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenText(..)")
    }
}

impl FromStr for JoinTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if JoinToken::resembles(text) {
            return Ok(Self::Token(TokenText(text.to_owned())));
        }
        text.parse().map(Self::Address)
    }
}

impl JoinTarget {
    pub(super) fn address(self) -> Option<PeerUrl> {
        match self {
            Self::Address(url) => Some(url),
            Self::Token(_) => None,
        }
    }
}

/// Parses one item of `--tls-san`.
pub(super) fn host_name(text: &str) -> Result<String, String> {
    let host = input::trim(text);
    if authority::is_host_name(host) {
        return Ok(host.to_owned());
    }
    Err("expected a DNS name or an IP address, without a port".to_owned())
}

/// The files of a CA that the operator provides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaFiles {
    pub certificates: PathBuf,
    pub key: PathBuf,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum TokenSource {
    Text(TokenText),
    File(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecureSettings {
    /// Whether secure mode is on: by a flag or, after [`Config::make_secure`], by the data directory.
    pub enabled: bool,
    /// Whether a new data directory turns it on.
    pub if_new: bool,
    pub ca: Option<CaFiles>,
    pub extra_hosts: Vec<String>,
    /// `None`: the default.
    lifetime: Option<Duration>,
    token: Option<TokenSource>,
    /// `--role`, if it was given.
    role: Option<Role>,
}

impl SecureSettings {
    /// The error is one sentence.
    pub(super) fn of(settings: &ServeArguments) -> Result<Self, String> {
        let ca = match (&settings.ca_cert_file, &settings.ca_key_file) {
            (Some(certificates), Some(key)) => Some(CaFiles {
                certificates: certificates.clone(),
                key: key.clone(),
            }),
            (None, None) => None,
            _ => return Err("'ca-cert-file' and 'ca-key-file' must be set together".to_owned()),
        };
        let file = settings.join_token_file.clone().map(TokenSource::File);
        let token = match (settings.join.as_deref().unwrap_or_default(), file) {
            ([], file) => file,
            ([JoinTarget::Token(text)], None) => Some(TokenSource::Text(text.clone())),
            (all, None) if all.iter().all(|one| matches!(one, JoinTarget::Address(_))) => None,
            _ => {
                return Err(
                    "a join token has the members' addresses; give one token, in either 'join' or 'join-token-file', \
                     and nothing beside it"
                        .to_owned(),
                );
            }
        };
        let lifetime = settings.cert_lifetime.map(|period| period.0);
        if lifetime.is_some_and(|lifetime| !(MIN_LIFETIME..=CA_LIFETIME).contains(&lifetime)) {
            return Err("'cert-lifetime' must be from 3s to 3650d".to_owned());
        }
        let is_implied = ca.is_some() || token.is_some();
        if is_implied && settings.secure == Some(false) {
            return Err(
                "a CA or a join token implies 'secure', which is set to false; remove one of them"
                    .to_owned(),
            );
        }
        Ok(Self {
            enabled: is_implied || settings.secure == Some(true),
            if_new: settings.secure_if_new == Some(true)
                && settings.secure.is_none()
                && settings.insecure != Some(true),
            ca,
            extra_hosts: settings.tls_san.clone().unwrap_or_default(),
            lifetime,
            token,
            role: settings.role,
        })
    }

    /// The lifetime of the member's certificate.
    pub fn lifetime(&self) -> Duration {
        self.lifetime.unwrap_or(DEFAULT_LIFETIME)
    }

    /// The lifetime of an edge node's certificate. The error is one sentence.
    pub fn edge_lifetime(&self) -> Result<Duration, String> {
        let lifetime = Some(self.lifetime.unwrap_or(DAY));
        let lifetime = lifetime.filter(|lifetime| *lifetime <= authority::MAX_EDGE_LIFETIME);
        lifetime.ok_or_else(|| "an edge node's 'cert-lifetime' must be from 3s to 7d".to_owned())
    }

    /// Whether a setting is given that only a secure member uses.
    pub fn shapes_certificate(&self) -> bool {
        self.lifetime.is_some() || !self.extra_hosts.is_empty()
    }

    pub fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Reads the join token, if one is given. The error is one sentence.
    pub fn token(&self) -> Option<Result<JoinToken, String>> {
        Some(match self.token.as_ref()? {
            TokenSource::Text(text) => JoinToken::parse(&text.0),
            TokenSource::File(path) if JoinToken::resembles(&path.to_string_lossy()) && !path.exists() => {
                Err("'join-token-file' takes the path of a file; give the token itself in QUORATE_JOIN".to_owned())
            }
            TokenSource::File(path) => file::open(path)
                .and_then(|file| input::text::document(file, input::text::MAX_SECRET_BYTES))
                .and_then(|text| JoinToken::parse(&text))
                .map_err(|why| format!("cannot read the join token in {}: {why}", path.display())),
        })
    }
}

impl Config {
    /// Turns on TLS on every address, with the credentials in the data directory.
    ///
    /// # Errors
    /// One sentence, if another setting contradicts that.
    pub fn make_secure(&mut self) -> Result<(), String> {
        let (client, peer) = (&self.tls.client, &self.tls.peer);
        let has_files = |port: &PortTls| {
            let files = [
                &port.cert,
                &port.key,
                &port.ca,
                &port.dial_cert,
                &port.dial_key,
            ];
            port.auto || files.iter().any(|file| file.is_some())
        };
        if has_files(client) || has_files(peer) {
            return Err(
                "a secure member issues its own certificates; remove 'cert-file', 'key-file', 'trusted-ca-file', \
                 'auto-tls' and their 'peer-' counterparts. To use your own CA, set 'ca-cert-file' and 'ca-key-file'"
                    .to_owned(),
            );
        }
        if client.allow_plaintext || peer.allow_plaintext {
            return Err("a secure member accepts only TLS; remove 'allow-plaintext'".to_owned());
        }
        if !peer.allowed_cns.is_empty() || !peer.allowed_hostnames.is_empty() {
            return Err(
                "a secure member recognizes the others by their SPIFFE IDs; remove 'peer-cert-allowed-cn' and \
                 'peer-cert-allowed-hostname'"
                    .to_owned(),
            );
        }
        let files = Files::in_directory(&self.data_dir);
        for port in [&mut self.tls.client, &mut self.tls.peer] {
            port.cert = Some(files.member.clone());
            port.key = Some(files.member.clone());
            port.ca = Some(files.ca.clone());
        }
        self.tls.peer.uri_prefix = Some(MEMBER_URI_PREFIX.to_owned());
        self.require_tls("a secure member")
    }

    /// Turns on TLS on an edge node's addresses. The caller fills in `tls.client.issued` once it has enrolled.
    ///
    /// # Errors
    /// One sentence, if another setting contradicts that.
    pub fn make_secure_edge(&mut self) -> Result<(), String> {
        let client = &mut self.tls.client;
        if client.has_certificate()
            || client.key.is_some()
            || client.ca.is_some()
            || client.allow_plaintext
        {
            return Err(
                "an edge node with a join token gets its certificate from the cluster and accepts only TLS; remove \
                 'cert-file', 'key-file', 'trusted-ca-file' and 'allow-plaintext'"
                    .to_owned(),
            );
        }
        client.issued = Some(Issued::default());
        self.require_tls("an edge node with a join token")
    }

    fn require_tls(&mut self, server: &str) -> Result<(), String> {
        self.tls.client.cert_optional = true;
        self.tls.client.cert_auth = true;
        self.tls.client.closes_at_expiry = true;
        self.secure.enabled = true;
        self.settle_schemes();
        let listed = self.listen_client.iter().chain(&self.listen_peer);
        let listed = listed.filter(|address| address.transport() != Transport::Tls);
        let advertised = self
            .advertise_client
            .iter()
            .filter(|url| !url.starts_with("https://"));
        let mut plaintext = listed
            .map(|one| format!("http://{}", one.as_str()))
            .chain(advertised.cloned());
        match plaintext.next() {
            Some(url) => Err(format!(
                "{server} accepts only TLS, but has the address {url}; use https://"
            )),
            None => Ok(()),
        }
    }

    /// Takes the role that a join token is for.
    ///
    /// # Errors
    /// One sentence, if `--role` or `--roles` contradicts it. Nothing is changed then.
    pub fn adopt_role(&mut self, name: &str) -> Result<(), String> {
        if name == JoinToken::EDGE {
            return Err(
                "the join token is for edge nodes; run 'quorate edge', or create a member's token with 'quorate token \
                 create'"
                    .to_owned(),
            );
        }
        let role = Role::from_str(name, false)
            .map_err(|_| "the join token is for a role that this release lacks; use a newer one")?;
        let duties_differ = self.duties.is_some() && self.has_duty(Duty::Voter) != role.may_vote();
        if duties_differ || self.secure.role.is_some_and(|given| given != role) {
            return Err(format!(
                "the join token is for the role {name}, which --role or --roles contradicts; remove the flag, or \
                 create another token with 'quorate token create --role ROLE'"
            ));
        }
        self.role = role;
        Ok(())
    }
}
