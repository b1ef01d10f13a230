//! Logins whose password is the token of the Kubernetes service account that the user is bound to.

use std::time::Duration;

use quorate_auth::AuthError;
use quorate_proto::v1::IssuerReport;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied};

use super::issuer::Issuer;
use super::jwks::Rejection;

/// How much longer a token of `account`, which is `NAMESPACE/NAME`, is valid. `None` if the issuer did not sign it: its
/// sender then learns no more than from a wrong password.
pub(super) async fn verify(
    issuer: &Issuer,
    account: &str,
    token: &str,
) -> Result<Option<Duration>, ServiceError> {
    let subject = format!("system:serviceaccount:{}", account.replace('/', ":"));
    let why = match issuer.verify(token.trim()).await {
        Ok(claims) if claims["sub"] == subject => {
            let expiry_ms = (claims["exp"].as_f64().unwrap_or_default() * 1_000.0) as u64;
            return Ok(Some(Duration::from_millis(
                expiry_ms.saturating_sub(now_ms()),
            )));
        }
        Ok(claims) => format!(
            "is of {}, to which the user is not bound; see 'quorate sso bind'",
            claims["sub"]
        ),
        Err(Rejection::Claims(why)) => why,
        Err(Rejection::Signature) => return Ok(None),
        Err(Rejection::Unavailable) => return Err(issuer.unavailable()),
    };
    // Clients recognize a failed login by etcd's text.
    let failed = AuthError::AuthFailed;
    Err(denied(failed).with_message(format!("{failed}: the service account token {why}")))
}

pub(super) fn report(issuer: &Issuer) -> IssuerReport {
    let audience = &issuer.options.audience;
    IssuerReport {
        settings: vec![format!("--service-account-audience={audience}")],
        ..issuer.report()
    }
}
