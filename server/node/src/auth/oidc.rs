//! The authorization code flow of OpenID Connect, with PKCE.
//!
//! A member keeps nothing about a login in progress, so any member can finish it. The client keeps the `state`, which it
//! compares itself, and the PKCE verifier, from which the nonce is derived.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_auth::{PERSON_PREFIX, Person};
use quorate_proto::v1::IssuerReport;
use quorate_server_base::http_client;
use quorate_server_base::http_json::JsonRequest;
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{ServiceError, from_code, too_many_requests};
use quorate_server_base::turns::Turns;
use quorate_server_config::sso::OidcOptions;
use quorate_types::ErrorCode;
use serde_json::Value;
use tokio::sync::Semaphore;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::issuer::{Issuer, MAX_FAILURE_CHARS, REQUEST_TIMEOUT, endpoint, secret};
use super::jwks::Rejection;
use super::passwords::{LoginSource, network};
use super::tokens::{random_text, sha256};

/// Requests to the provider's token endpoint at once. Each address has one of them.
const MAX_EXCHANGES: usize = 8;
/// Waiting logins of one address.
const MAX_PER_ADDRESS: usize = 64;
/// An address makes at most one request to the provider in this time.
const EXCHANGE_INTERVAL: Duration = Duration::from_millis(50);

pub struct Oidc {
    options: OidcOptions,
    issuer: Issuer,
    by_address: Turns,
    exchanges: Semaphore,
    /// Of the latest exchange, unless its code was the cause.
    failure: Mutex<Option<String>>,
}

/// A login that has begun.
pub struct Authorization {
    /// The provider's page.
    pub url: String,
    pub state: String,
    pub verifier: String,
}

/// What the client has when the provider has sent the browser back.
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
        let token = {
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
        let person = claims.and_then(|claims| person(&claims, &grant.verifier, &self.options));
        person.map_err(|why| {
            from_code(
                ErrorCode::Unauthenticated,
                &format!("the provider's ID token {why}"),
            )
        })
    }

    async fn exchange(&self, grant: &Grant) -> Result<String, ServiceError> {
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
        let authorization = basic.map(|secret| http_client::basic(&(encoded(id), encoded(secret))));
        if authorization.is_none() {
            form.push(("client_id", id));
            form.extend(secret.as_deref().map(|secret| ("client_secret", secret)));
        }
        let form = Serializer::new(String::new()).extend_pairs(form).finish();
        let request = JsonRequest {
            url: &url,
            tls: &self.options.issuer.tls,
            authorization,
            body: Some(("application/x-www-form-urlencoded", form)),
            timeout: REQUEST_TIMEOUT,
        };
        let error = match request.send().await {
            Ok((status, response)) => {
                match (response["id_token"].as_str(), response["error"].as_str()) {
                    (Some(token), _) if status.is_success() => {
                        *self.failure.lock() = None;
                        return Ok(token.to_owned());
                    }
                    // Only the code: a description may quote the request.
                    (_, Some(code)) if status.is_client_error() => {
                        let advice = match code {
                            "invalid_grant" => "log in again",
                            _ => {
                                "check the server's --oidc-client-id and --oidc-client-secret-file"
                            }
                        };
                        let why = format!(
                            "the provider rejected the login with {:?}; {advice}",
                            printable(code, 64)
                        );
                        // Anybody can cause the other errors, with a wrong code.
                        if code == "invalid_client" {
                            *self.failure.lock() =
                                Some(format!("{url} rejects the client's ID or secret"));
                        }
                        return Err(from_code(ErrorCode::Unauthenticated, &why));
                    }
                    _ => format!("HTTP status {status}, without an ID token"),
                }
            }
            Err(why) => why,
        };
        Err(self.failed(&format!("{url}: {error}")))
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
fn person(claims: &Value, verifier: &str, options: &OidcOptions) -> Result<Person, String> {
    if claims["nonce"] != nonce(verifier) {
        return Err("has the nonce of another login; log in again".to_owned());
    }
    if claims
        .get("azp")
        .is_some_and(|party| *party != options.issuer.audience)
    {
        return Err("was issued to another client".to_owned());
    }
    let user_claim = &options.user_claim;
    let name = claim(claims, user_claim).as_str();
    let Some(name) = name.filter(|name| !name.is_empty()) else {
        return Err(format!(
            "has no claim {user_claim:?}; check the server's --oidc-scopes and --oidc-user-claim"
        ));
    };
    // Some providers send it as text, and some not at all.
    let is_unverified = claims
        .get("email_verified")
        .is_some_and(|is| *is != true && *is != "true");
    if user_claim == "email" && is_unverified {
        return Err(
            "has an email address that is not verified; verify it at the provider".to_owned(),
        );
    }
    let subject = claims["sub"].as_str().unwrap_or_default();
    Ok(Person {
        user: format!("{PERSON_PREFIX}{name}"),
        subject: sha256(format!("{}\n{subject}", options.issuer.name)),
        groups: strings(claim(claims, &options.groups_claim))
            .map(str::to_owned)
            .collect(),
    })
}

/// A claim's own name may have dots, as a URL has.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    claims
        .get(name)
        .unwrap_or_else(|| name.split('.').fold(claims, |outer, part| &outer[part]))
}

/// The items of a list, or a single text.
fn strings(value: &Value) -> impl Iterator<Item = &str> {
    let items = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().filter_map(Value::as_str)
}

fn nonce(verifier: &str) -> String {
    sha256(format!("nonce {verifier}"))
}
