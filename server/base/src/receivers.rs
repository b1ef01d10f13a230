//! The webhooks and Alertmanagers that alerts go to, and one request to one of them.
//!
//! Any part of a URL but its scheme, host and port may be a secret, so nothing else is ever shown. Neither is a
//! response's body that repeats a part of the path.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use http::Method;
use quorate_alert::{Notification, Source};
use quorate_http::{Client, Request, Route, Target};
use quorate_tls::{ClientOptions, Connector};
use quorate_types::Error;
use ring::digest::{SHA256, digest};
use url::{Position, Url};

/// The bytes of an error response's body that are read, and how long they are waited for.
const MAX_BODY: usize = 16 << 10;
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
const ALERTMANAGER_PATH: &str = "/api/v2/alerts";

/// A server's settings for the delivery of alerts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receivers {
    pub all: Vec<Receiver>,
    /// How often a webhook is reminded of a firing alert; `None`: never.
    pub repeat: Option<Duration>,
    /// `None`: the system's CAs.
    pub ca_file: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Webhook,
    Alertmanager,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Receiver {
    pub kind: Kind,
    /// The receiver's ID in the catalog. It is the same on every member, and does not change with a password.
    pub id: u64,
    target: Target,
    /// With the query.
    path: String,
}

/// Why a receiver did not accept alerts, as one short line.
#[derive(Debug, thiserror::Error)]
pub enum PostError {
    #[error("the response status is {0}")]
    Rejected(String),
    #[error("{0}")]
    NoResponse(String),
}

impl Receivers {
    /// Made for each request, so that a new CA file takes effect.
    pub fn connector(&self) -> Result<Connector, Error> {
        let options = ClientOptions {
            ca: self.ca_file.clone(),
            ..ClientOptions::default()
        };
        Connector::new(&options)
    }

    pub fn ids(&self) -> Vec<u64> {
        self.all.iter().map(|receiver| receiver.id).collect()
    }

    pub async fn post(
        &self,
        receiver: &Receiver,
        source: &Source,
        Notification {
            alerts, omitted, ..
        }: &Notification,
    ) -> Result<(), PostError> {
        let body = match receiver.kind {
            Kind::Webhook => source.for_webhook(alerts, *omitted),
            Kind::Alertmanager => source.for_alertmanager(alerts),
        };
        let Receiver { target, path, .. } = receiver;
        let request = Request::to(Method::POST, target, path)
            .login(target.login.as_ref())
            .hiding_parts(&path.replace(ALERTMANAGER_PATH, ""))
            .json(&body);
        let tls = target.is_tls.then(|| self.connector()).transpose();
        let tls = tls.map_err(|error| PostError::NoResponse(error.to_string()))?;
        match Client::new(tls.unwrap_or_default(), Route::Environment)
            .stream(&request)
            .await
        {
            Ok(response) if response.status.is_success() => Ok(()),
            Ok(response) => Err(PostError::Rejected(
                request.explain(&response.start(MAX_BODY, BODY_TIMEOUT).await),
            )),
            Err(error) => Err(PostError::NoResponse(crate::probe::output(&error.into()))),
        }
    }
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Alertmanager => "alertmanager",
        }
    }
}

impl Receiver {
    /// `None` unless the URL is for HTTP or HTTPS. An Alertmanager may also be `HOST:PORT`, as in Prometheus.
    pub fn parse(kind: Kind, text: &str) -> Option<Self> {
        let is_bare = kind == Kind::Alertmanager && !text.contains("://");
        let scheme = if is_bare { "http://" } else { "" };
        let mut url = Url::parse(&format!("{scheme}{text}")).ok()?;
        if kind == Kind::Alertmanager {
            let prefix = url
                .path()
                .trim_end_matches('/')
                .trim_end_matches(ALERTMANAGER_PATH);
            let path = format!("{prefix}{ALERTMANAGER_PATH}");
            url.set_path(&path);
        }
        let target = Target::of(&url)?;
        let path = url[Position::BeforePath..Position::AfterQuery].to_owned();
        path.parse::<http::uri::PathAndQuery>().ok()?;
        let name = format!("{} {}{path}", kind.name(), target.address);
        let id = u64::from_be_bytes(*digest(&SHA256, name.as_bytes()).as_ref().first_chunk()?);
        Some(Self {
            kind,
            id,
            target,
            path,
        })
    }

    /// The part of its URL that may be shown.
    pub fn origin(&self) -> String {
        let scheme = if self.target.is_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.target.authority)
    }
}

impl fmt::Debug for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.origin())
    }
}
