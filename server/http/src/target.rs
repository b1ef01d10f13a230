//! The server and the login that a URL names.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::percent_decode_str;
use url::{Host, Position, Url};

use crate::Error;

/// The server that an `http://` or `https://` URL names.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Target {
    /// `HOST:PORT`.
    pub address: String,
    /// The `Host` header, which omits a default port.
    pub authority: String,
    pub is_tls: bool,
    /// The URL's user and password.
    pub login: Option<(String, String)>,
}

impl Target {
    /// `None` for any other kind of URL.
    pub fn of(url: &Url) -> Option<Self> {
        let ("http" | "https", Some(host), Some(port)) =
            (url.scheme(), url.host_str(), url.port_or_known_default())
        else {
            return None;
        };
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let (user, password) = (url.username(), url.password().unwrap_or_default());
        Some(Self {
            address: format!("{host}:{port}"),
            authority: url[Position::BeforeHost..Position::AfterPort].to_owned(),
            is_tls: url.scheme() == "https",
            login: (!user.is_empty()).then(|| (decoded(user), decoded(password))),
        })
    }

    pub(crate) fn scheme(&self) -> &'static str {
        if self.is_tls { "https" } else { "http" }
    }

    /// The URL of `address`.
    pub(crate) fn origin(&self) -> Result<Url, Error> {
        let (host, port) = self.address.rsplit_once(':').unwrap_or_default();
        // The host is parsed alone, so that none of it passes for a login or a path.
        let url = Host::parse(host)
            .and_then(|host| Url::parse(&format!("{}://{host}:{port}", self.scheme())));
        url.map_err(|error| Error::Permanent(format!("cannot connect: {error}")))
    }

    /// An IPv6 address loses its brackets.
    pub(crate) fn host_and_port(&self) -> (&str, &str) {
        let (host, port) = self.address.rsplit_once(':').unwrap_or_default();
        (host.trim_matches(['[', ']']), port)
    }
}

/// The `Authorization` header for a user and password.
pub fn basic((user, password): &(String, String)) -> String {
    let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
    format!("Basic {encoded}")
}
