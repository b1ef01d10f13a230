//! How members that are not named find each other.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_tls::ClientOptions;

use super::ServeArguments;
use super::cluster::{PeerUrl, Role};

/// The members that found a cluster, by a list in another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenDiscovery {
    /// Where that one serves clients; at least one.
    pub endpoints: Vec<PeerUrl>,
    /// Which list.
    pub token: String,
    /// What becomes of a member that came too late.
    pub fallback: Fallback,
    pub(crate) access: DiscoveryAccess,
}

/// The initial members, by a directory in the v2 keys API of another cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Discovery {
    /// As the user gave it; not empty.
    pub url: String,
    pub fallback: Fallback,
    pub access: DiscoveryAccess,
}

impl V2Discovery {
    pub(super) fn of(settings: &ServeArguments) -> Option<Self> {
        let default = match settings.from_etcd {
            true => Fallback::Proxy,
            false => Fallback::Exit,
        };
        Some(Self {
            url: settings.discovery.clone().filter(|url| !url.is_empty())?,
            fallback: settings.discovery_fallback.unwrap_or(default),
            access: DiscoveryAccess::of(settings),
        })
    }
}

/// TLS and the login for the discovery service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiscoveryAccess {
    pub tls: ClientOptions,
    /// Whether the settings ask for TLS, whatever the endpoints' scheme.
    wants_tls: bool,
    /// For etcd, only the scheme turns TLS on.
    from_etcd: bool,
    user: String,
    password: Password,
    password_file: PathBuf,
}

/// The value of etcd's `--discovery-password`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Password(pub(super) String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

impl DiscoveryAccess {
    /// The user and the password, if there is a user.
    pub fn login(&self) -> Result<Option<(String, String)>, String> {
        if self.user.is_empty() {
            return Ok(None);
        }
        let password = if self.password_file.as_os_str().is_empty() {
            self.password.0.clone()
        } else {
            let password =
                super::open(&self.password_file).and_then(quorate_types::input::text::secret);
            password
                .map_err(|error| format!("cannot read {}: {error}", self.password_file.display()))?
        };
        Ok(Some((self.user.clone(), password)))
    }

    pub(super) fn of(settings: &ServeArguments) -> Self {
        let given = &settings.tls;
        let tls = ClientOptions {
            ca: given.discovery_cacert.clone(),
            cert: given.discovery_cert.clone(),
            key: given.discovery_key.clone(),
            server_name: Some(settings.etcd.discovery_server_name.clone())
                .filter(|name| !name.is_empty()),
            insecure_skip_verify: given.discovery_insecure_skip_tls_verify.unwrap_or_default(),
        };
        Self {
            wants_tls: tls != ClientOptions::default()
                || given.discovery_insecure_transport == Some(false),
            tls,
            from_etcd: settings.from_etcd,
            user: settings.discovery_user.clone().unwrap_or_default(),
            password: settings.discovery_password.clone(),
            password_file: settings.discovery_password_file.clone().unwrap_or_default(),
        }
    }
}

/// What becomes of a member when the cluster has all its founders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Fallback {
    /// Exit with an error
    #[default]
    Exit,
    /// Join as a learner
    Learner,
    /// Join as a proxy
    Proxy,
}

impl TokenDiscovery {
    /// What the settings say. An empty text or list is none, as in etcd.
    ///
    /// # Errors
    /// When they say half of it.
    pub(super) fn of(settings: &ServeArguments) -> Result<Option<Self>, String> {
        let endpoints = settings.discovery_endpoints.clone().unwrap_or_default();
        let token = settings.discovery_token.clone().unwrap_or_default();
        if token.contains('/') && !settings.from_etcd {
            return Err("'discovery-token' must not contain '/'".to_owned());
        }
        match (endpoints.is_empty(), token.is_empty()) {
            (true, true) => Ok(None),
            (false, false) => Ok(Some(Self {
                endpoints,
                token,
                fallback: settings.discovery_fallback.unwrap_or_default(),
                access: DiscoveryAccess::of(settings),
            })),
            _ => Err("'discovery-endpoints' and 'discovery-token' must be set together".to_owned()),
        }
    }

    /// A client of the discovery service. To the SDK, an empty option is none.
    pub fn client(&self) -> quorate::Builder {
        let access = &self.access;
        let client = quorate::Client::builder()
            .user(&access.user)
            .password(&access.password.0)
            .password_file(&access.password_file);
        let has_https = self.endpoints.iter().any(|url| *url == url.with_tls());
        if !has_https && (!access.wants_tls || access.from_etcd) {
            if access.wants_tls {
                tracing::warn!(
                    "the TLS flags for discovery have no effect; for TLS, write --discovery-endpoints with https://"
                );
            }
            return client.endpoints(self.endpoints.iter().map(PeerUrl::as_str));
        }
        let tls = access.tls.clone();
        let client = client
            .endpoints(self.endpoints.iter().map(|url| url.with_tls().to_string()))
            .tls_server_name(tls.server_name.unwrap_or_default())
            .tls_ca(tls.ca.unwrap_or_default())
            .tls_cert(tls.cert.unwrap_or_default())
            .tls_key(tls.key.unwrap_or_default());
        if tls.insecure_skip_verify {
            client.skip_tls_verification()
        } else {
            client
        }
    }
}

impl Fallback {
    /// As what a member joins; `None`: it doesn't.
    pub fn role(self) -> Option<Role> {
        match self {
            Self::Exit => None,
            Self::Learner => Some(Role::Learner),
            Self::Proxy => Some(Role::Proxy),
        }
    }
}

/// The members that found a cluster, by SRV records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvDiscovery {
    /// Where the records are, without a dot at its end.
    pub domain: String,
    /// What comes behind the service's name: several clusters can share a domain.
    pub suffix: Option<String>,
    /// The DNS server to ask; `None`: those of the system.
    pub server: Option<SocketAddr>,
}

impl SrvDiscovery {
    /// What the settings say; nothing without a domain. An empty text is none, as in etcd.
    pub(super) fn of(settings: &ServeArguments) -> Option<Self> {
        let domain = settings.discovery_srv.as_ref()?.trim_end_matches('.');
        let suffix = settings.discovery_srv_name.clone();
        (!domain.is_empty()).then_some(Self {
            domain: domain.to_owned(),
            suffix: suffix.filter(|suffix| !suffix.is_empty()),
            server: settings.discovery_dns,
        })
    }

    /// The names that have the records for members with or without TLS; the first one that has any counts.
    pub fn questions(&self, tls: bool) -> [String; 2] {
        ["quorate-server", "etcd-server"].map(|service| {
            let ssl = if tls { "-ssl" } else { "" };
            let suffix = self.suffix.as_ref();
            let suffix = suffix.map_or_else(String::new, |suffix| format!("-{suffix}"));
            format!("_{service}{ssl}{suffix}._tcp.{}.", self.domain)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_has_a_place_and_a_token() {
        let of = |endpoints: &[&str], token: &str| {
            let endpoints = endpoints.iter().map(|url| url.parse().unwrap());
            TokenDiscovery::of(&ServeArguments {
                discovery_endpoints: Some(endpoints.collect()),
                discovery_token: Some(token.to_owned()),
                ..ServeArguments::default()
            })
        };
        let found = of(&["h:1"], "t").unwrap().unwrap();
        assert_eq!(found.fallback.role(), None);
        assert_eq!(of(&[], ""), Ok(None));
        for (endpoints, token) in [(&["h:1"][..], ""), (&[][..], "t"), (&["h:1"][..], "a/b")] {
            assert!(of(endpoints, token).is_err(), "{token}");
        }
    }

    #[test]
    fn records_are_asked_for_as_etcd_names_them() {
        let of = |domain: &str, suffix: Option<&str>| {
            SrvDiscovery::of(&ServeArguments {
                discovery_srv: Some(domain.to_owned()),
                discovery_srv_name: suffix.map(str::to_owned),
                ..ServeArguments::default()
            })
        };
        let plain = ["_quorate-server._tcp.x.org.", "_etcd-server._tcp.x.org."];
        assert_eq!(of("x.org", None).unwrap().questions(false), plain);
        assert_eq!(of("x.org.", Some("")).unwrap().questions(false), plain);
        let named = of("x.org", Some("east")).unwrap().questions(false);
        assert_eq!(named[1], "_etcd-server-east._tcp.x.org.");
        let secure = of("x.org", Some("east")).unwrap().questions(true);
        assert_eq!(secure[1], "_etcd-server-ssl-east._tcp.x.org.");
        assert_eq!(of("", Some("east")), None);
        assert_eq!(SrvDiscovery::of(&ServeArguments::default()), None);
    }
}
