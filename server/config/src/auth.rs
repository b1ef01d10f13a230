//! The settings of tokens and password hashes, in etcd's syntax.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use quorate_types::input;

use super::ServeArguments;
use super::sso::SsoOptions;
use super::values::cause;

const METHODS: [&str; 13] = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA",
    "HS256", "HS384", "HS512",
];

/// How a member hashes passwords and issues tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthOptions {
    /// `None`: simple tokens.
    pub jwt: Option<JwtOptions>,
    /// How long a simple token stays valid while it is not used.
    pub token_ttl: Duration,
    pub bcrypt_cost: u32,
    /// `--expect-auth`: an empty data directory does not mean that the cluster has no users.
    pub is_expected: bool,
    pub sso: SsoOptions,
}

impl Default for AuthOptions {
    fn default() -> Self {
        Self {
            jwt: None,
            token_ttl: Duration::from_secs(300),
            bcrypt_cost: 10,
            is_expected: false,
            sso: SsoOptions::default(),
        }
    }
}

/// The value of `--auth-token jwt,...`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JwtOptions {
    /// The `alg` of a token's header.
    pub method: &'static str,
    pub public_key: Option<PathBuf>,
    pub private_key: Option<PathBuf>,
    pub ttl: Duration,
}

pub(super) fn options(settings: &ServeArguments) -> Result<AuthOptions, String> {
    let default = AuthOptions::default();
    Ok(AuthOptions {
        jwt: settings.auth_token.clone().and_then(|kind| kind.0),
        token_ttl: settings.auth_token_ttl.unwrap_or(default.token_ttl),
        bcrypt_cost: settings.bcrypt_cost.unwrap_or(default.bcrypt_cost),
        is_expected: settings.expect_auth.unwrap_or(false),
        sso: SsoOptions::of(&settings.sso)?,
    })
}

/// `simple`, or `jwt` with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenKind(Option<JwtOptions>);

impl FromStr for TokenKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = input::list(text);
        match parts.next() {
            Some(kind) if input::is_name(kind, "jwt") => {}
            Some(kind) if !input::is_name(kind, "simple") => {
                return Err(
                    "expected 'simple' or 'jwt,sign-method=METHOD,priv-key=FILE'".to_owned(),
                );
            }
            _ => return Ok(Self(None)),
        }
        let mut options = BTreeMap::new();
        for part in parts {
            let pair = part
                .split_once('=')
                .map(|(name, value)| (name.trim(), value.trim()));
            match pair {
                Some((name @ ("sign-method" | "pub-key" | "priv-key" | "ttl"), value)) => {
                    if options.insert(name, value).is_some() {
                        return Err(format!("{name} is given twice"));
                    }
                }
                _ => {
                    return Err(
                        "the options of jwt are sign-method=, priv-key=, pub-key= and ttl="
                            .to_owned(),
                    );
                }
            }
        }
        options.retain(|_, value| !value.is_empty());
        let given = options.get("sign-method").copied().unwrap_or_default();
        let method = METHODS
            .into_iter()
            .find(|name| name.eq_ignore_ascii_case(given));
        Ok(Self(Some(JwtOptions {
            method: method
                .ok_or_else(|| format!("sign-method must be one of {}", METHODS.join(", ")))?,
            public_key: options.get("pub-key").map(PathBuf::from),
            private_key: options.get("priv-key").map(PathBuf::from),
            ttl: options
                .get("ttl")
                .map_or(Ok(AuthOptions::default().token_ttl), |text| token_ttl(text))?,
        })))
    }
}

/// A number alone counts seconds, as in etcd.
pub(super) fn token_ttl(text: &str) -> Result<Duration, String> {
    let second = Duration::from_secs(1);
    let ttl = input::duration(text, Some(second)).map_err(cause)?;
    if ttl < second {
        return Err("a token must last at least 1s".to_owned());
    }
    Ok(ttl)
}

pub(super) fn bcrypt_cost(text: &str) -> Result<u32, String> {
    match input::count(text).map_err(cause)? {
        cost @ 4..=31 => Ok(cost),
        _ => Err("the cost must be between 4 and 31".to_owned()),
    }
}

/// etcd takes its default in the place of a cost that is out of range.
pub(super) fn etcd_bcrypt_cost(text: &str) -> Result<Option<u32>, String> {
    input::count::<u64>(text).map_err(cause)?;
    Ok(bcrypt_cost(text).ok())
}
