//! The settings of single sign-on, and of logins with the tokens of Kubernetes service accounts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_server_base::address::confidential_url;
use quorate_tls::{ClientOptions, Connector};
use quorate_types::input;
use url::Url;

use crate::arguments::section;
use crate::values::OptionalBool;

const DEFAULT_SESSION_TTL: Duration = Duration::from_secs(8 * 3600);

section! {
    SsoArguments, "Single sign-on";
    /// OpenID Connect provider with which people log in to the console and the command line, exactly as its tokens name
    /// it. Use the same value on every member [default: none]
    #[arg(env = "QUORATE_OIDC_ISSUER", value_name = "URL")]
    oidc_issuer: String,

    /// This cluster's client ID at the provider
    #[arg(env = "QUORATE_OIDC_CLIENT_ID", value_name = "ID")]
    oidc_client_id: String,

    /// File with the client secret, which is read for each login [default: none, for a public client]
    #[arg(env = "QUORATE_OIDC_CLIENT_SECRET_FILE", value_name = "FILE")]
    oidc_client_secret_file: PathBuf,

    /// PEM file with the CAs that verify the provider [default: the system's CAs]
    #[arg(env = "QUORATE_OIDC_CA_FILE", value_name = "FILE")]
    oidc_ca_file: PathBuf,

    /// Comma-separated scopes to request beside openid [default: email, profile, and groups if the provider lists it]
    #[arg(env = "QUORATE_OIDC_SCOPES", value_name = "SCOPE", value_delimiter = ',')]
    oidc_scopes: Vec<String>,

    /// Claim of the ID token, or else of UserInfo, that names a person [default: email]
    #[arg(env = "QUORATE_OIDC_USER_CLAIM", value_name = "CLAIM")]
    oidc_user_claim: String,

    /// Accept an email address as a name only if the claim email_verified, or Entra ID's xms_edov, is true [default: reject it
    /// only if email_verified is false]
    #[arg(env = "QUORATE_OIDC_REQUIRE_VERIFIED_EMAIL", optional_bool())]
    oidc_require_verified_email: bool,

    /// Claim that lists a person's groups; dots lead into a nested claim [default: groups]
    #[arg(env = "QUORATE_OIDC_GROUPS_CLAIM", value_name = "CLAIM")]
    oidc_groups_claim: String,

    /// How long a person stays logged in. Use does not extend it [default: 8h]
    #[arg(env = "QUORATE_OIDC_SESSION_TTL", value_name = "DURATION", value_parser = crate::auth::token_ttl)]
    oidc_session_ttl: Duration,

    /// Issuer of the Kubernetes service account tokens with which workloads log in: the value of kube-apiserver's flag of
    /// this name [default: none]
    #[arg(env = "QUORATE_SERVICE_ACCOUNT_ISSUER", value_name = "URL")]
    service_account_issuer: String,

    /// Audience that such a token must have [default: quorate]
    #[arg(env = "QUORATE_SERVICE_ACCOUNT_AUDIENCE", value_name = "NAME")]
    service_account_audience: String,

    /// URL of that issuer's keys [default: the one in its discovery document]
    #[arg(env = "QUORATE_SERVICE_ACCOUNT_KEYS_URL", value_name = "URL")]
    service_account_keys_url: String,

    /// PEM file with the CAs that verify that issuer [default: the system's CAs]
    #[arg(env = "QUORATE_SERVICE_ACCOUNT_CA_FILE", value_name = "FILE")]
    service_account_ca_file: PathBuf,

    /// File with a bearer token for fetching the keys, which an API server requires [default: none]
    #[arg(env = "QUORATE_SERVICE_ACCOUNT_TOKEN_FILE", value_name = "FILE")]
    service_account_token_file: PathBuf,
}

/// The systems that vouch for users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SsoOptions {
    pub oidc: Option<OidcOptions>,
    pub service_accounts: Option<IssuerOptions>,
}

/// An issuer of JWTs, and how to fetch its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuerOptions {
    /// The claim `iss` of its tokens.
    pub name: String,
    /// For OpenID Connect, the client ID.
    pub audience: String,
    pub keys: KeySource,
    pub tls: ClientOptions,
    pub token_file: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// The URL of a discovery document.
    Discovery(Url),
    /// The URL of a JWK set.
    Keys(Url),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcOptions {
    pub issuer: IssuerOptions,
    pub client_secret_file: Option<PathBuf>,
    pub scopes: Option<Vec<String>>,
    pub user_claim: String,
    pub requires_verified_email: bool,
    pub groups_claim: String,
    pub session_ttl: Duration,
}

impl SsoOptions {
    pub(crate) fn of(settings: &SsoArguments) -> Result<Self, String> {
        Ok(Self {
            oidc: oidc(settings)?,
            service_accounts: service_accounts(settings)?,
        })
    }
}

fn oidc(settings: &SsoArguments) -> Result<Option<OidcOptions>, String> {
    let (name, audience) = match (text(&settings.oidc_issuer), text(&settings.oidc_client_id)) {
        (None, None) => return Ok(None),
        (Some(name), Some(audience)) => (name, audience),
        _ => return Err("'oidc-issuer' and 'oidc-client-id' must be set together".to_owned()),
    };
    let scopes = settings.oidc_scopes.as_ref().map(|scopes| {
        let words = scopes.iter().flat_map(|scope| scope.split_whitespace());
        words.map(str::to_owned).collect()
    });
    Ok(Some(OidcOptions {
        issuer: IssuerOptions {
            keys: discovery("oidc-issuer", &name)?,
            name,
            audience,
            tls: tls("oidc-ca-file", &settings.oidc_ca_file)?,
            token_file: None,
        },
        client_secret_file: secret("oidc-client-secret-file", &settings.oidc_client_secret_file)?,
        scopes,
        user_claim: text(&settings.oidc_user_claim).unwrap_or_else(|| "email".to_owned()),
        requires_verified_email: settings.oidc_require_verified_email.unwrap_or_default(),
        groups_claim: text(&settings.oidc_groups_claim).unwrap_or_else(|| "groups".to_owned()),
        session_ttl: settings.oidc_session_ttl.unwrap_or(DEFAULT_SESSION_TTL),
    }))
}

fn service_accounts(settings: &SsoArguments) -> Result<Option<IssuerOptions>, String> {
    let keys = text(&settings.service_account_keys_url);
    let Some(name) = text(&settings.service_account_issuer) else {
        return match keys {
            Some(_) => Err("'service-account-keys-url' needs 'service-account-issuer'".to_owned()),
            None => Ok(None),
        };
    };
    Ok(Some(IssuerOptions {
        keys: match keys {
            Some(keys) => KeySource::Keys(url("service-account-keys-url", &keys)?),
            None => discovery("service-account-issuer", &name)?,
        },
        name,
        audience: text(&settings.service_account_audience).unwrap_or_else(|| "quorate".to_owned()),
        tls: tls("service-account-ca-file", &settings.service_account_ca_file)?,
        token_file: secret(
            "service-account-token-file",
            &settings.service_account_token_file,
        )?,
    }))
}

/// Reads a file that holds one secret. The error does not quote it.
pub fn read_secret(path: &Path) -> Result<String, String> {
    match crate::open(path).and_then(input::text::secret) {
        Ok(text) if text.trim().is_empty() => Err(format!("{} is empty", path.display())),
        Ok(text) => Ok(text.trim().to_owned()),
        Err(why) => Err(format!("cannot read {}: {why}", path.display())),
    }
}

fn text(value: &Option<String>) -> Option<String> {
    let value = input::trim(value.as_ref()?);
    (!value.is_empty()).then(|| value.to_owned())
}

fn url(flag: &str, text: &str) -> Result<Url, String> {
    confidential_url(text).map_err(|why| format!("invalid '{flag}': {why}"))
}

fn discovery(flag: &str, issuer: &str) -> Result<KeySource, String> {
    let document = format!(
        "{}/.well-known/openid-configuration",
        issuer.trim_end_matches('/')
    );
    url(flag, &document).map(KeySource::Discovery)
}

fn tls(flag: &str, ca: &Option<PathBuf>) -> Result<ClientOptions, String> {
    let options = ClientOptions {
        ca: ca.clone(),
        ..ClientOptions::default()
    };
    Connector::new(&options).map_err(|error| format!("invalid '{flag}': {}", error.message()))?;
    Ok(options)
}

fn secret(flag: &str, file: &Option<PathBuf>) -> Result<Option<PathBuf>, String> {
    let read = file.as_deref().map(read_secret).transpose();
    read.map_err(|why| format!("invalid '{flag}': {why}"))?;
    Ok(file.clone())
}
