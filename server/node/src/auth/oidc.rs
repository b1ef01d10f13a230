//! The authorization code flow of OpenID Connect, with PKCE.
//!
//! A member keeps nothing about a login in progress, so any member can finish it. The client keeps the `state`, which it
//! compares itself, and the PKCE verifier, from which the nonce is derived.

use std::time::Duration;

use http::Method;
use parking_lot::Mutex;
use quorate_auth::Person;
use quorate_proto::v1::IssuerReport;
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{ServiceError, from_code, too_many_requests};
use quorate_server_base::turns::Turns;
use quorate_server_config::sso::OidcOptions;
use quorate_types::ErrorCode;
use serde_json::Value;
use tokio::sync::Semaphore;
use url::form_urlencoded::byte_serialize;

use super::claims::{needs_user_info, person, strings};
use super::issuer::{self, Issuer, MAX_FAILURE_CHARS, endpoint, secret};
use super::jwks::Rejection;
use super::passwords::{LoginSource, network};
use super::tokens::{random_text, sha256};

/// Requests to the provider's token endpoint at once. Each address has one of them.
const MAX_EXCHANGES: usize = 8;
/// Waiting logins of one address.
const MAX_PER_ADDRESS: usize = 64;
/// An address makes at most one request to the provider in this time.
const EXCHANGE_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout of the UserInfo request. Together with the code exchange, it is shorter than `quorate login` waits.
const USER_INFO_TIMEOUT: Duration = Duration::from_secs(4);

pub struct Oidc {
    options: OidcOptions,
    issuer: Issuer,
    by_address: Turns,
    exchanges: Semaphore,
    /// Why the latest code exchange failed, unless the client's authorization code was the cause.
    failure: Mutex<Option<String>>,
}

/// A login that has begun.
pub struct Authorization {
    /// The provider's page.
    pub url: String,
    pub state: String,
    pub verifier: String,
}

/// The authorization code from the provider's redirect, with the values needed to exchange it for tokens.
pub struct Grant {
    pub code: String,
    pub verifier: String,
    pub redirect_uri: String,
}

impl Oidc {
    pub(super) fn new(options: &OidcOptions) -> Self {
        Self {
            options: options.clone(),
            // Its keys are not saved: no login works while the provider is down.
            issuer: Issuer::new(&options.issuer, None),
            failure: Mutex::default(),
            by_address: Turns::new(MAX_PER_ADDRESS),
            exchanges: Semaphore::new(MAX_EXCHANGES),
        }
    }

    pub fn session_ttl(&self) -> Duration {
        self.options.session_ttl
    }

    pub(super) fn report(&self) -> IssuerReport {
        let options = &self.options;
        let mut settings = vec![
            format!("--oidc-client-id={}", options.issuer.audience),
            format!("--oidc-user-claim={}", options.user_claim),
            format!("--oidc-groups-claim={}", options.groups_claim),
        ];
        settings.extend(
            options
                .requires_verified_email
                .then(|| "--oidc-require-verified-email=true".to_owned()),
        );
        let scopes = options.scopes.iter();
        settings.extend(scopes.map(|scopes| format!("--oidc-scopes={}", scopes.join(","))));
        let unusable = self.issuer.cached().and_then(|published| {
            let mut fields = ["authorization_endpoint", "token_endpoint"].into_iter();
            fields.find_map(|field| endpoint(&published.discovery, field).err())
        });
        let keys = self.issuer.report();
        IssuerReport {
            name: keys.name,
            settings,
            fetch_failure: keys.fetch_failure.or(unusable),
            login_failure: self.failure.lock().clone(),
            ..IssuerReport::default()
        }
    }

    /// The provider checks `redirect_uri` against those that are registered for the client.
    pub async fn begin(&self, redirect_uri: &str) -> Result<Authorization, ServiceError> {
        let published = self.issuer.published().await?;
        let url = endpoint(&published.discovery, "authorization_endpoint");
        let mut url = url.map_err(ServiceError::failed_precondition)?;
        let mut scopes = vec!["openid"];
        match &self.options.scopes {
            Some(chosen) => scopes.extend(
                chosen
                    .iter()
                    .map(String::as_str)
                    .filter(|one| *one != "openid"),
            ),
            None => {
                // Some providers reject a scope that they do not know.
                let has_groups =
                    strings(&published.discovery["scopes_supported"]).any(|one| one == "groups");
                scopes.extend(["email", "profile"]);
                scopes.extend(has_groups.then_some("groups"));
            }
        }
        let (state, verifier) = (random_text()?, random_text()?);
        url.query_pairs_mut()
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.options.issuer.audience)
            .append_pair("redirect_uri", redirect_uri)
            .append_pair("scope", &scopes.join(" "))
            .append_pair("state", &state)
            .append_pair("nonce", &nonce(&verifier))
            .append_pair("code_challenge", &sha256(&verifier))
            .append_pair("code_challenge_method", "S256");
        let url = url.into();
        Ok(Authorization {
            url,
            state,
            verifier,
        })
    }

    /// Exchanges a code for an ID token, and returns the person whom that names.
    pub async fn finish(&self, source: LoginSource, grant: &Grant) -> Result<Person, ServiceError> {
        let (token, access_token) = {
            let place = self.by_address.first(source.address.map(network)).await;
            let _place = place.ok_or_else(too_many_requests)?;
            // Before the request, so that a client cannot skip it by leaving.
            tokio::time::sleep(EXCHANGE_INTERVAL).await;
            let _permit = self.exchanges.acquire().await;
            self.exchange(grant).await?
        };
        let claims = match self.issuer.verify(&token).await {
            Ok(claims) => Ok(claims),
            Err(Rejection::Unavailable) => return Err(self.issuer.unavailable()),
            Err(Rejection::Signature) => {
                Err("is not signed with a public key of the issuer".to_owned())
            }
            Err(Rejection::Claims(why)) => Err(why),
        };
        let rejected = |source, why| {
            from_code(
                ErrorCode::Unauthenticated,
                &format!("the provider's {source} {why}"),
            )
        };
        let claims = claims
            .and_then(|claims| of_this_login(claims, &grant.verifier, &self.options))
            .map_err(|why| rejected("ID token", why))?;
        let info = match access_token.filter(|_| needs_user_info(&claims, &self.options)) {
            Some(access_token) => Box::pin(self.user_info(&claims["sub"], &access_token)).await,
            None => Ok(Value::Null),
        };
        let person = person(&claims, info, &self.options)
            .map_err(|why| rejected("profile of this person", why))?;
        if let Some(why) = &person.why_groups_are_unknown {
            tracing::warn!(user = ?person.user, why, "a person's groups are unknown");
        }
        Ok(person)
    }

    /// Null if the provider has no such endpoint.
    async fn user_info(&self, subject: &Value, access_token: &str) -> Result<Value, String> {
        let published = self.issuer.cached();
        let Some(published) = published.filter(|one| !one.discovery["userinfo_endpoint"].is_null())
        else {
            return Ok(Value::Null);
        };
        let url = endpoint(&published.discovery, "userinfo_endpoint")?;
        let request = issuer::request(Method::GET, &url)
            .authorization(Some(&format!("Bearer {access_token}")))
            .timeout(USER_INFO_TIMEOUT);
        let info = issuer::document(&self.options.issuer, &url, request).await?;
        if info["sub"] != *subject {
            return Err(format!(
                "{url} does not return JSON with the ID token's subject"
            ));
        }
        Ok(info)
    }

    /// Returns the ID token and the access token.
    async fn exchange(&self, grant: &Grant) -> Result<(String, Option<String>), ServiceError> {
        let published = self.issuer.published().await?;
        let url = endpoint(&published.discovery, "token_endpoint");
        let url = url.map_err(ServiceError::failed_precondition)?;
        let id = &*self.options.issuer.audience;
        let secret = secret(&self.options.client_secret_file).await;
        let secret = secret.map_err(|why| self.failed(&why))?;
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", &*grant.code),
            ("redirect_uri", &*grant.redirect_uri),
            ("code_verifier", &*grant.verifier),
        ];
        let methods = &published.discovery["token_endpoint_auth_methods_supported"];
        let takes_basic =
            methods.is_null() || strings(methods).any(|one| one == "client_secret_basic");
        // RFC 6749, section 2.3.1.
        let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
        let basic = secret.as_deref().filter(|_| takes_basic);
        let login = basic.map(|secret| (encoded(id), encoded(secret)));
        if login.is_none() {
            form.push(("client_id", id));
            form.extend(secret.as_deref().map(|secret| ("client_secret", secret)));
        }
        // A repetition is harmless: if the first attempt has spent the code, the provider rejects it.
        let request = issuer::request(Method::POST, &url)
            .login(login.as_ref())
            .form(&form)
            .hiding(secret.as_deref().unwrap_or_default())
            .hiding(&grant.code)
            .hiding(&grant.verifier);
        let response = issuer::send(&self.options.issuer, &request).await;
        let response = response.map_err(|why| self.failed(&format!("{url}: {why}")))?;
        let (status, document) = (response.status, response.json());
        let text = |field: &str| document[field].as_str().map(str::to_owned);
        match (text("id_token"), text("error")) {
            (Some(token), _) if status.is_success() => {
                *self.failure.lock() = None;
                Ok((token, text("access_token")))
            }
            (_, Some(code)) if status.is_client_error() => {
                // Only operators see it. A client could guess the secret by what is left out.
                let description = text("error_description").and_then(|text| request.quote(&text));
                let description = description
                    .map(|text| format!(": {text}"))
                    .unwrap_or_default();
                let code = printable(&code, 64);
                tracing::info!("the provider rejected a login with {code:?}{description}");
                // Anybody can cause the other errors, with a wrong code. Keycloak sends the second for a wrong secret.
                if matches!(&*code, "invalid_client" | "unauthorized_client") {
                    *self.failure.lock() = Some(format!(
                        "{url} rejects the client's ID or secret{description}"
                    ));
                }
                let advice = match &*code {
                    "invalid_grant" => "log in again",
                    _ => {
                        "see the server's log, and check its --oidc-client-id and --oidc-client-secret-file"
                    }
                };
                let why = format!("the provider rejected the login with {code:?}; {advice}");
                Err(from_code(ErrorCode::Unauthenticated, &why))
            }
            // The body may have other tokens.
            _ if status.is_success() => {
                Err(self.failed(&format!("{url}: HTTP status {status}, without an ID token")))
            }
            _ => Err(self.failed(&format!(
                "{url}: HTTP status {}",
                request.explain(&response)
            ))),
        }
    }

    /// Records why an exchange has failed, and returns the error for its client.
    fn failed(&self, why: &str) -> ServiceError {
        let error = printable(why, MAX_FAILURE_CHARS);
        tracing::warn!(error, "cannot get an ID token");
        *self.failure.lock() = Some(error);
        self.issuer.unavailable()
    }
}

/// The checks of an ID token that are left after [`Issuer::verify`]. The error continues "the ID token".
fn of_this_login(claims: Value, verifier: &str, options: &OidcOptions) -> Result<Value, String> {
    if claims["nonce"] != nonce(verifier) {
        return Err("has the nonce of another login; log in again".to_owned());
    }
    if claims
        .get("azp")
        .is_some_and(|party| *party != options.issuer.audience)
    {
        return Err("was issued to another client".to_owned());
    }
    Ok(claims)
}

fn nonce(verifier: &str) -> String {
    sha256(format!("nonce {verifier}"))
}
