//! The caller and the parameters of a request, which may be in the query or in a form. Unknown ones are ignored, as in Nacos.

use std::str::FromStr;

use axum::body::{Body, to_bytes};
use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use quorate_server_api::caller;
use quorate_server_api::http::basic;
use quorate_server_service::Caller;
use quorate_types::{Error, input};
use serde_json::Value;

use super::{JSON, envelope, set_token};
use crate::names::{self, Name};
use crate::{Api, invalid, unidentified};

/// A document's largest content, URL-encoded.
const MAX_FORM_BYTES: usize = 4 << 20;
const MAX_PARAMETERS: usize = 100;

pub(super) struct Request<'a> {
    parts: &'a Parts,
    parameters: Vec<(String, String)>,
    pub(super) caller: Caller,
    /// Unless it was a form. In a mutex, because a body is not `Sync`.
    pub(super) body: parking_lot::Mutex<Body>,
    pub(super) is_v3: bool,
}

impl<'a> Request<'a> {
    pub(super) async fn read(parts: &'a Parts, mut body: Body, is_v3: bool) -> Result<Self, Error> {
        let kind = parts.headers.get(CONTENT_TYPE);
        let mut form = bytes::Bytes::new();
        if kind.is_some_and(|kind| {
            kind.as_bytes()
                .starts_with(b"application/x-www-form-urlencoded")
        }) {
            let read = to_bytes(std::mem::take(&mut body), MAX_FORM_BYTES).await;
            form = read
                .map_err(|_| invalid(format!("a form has at most {} MiB", MAX_FORM_BYTES >> 20)))?;
        }
        let pairs = [parts.uri.query().unwrap_or_default().as_bytes(), &form]
            .map(url::form_urlencoded::parse);
        let parameters = pairs
            .into_iter()
            .flat_map(|pairs| pairs.into_owned())
            .take(MAX_PARAMETERS)
            .collect();
        Ok(Self {
            parts,
            parameters,
            caller: caller::from_headers(&parts.headers),
            body: body.into(),
            is_v3,
        })
    }

    pub(super) async fn identify(&mut self, api: &Api, is_beat: bool) -> Result<(), Error> {
        let mut caller = std::mem::take(&mut self.caller);
        set_token(&mut caller, Some(self.get_or_header("accessToken")));
        caller.namespace = Some(names::namespace(self.namespace()).into());
        if is_beat {
            caller.exempt();
        }
        // Node's clients do not log in, and send the password with each request.
        let login = Some(self.login())
            .filter(|(user, _)| !user.is_empty() && !caller.credentials.has_token());
        self.caller = Box::pin(
            api.service
                .identify(&caller, login.or_else(|| basic(&self.parts.headers))),
        )
        .await
        .map_err(unidentified)?;
        Ok(())
    }

    /// The user and the password among the parameters.
    pub(super) fn login(&self) -> (String, String) {
        (
            self.get(&["username"]).to_owned(),
            self.get(&["password"]).to_owned(),
        )
    }

    /// The first of these parameters that has a value; empty if none has.
    pub(super) fn get(&self, names: &[&str]) -> &str {
        let given = self
            .parameters
            .iter()
            .find(|(name, value)| !value.is_empty() && names.contains(&name.as_str()));
        given.map_or("", |(_, value)| value)
    }

    pub(super) fn header(&self, name: &str) -> &str {
        self.parts
            .headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }

    pub(super) fn get_or_header(&self, name: &str) -> &str {
        Some(self.get(&[name]))
            .filter(|value| !value.is_empty())
            .unwrap_or_else(|| self.header(name))
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Error> {
        let text = Some(self.get(&[name]).trim()).filter(|text| !text.is_empty());
        text.map(|text| {
            text.parse()
                .map_err(|_| invalid(format!("'{name}' is not a number in its range")))
        })
        .transpose()
    }

    pub(super) fn flag(&self, names: &[&str]) -> Result<Option<bool>, Error> {
        let text = Some(self.get(names)).filter(|text| !text.is_empty());
        text.map(|text| {
            input::boolean(text)
                .map_err(|_| invalid(format!("'{}' must be true or false", names[0])))
        })
        .transpose()
    }

    pub(super) fn namespace(&self) -> &str {
        self.get(&["namespaceId", "tenant", "namespace"])
    }

    pub(super) fn group(&self) -> &str {
        self.get(&["groupName", "group"])
    }

    /// `parameter` is `serviceName` or `dataId`.
    pub(super) fn name(&self, parameter: &str) -> Name {
        Name::new(self.namespace(), self.group(), self.get(&[parameter]))
    }

    /// The number, from 1, and the size.
    pub(super) fn page(&self, max_size: usize) -> Result<(usize, usize), Error> {
        Ok((
            self.number("pageNo")?.unwrap_or(1),
            self.number("pageSize")?.unwrap_or(100).clamp(1, max_size),
        ))
    }

    /// A response with this JSON.
    pub(super) fn json(&self, data: String) -> Response {
        (
            JSON,
            if self.is_v3 {
                envelope(0, "success", &data)
            } else {
                data
            },
        )
            .into_response()
    }

    pub(super) fn data(&self, data: Value) -> Response {
        self.json(data.to_string())
    }

    /// A response that is one word in v1.
    pub(super) fn done(&self, word: &'static str) -> Response {
        if self.is_v3 {
            self.data(word.into())
        } else {
            word.into_response()
        }
    }
}

/// Nacos's `Page`, for one of `total` items.
pub(super) fn paged(items: Vec<Value>, total: usize, (number, size): (usize, usize)) -> Value {
    serde_json::json!({"totalCount": total, "pageNumber": number, "pagesAvailable": total.div_ceil(size), "pageItems": items})
}
