//! The caller and the parameters of a request, which may be in the query or in a form. Unknown ones are ignored, as in Nacos.

use std::str::FromStr;
use std::sync::Arc;

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use quorate_server_api::caller;
use quorate_server_api::http::basic;
use quorate_server_service::Caller;
use quorate_types::{Error, input};
use serde_json::Value;

use super::{JSON, envelope, set_token};
use crate::configs::Configs;
use crate::names::{self, Name};
use crate::{Api, invalid, unidentified};

/// A document's largest content, URL-encoded.
const MAX_FORM_BYTES: usize = 4 << 20;
const MAX_PARAMETERS: usize = 100;

pub(crate) struct Request<'a> {
    pub(crate) api: &'a Arc<Api>,
    parts: &'a Parts,
    parameters: Vec<(String, String)>,
    pub(crate) caller: Caller,
    /// The body, until it is read. In a mutex, because a body is not `Sync`.
    body: parking_lot::Mutex<Option<Body>>,
    /// The field `file` of a multipart form.
    pub(crate) file: Option<Bytes>,
    /// The version of the API: 1, 2 or 3.
    pub(crate) version: u8,
}

impl<'a> Request<'a> {
    pub(crate) async fn read(
        api: &'a Arc<Api>,
        parts: &'a Parts,
        body: Body,
        version: u8,
    ) -> Result<Self, Error> {
        let mut request = Self {
            api,
            parts,
            parameters: Vec::new(),
            caller: caller::from_headers(&parts.headers),
            body: Some(body).into(),
            file: None,
            version,
        };
        request.add_parameters(parts.uri.query().unwrap_or_default().as_bytes());
        let kind = request.header(CONTENT_TYPE.as_str());
        // An import is larger, so it is read only once its caller is known.
        let is_import = request.get(&["import"]) == "true" || parts.uri.path().contains("/import");
        if kind.starts_with("application/x-www-form-urlencoded") {
            let form = request.read_body().await?;
            request.add_parameters(&form);
        } else if kind.starts_with("multipart/form-data") && !is_import {
            Box::pin(request.read_multipart(MAX_FORM_BYTES)).await?;
        }
        Ok(request)
    }

    fn add_parameters(&mut self, encoded: &[u8]) {
        let room = MAX_PARAMETERS - self.parameters.len();
        self.parameters
            .extend(url::form_urlencoded::parse(encoded).into_owned().take(room));
    }

    pub(crate) async fn read_body(&mut self) -> Result<Bytes, Error> {
        let body = self.body.get_mut().take().unwrap_or_default();
        let read = to_bytes(body, MAX_FORM_BYTES).await;
        read.map_err(|_| invalid(format!("a form has at most {} MiB", MAX_FORM_BYTES >> 20)))
    }

    /// Reads a multipart form, if the body is one. Its fields take precedence over the query.
    pub(crate) async fn read_multipart(&mut self, max_bytes: usize) -> Result<(), Error> {
        let boundary = multer::parse_boundary(self.header(CONTENT_TYPE.as_str())).ok();
        let body = self
            .body
            .get_mut()
            .take()
            .filter(|body| !body.is_end_stream());
        let Some((boundary, body)) = boundary.zip(body) else {
            return Ok(());
        };
        let unreadable = |error: multer::Error| {
            invalid(format!(
                "send a multipart form of up to {} MiB: {error}",
                max_bytes >> 20
            ))
        };
        let limits = multer::Constraints::new()
            .size_limit(multer::SizeLimit::new().whole_stream(max_bytes as u64));
        let mut form =
            multer::Multipart::with_constraints(body.into_data_stream(), boundary, limits);
        while let Some(field) = form.next_field().await.map_err(unreadable)? {
            let name = field.name().unwrap_or_default().to_owned();
            let bytes = field.bytes().await.map_err(unreadable)?;
            if name == "file" {
                self.file = Some(bytes);
            } else if self.parameters.len() < MAX_PARAMETERS {
                let text = String::from_utf8(bytes.into()).map_err(|_| {
                    invalid(format!(
                        "the field '{name:.64}' is not UTF-8 text; convert it"
                    ))
                })?;
                self.parameters.insert(0, (name, text));
            }
        }
        Ok(())
    }

    pub(crate) async fn identify(&mut self, is_beat: bool) -> Result<(), Error> {
        let mut caller = std::mem::take(&mut self.caller);
        set_token(&mut caller, Some(self.get_or_header("accessToken")));
        caller.namespace = Some(names::namespace(self.namespace()).as_ref().into());
        if is_beat {
            caller.exempt();
        }
        // Node's clients do not log in, and send the password with each request.
        let login = Some(self.login())
            .filter(|(user, _)| !user.is_empty() && !caller.credentials.has_token());
        let login = login.or_else(|| basic(&self.parts.headers));
        let known = Box::pin(self.api.service.identify(&caller, login)).await;
        self.caller = known.map_err(unidentified)?;
        Ok(())
    }

    pub(crate) fn configs(&self) -> Configs<'_> {
        self.api.configs(&self.caller)
    }

    /// The user and the password among the parameters.
    pub(crate) fn login(&self) -> (String, String) {
        (
            self.get(&["username"]).to_owned(),
            self.get(&["password"]).to_owned(),
        )
    }

    /// The first of these parameters that has a value; empty if none has.
    pub(crate) fn get(&self, names: &[&str]) -> &str {
        let given = self
            .parameters
            .iter()
            .find(|(name, value)| !value.is_empty() && names.contains(&name.as_str()));
        given.map_or("", |(_, value)| value)
    }

    /// The same; `None` if none has.
    pub(crate) fn text(&self, names: &[&str]) -> Option<&str> {
        Some(self.get(names)).filter(|text| !text.is_empty())
    }

    /// A parameter's value, even if it is empty.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        let given = self.parameters.iter().find(|(own, _)| own == name);
        given.map(|(_, value)| value.as_str())
    }

    /// All values of a parameter that may be repeated.
    pub(crate) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let given = self.parameters.iter().filter(move |(own, _)| own == name);
        given.map(|(_, value)| value.as_str())
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.parts
            .headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }

    pub(crate) fn get_or_header(&self, name: &str) -> &str {
        self.text(&[name]).unwrap_or_else(|| self.header(name))
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Error> {
        let text = Some(self.get(&[name]).trim()).filter(|text| !text.is_empty());
        let number = text.map(str::parse).transpose();
        number.map_err(|_| invalid(format!("'{name}' is not a number in its range")))
    }

    pub(crate) fn flag(&self, names: &[&str]) -> Result<Option<bool>, Error> {
        let flag = self.text(names).map(input::boolean).transpose();
        flag.map_err(|_| invalid(format!("'{}' must be true or false", names[0])))
    }

    pub(crate) fn namespace(&self) -> &str {
        self.get(&["namespaceId", "tenant", "namespace"])
    }

    pub(crate) fn group(&self) -> &str {
        self.get(&["groupName", "group"])
    }

    /// `parameter` is `serviceName` or `dataId`.
    pub(crate) fn name(&self, parameter: &str) -> Name {
        Name::new(self.namespace(), self.group(), self.get(&[parameter]))
    }

    /// The requested page number, counted from 1, and the page size.
    pub(crate) fn page(&self, max_size: usize) -> Result<(usize, usize), Error> {
        Ok((
            self.number("pageNo")?.unwrap_or(1),
            self.number("pageSize")?.unwrap_or(100).clamp(1, max_size),
        ))
    }

    pub(crate) fn has_envelope(&self) -> bool {
        self.version > 1
    }

    /// A response with this JSON.
    pub(crate) fn json(&self, data: String) -> Response {
        match self.has_envelope() {
            true => (JSON, envelope(0, "success", &data)).into_response(),
            false => (JSON, data).into_response(),
        }
    }

    pub(crate) fn data(&self, data: Value) -> Response {
        self.json(data.to_string())
    }

    /// A response that is one word in v1.
    pub(crate) fn done(&self, word: &'static str) -> Response {
        if self.has_envelope() {
            self.data(word.into())
        } else {
            word.into_response()
        }
    }
}

/// Nacos's `Page`, for one of `total` items.
pub(crate) fn paged(items: Vec<Value>, total: usize, (number, size): (usize, usize)) -> Value {
    serde_json::json!({"totalCount": total, "pageNumber": number, "pagesAvailable": total.div_ceil(size), "pageItems": items})
}
