//! The person whom an ID token and the provider's UserInfo describe. Pure.

use quorate_auth::{PERSON_PREFIX, Person};
use quorate_server_config::sso::OidcOptions;
use serde_json::Value;

use super::tokens::sha256;

/// A provider may give the claims of the requested scopes only at UserInfo (OpenID Connect Core, section 5.4).
pub(super) fn needs_user_info(token: &Value, options: &OidcOptions) -> bool {
    claim(token, &options.user_claim).is_null()
        || (claim(token, &options.groups_claim).is_null() && !has_too_many_groups(token, options))
        || (options.requires_verified_email && verification(token).is_none())
}

/// `info` is null if UserInfo was not requested. The token's claims win. The error continues "the profile".
pub(super) fn person(
    token: &Value,
    info: Result<Value, String>,
    options: &OidcOptions,
) -> Result<Person, String> {
    let (info, failure) = match info {
        Ok(info) => (info, None),
        Err(why) => (
            Value::Null,
            Some(format!(
                "the request for UserInfo failed ({why}); log in again"
            )),
        ),
    };
    let either = |name| match claim(token, name) {
        Value::Null => claim(&info, name),
        value => value,
    };
    let (user_claim, groups) = (&options.user_claim, either(&options.groups_claim));
    let Some(name) = either(user_claim).as_str().filter(|name| !name.is_empty()) else {
        let advice = failure
            .as_deref()
            .unwrap_or("check the server's --oidc-scopes and --oidc-user-claim");
        return Err(format!("has no claim {user_claim:?}; {advice}"));
    };
    if user_claim == "email" {
        let sources = Vec::from_iter(
            [token, &info]
                .into_iter()
                .filter(|one| one["email"] == name),
        );
        let is_denied =
            |claims: &Value| claims.get("email_verified").is_some_and(|is| !is_true(is));
        if is_denied(token) || sources.first().is_some_and(|first| is_denied(first)) {
            return Err(
                "has an email address that is not verified; verify it at the provider".to_owned(),
            );
        }
        if options.requires_verified_email
            && sources.into_iter().find_map(verification) != Some(true)
        {
            return Err(
                "has an email address that is not verified by the claim email_verified or xms_edov, which the server's \
                 --oidc-require-verified-email requires"
                    .to_owned(),
            );
        }
    }
    let overage = has_too_many_groups(token, options).then(|| {
        "the provider has left them out, as Entra ID does above 200 groups; have it send only the groups that are assigned to \
         the application, or use app roles with --oidc-groups-claim=roles"
            .to_owned()
    });
    let subject = token["sub"].as_str().unwrap_or_default();
    Ok(Person {
        user: format!("{PERSON_PREFIX}{name}"),
        subject: sha256(format!("{}\n{subject}", options.issuer.name)),
        groups: strings(groups).map(str::to_owned).collect(),
        why_groups_are_unknown: overage.or(failure).filter(|_| groups.is_null()),
    })
}

fn has_too_many_groups(token: &Value, options: &OidcOptions) -> bool {
    !token["_claim_names"][&options.groups_claim].is_null()
        || (options.groups_claim == "groups" && is_true(&token["hasgroups"]))
}

/// Whether the email address is verified, if the claims say so.
fn verification(claims: &Value) -> Option<bool> {
    claims
        .get("email_verified")
        .or(claims.get("xms_edov"))
        .map(is_true)
}

/// Some providers send text.
fn is_true(value: &Value) -> bool {
    *value == true || *value == "true" || *value == "1"
}

/// A claim's own name may have dots, as a URL has.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    claims
        .get(name)
        .unwrap_or_else(|| name.split('.').fold(claims, |outer, part| &outer[part]))
}

/// The items of a list, or a single text.
pub(super) fn strings(value: &Value) -> impl Iterator<Item = &str> {
    let items = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().filter_map(Value::as_str)
}
