//! The names of a client's cache files. Clients share a file only if the servers would give them the same response.

use std::collections::HashMap;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_tls::{Certificate, read_certificates, uri_names};
use quorate_types::ServiceKey;
use secrecy::ExposeSecret;

use crate::builder::Options;
use crate::security::Authentication;

const VIEW: &str = ".view";
const POLICY: &str = ".policy";
const CONFIG: &str = ".config";
const HASH_DIGITS: usize = 32;

/// The file of one view, policy or configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileName {
    pub(super) own: String,
    /// The name up to release 0.5.0, which is read until the file has been written under its own.
    pub(super) former: String,
}

#[derive(Debug)]
pub(crate) struct Names {
    /// The cluster and the identity. The endpoints stand for the cluster, whose id is unknown while it is down.
    scope: String,
    /// The same in the former names of configurations. Those of views and policies had none.
    former_scope: String,
    selectors: HashMap<String, String>,
}

impl Names {
    pub(super) fn new(options: &Options) -> Self {
        let mut endpoints = options.endpoints.clone();
        endpoints.sort_unstable();
        endpoints.dedup();
        let endpoints = endpoints.join(",");
        let tls = options.tls.clone().unwrap_or_default();
        let (former_user, user) = match (&options.authentication, &tls.cert) {
            (Authentication::Password(user, _), _) => (format!("user {user}"), None),
            (Authentication::Token(token), _) => {
                ("token".to_owned(), Some(bearer(token.expose_secret())))
            }
            (Authentication::None, Some(path)) => {
                (format!("certificate {}", path.display()), holder(path))
            }
            (Authentication::None, None) => (String::new(), None),
        };
        let user = user.as_ref().unwrap_or(&former_user);
        let server_name = tls.server_name.unwrap_or_default();
        // Another account could not read this one's files, but could replace them.
        #[cfg(unix)]
        let account = rustix::process::geteuid().as_raw();
        #[cfg(not(unix))]
        let account = 0;
        Self {
            scope: format!("{endpoints}\0{server_name}\0{account}\0{user}"),
            former_scope: format!("{endpoints}\0{former_user}"),
            selectors: options.selectors.clone(),
        }
    }

    pub(crate) fn view(&self, service: &ServiceKey) -> FileName {
        let selector = self.selectors.get(service.name());
        self.of_service(service, selector.map_or("", String::as_str), VIEW)
    }

    pub(crate) fn policy(&self, service: &ServiceKey) -> FileName {
        self.of_service(service, "", POLICY)
    }

    /// A reader that checks values has its own file, so that one that accepts anything does not replace its last good values.
    pub(crate) fn config(&self, prefix: &str, json: bool, validated: bool) -> FileName {
        let name = |scope| {
            let key = format!("{scope}\0{json}\0{validated}\0{prefix}");
            safe_name(prefix.trim_matches('/'), &key, CONFIG)
        };
        FileName {
            own: name(&self.scope),
            former: name(&self.former_scope),
        }
    }

    fn of_service(&self, service: &ServiceKey, selector: &str, extension: &str) -> FileName {
        let (namespace, name) = (service.namespace(), service.name());
        let label = format!("{namespace}.{name}");
        let key = format!("{namespace}\0{name}");
        let scoped = format!("{}\0{key}\0{selector}", self.scope);
        FileName {
            own: safe_name(&label, &scoped, extension),
            former: safe_name(&label, &key, extension),
        }
    }
}

/// The claims that name a JWT's user, which outlast a renewal. Any other token stands for itself.
fn bearer(token: &str) -> String {
    let named = || {
        let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
        let claims: serde_json::Value = serde_json::from_slice(&payload).ok()?;
        let names = ["iss", "sub", "username"].map(|claim| claims[claim].as_str());
        (names[1].or(names[2])).map(|_| format!("bearer {names:?}"))
    };
    named().unwrap_or_else(|| format!("token {token}"))
}

/// The names in a certificate, which outlast a renewal. Its path may be the same in every container.
fn holder(path: &Path) -> Option<String> {
    let chain = read_certificates(path).ok()?;
    let leaf = chain.first()?;
    let name = Certificate::parse(leaf)?.common_name;
    Some(format!("holder {name:?} {:?}", uri_names(leaf)))
}

/// A name that no input can turn into a path: the harmless characters of `label`, then a hash of `key`.
fn safe_name(label: &str, key: &str, extension: &str) -> String {
    let readable: String = label
        .chars()
        .map(|c| match c {
            'a'..='z' | 'A'..='Z' | '0'..='9' | '.' | '_' | '-' => c,
            _ => '_',
        })
        .take(80)
        .collect();
    let hash = xxhash_rust::xxh3::xxh3_128(key.as_bytes());
    format!("{readable}-{hash:0HASH_DIGITS$x}{extension}")
}

/// Whether a name begins like that of a cache file, as those of temporary files do too.
pub(super) fn is_of_cache(name: &str) -> bool {
    let rest = name.rsplit_once('-').map_or("", |(_, rest)| rest);
    rest.split_at_checked(HASH_DIGITS)
        .is_some_and(|(hash, rest)| {
            hash.bytes().all(|digit| digit.is_ascii_hexdigit())
                && [VIEW, POLICY, CONFIG]
                    .iter()
                    .any(|end| rest.starts_with(end))
        })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::security::Password;
    use crate::{Builder, Client};

    fn names(builder: Builder, authentication: Authentication) -> Names {
        let mut options = builder.options;
        options.authentication = authentication;
        Names::new(&options)
    }

    fn jwt(claims: &str) -> Authentication {
        Authentication::Token(format!("e30.{}.x", URL_SAFE_NO_PAD.encode(claims)).into())
    }

    #[test]
    fn clusters_identities_and_selectors_do_not_share_a_file() {
        let at = |endpoints: &[&str]| Client::builder().endpoints(endpoints.to_vec());
        let user = |name: &str| Authentication::Password(name.into(), Password::Given("x".into()));
        let web = ServiceKey::new("", "web").unwrap();
        let all = [
            names(at(&["a:1", "b:1"]), user("ann")),
            names(at(&["c:1"]), user("ann")),
            names(at(&["c:1"]), user("bob")),
            names(at(&["c:1"]), jwt(r#"{"sub": "ann", "exp": 1}"#)),
            names(at(&["c:1"]), jwt(r#"{"sub": "bob", "exp": 1}"#)),
            names(at(&["c:1"]), Authentication::Token("opaque.1".into())),
            names(at(&["c:1"]), Authentication::Token("opaque.2".into())),
        ];
        let files = all.iter().flat_map(|names| {
            let configs = ["app/", "/app/"].map(|prefix| names.config(prefix, true, true));
            [names.view(&web), names.policy(&web)]
                .into_iter()
                .chain(configs)
        });
        assert_eq!(
            files.map(|file| file.own).collect::<HashSet<_>>().len(),
            4 * all.len()
        );

        let selecting = names(at(&["c:1"]).selector("web", "zone=a"), user("ann"));
        assert_ne!(selecting.view(&web), all[1].view(&web));
        let reordered = names(at(&["b:1", "a:1"]), user("ann"));
        assert_eq!(reordered.view(&web), all[0].view(&web));
        let renewed = names(at(&["c:1"]), jwt(r#"{"sub": "ann", "exp": 2}"#));
        assert_eq!(renewed.view(&web), all[3].view(&web));
    }

    /// With another name, a program that is upgraded during an outage would lack its cache.
    #[test]
    fn the_names_do_not_change_unnoticed() {
        let builder = Client::builder().endpoints(["b:1", "a:1"]);
        let mut names = names(builder.selector("web", "zone=a"), jwt(r#"{"sub": "ann"}"#));
        let account = format!("\0{}\0", rustix::process::geteuid().as_raw());
        names.scope = names.scope.replace(&account, "\x001000\0");
        let web = ServiceKey::new("", "web").unwrap();
        let files = [
            names.view(&web),
            names.policy(&web),
            names.config("app/", true, false),
        ];
        assert_eq!(
            files.map(|file| file.own),
            [
                "default.web-702de04dc49c48aab31702e09faf8d8a.view",
                "default.web-1b51ac632f3f09787a573f7ccbceb384.policy",
                "app-3d2e97f0ed93ffcf708ad494209ad3dc.config"
            ]
        );
    }

    #[test]
    fn a_certificate_counts_by_its_names() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let issue = |name: &str| {
            let mut parameters = rcgen::CertificateParams::default();
            (parameters.distinguished_name).push(rcgen::DnType::CommonName, name);
            let issued = parameters.self_signed(&rcgen::KeyPair::generate().unwrap());
            std::fs::write(&path, issued.unwrap().pem()).unwrap();
            holder(&path).unwrap()
        };
        assert_eq!(issue("ann"), issue("ann"));
        assert_ne!(issue("ann"), issue("bob"));
    }

    #[test]
    fn names_cannot_leave_the_directory_or_meet() {
        let names = names(Client::builder(), Authentication::None);
        let name = |namespace: &str, name: &str| {
            names.view(&ServiceKey::new(namespace, name).unwrap()).own
        };
        let traversal = name("default", "a/../../../etc/passwd");
        assert!(!traversal.contains('/') && !traversal.starts_with('.') && is_of_cache(&traversal));
        assert!(!names.config("../../x/", false, false).own.contains('/'));
        assert_ne!(name("a.b", "c"), name("a", "b.c"));
        assert_ne!(name("", "a/b"), name("", "a_b"));
        assert!(!name("", "web").eq_ignore_ascii_case(&name("", "WEB")));
        let longest = "x".repeat(255);
        assert!(name(&longest, &longest).len() < 128);
    }
}
