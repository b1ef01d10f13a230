//! What comes in, read strictly: who misspells a name is told so, with those there are.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::RequestPartsExt;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, FailedToBufferBody};
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use http::StatusCode;
use http::request::Parts;
use quorate_server_service::{Caller, RegistryService};
use quorate_types::ErrorCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use utoipa::IntoParams;

use super::error::HttpError;
use super::{LARGEST_BODY, credentials};
use crate::caller;

/// How long a body may take to come. HTTP/1.1 has nothing else that would end the wait for a client that has gone.
const BODY_WITHIN: Duration = Duration::from_secs(30);

/// A caller with valid credentials, which may be a cookie. A stranger is rejected before anything else is parsed.
pub struct Known(pub Caller);

impl<S: AsRef<RegistryService> + Sync> FromRequestParts<S> for Known {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, HttpError> {
        Self::of(parts, state.as_ref())
    }
}

impl Known {
    fn of(parts: &Parts, registry: &RegistryService) -> Result<Self, HttpError> {
        let mut caller = caller::from_headers(&parts.headers);
        if !caller.credentials.has_token()
            && let Some(token) = credentials::cookie(&parts.headers)
        {
            caller.credentials.set_token(token);
        }
        let has_password = credentials::basic(&parts.headers).is_some();
        // Pinned, so that a long poll outlasts its token as a stream does.
        match registry.pin(caller) {
            Err(error) if has_password && error.code() == ErrorCode::Unauthenticated => {
                Err(HttpError::new(
                    error.code(),
                    "only POST /v1/login accepts a user and password; send the token that it returns",
                ))
            }
            pinned => Ok(Self(pinned?)),
        }
    }
}

/// The names in a path, with `%2F` for a slash in one of them.
pub struct Names<T>(pub T);

impl<T: DeserializeOwned + Send + 'static, S: Sync> FromRequestParts<S> for Names<T> {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, HttpError> {
        let names = parts.extract::<Path<T>>().await;
        names
            .map(|Path(names)| Self(names))
            .map_err(|error| HttpError::invalid(error.body_text()))
    }
}

/// What stands behind the question mark.
pub struct Asked<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for Asked<T> {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, HttpError> {
        let asked = Query::try_from_uri(&parts.uri);
        asked
            .map(|Query(asked)| Self(asked))
            .map_err(|error| HttpError::invalid(error.body_text()))
    }
}

/// The query of a route without parameters.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoQuery {}

/// The query of a route that needs only the namespace of its service.
#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct InNamespace {
    /// Namespace of the service.
    #[param(default = "default")]
    pub namespace: String,
}

/// A body in JSON, whatever type it claims to have: curl says that all it sends are forms. None is an empty object.
pub struct Given<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Given<T> {
    type Rejection = HttpError;

    async fn from_request(request: Request, state: &S) -> Result<Self, HttpError> {
        let Text(text) = Text::<LARGEST_BODY>::from_request(request, state).await?;
        serde_json::from_str(if text.trim().is_empty() { "{}" } else { &text })
            .or_else(|error| with_snake_case_names(&text).ok_or(error))
            .map(Self)
            .map_err(|error| HttpError::invalid(format!("invalid request body: {error}")))
    }
}

/// Reads an object whose fields are named like `storedBytes`, `stored-bytes` or `STORED_BYTES`.
fn with_snake_case_names<T: DeserializeOwned>(text: &str) -> Option<T> {
    let fields: BTreeMap<String, Box<RawValue>> = serde_json::from_str(text).ok()?;
    let snake_case = |name: &str| {
        let (mut snake, mut is_in_word) = (String::new(), false);
        for letter in name.chars() {
            snake.extend((is_in_word && letter.is_ascii_uppercase()).then_some('_'));
            snake.push(if letter == '-' {
                '_'
            } else {
                letter.to_ascii_lowercase()
            });
            is_in_word = letter.is_ascii_lowercase();
        }
        snake
    };
    let renamed = BTreeMap::from_iter(fields.iter().map(|(name, value)| (snake_case(name), value)));
    // A field that is given twice stays an error.
    let is_new = renamed.len() == fields.len() && !renamed.keys().eq(fields.keys());
    serde_json::from_str(&serde_json::to_string(&renamed).ok().filter(|_| is_new)?).ok()
}

/// A body as text. `MAX` is the route's body limit, for the error message.
pub struct Text<const MAX: usize>(pub String);

impl<const MAX: usize, S: Send + Sync> FromRequest<S> for Text<MAX> {
    type Rejection = HttpError;

    async fn from_request(request: Request, state: &S) -> Result<Self, HttpError> {
        let body = tokio::time::timeout(BODY_WITHIN, Bytes::from_request(request, state)).await;
        let body = body.map_err(|_| {
            let why = format!("the request body did not arrive within {BODY_WITHIN:?}");
            HttpError::invalid(why).with_status(StatusCode::REQUEST_TIMEOUT)
        })?;
        let body = body.map_err(|error| match error {
            BytesRejection::FailedToBufferBody(FailedToBufferBody::LengthLimitError(_)) => {
                let why = format!("the request body is larger than {MAX} bytes");
                HttpError::invalid(why).with_status(StatusCode::PAYLOAD_TOO_LARGE)
            }
            other => HttpError::invalid(other.body_text()),
        })?;
        let text = quorate_server_config::decode(&body)
            .map_err(|error| HttpError::invalid(format!("invalid request body: {error}")))?;
        Ok(Self(text))
    }
}
