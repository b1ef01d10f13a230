//! The webhooks and Alertmanagers that alerts go to, and one request to one of them.
//!
//! Any part of a URL but its scheme, host and port may be a secret, so nothing else is ever shown. Neither is a
//! response's body, which may repeat the path.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use http::StatusCode;
use http::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, USER_AGENT};
use quorate_alert::{Notification, Source};
use quorate_tls::{ClientOptions, Connector};
use quorate_types::Error;
use ring::digest::{SHA256, digest};
use url::{Position, Url};

use crate::http_client::{self, Target};
use crate::probe;

/// For a whole request, from the name lookup to the response's status.
const TIMEOUT: Duration = Duration::from_secs(10);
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
    /// Names it in the catalog. It is the same on every member, and does not change with a password.
    pub id: u64,
    target: Target,
    /// With the query.
    path: String,
}

/// Why a receiver did not accept alerts, as one short line.
#[derive(Debug, thiserror::Error)]
pub enum PostError {
    #[error("the response status is {0}")]
    Rejected(StatusCode),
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
        Connector::new(&options).map(Connector::for_http1)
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
        let posting = Box::pin(self.exchange(receiver, body.to_string()));
        let why = match tokio::time::timeout(TIMEOUT, posting).await {
            Ok(Ok(status)) if status.is_success() => return Ok(()),
            Ok(Ok(status)) => return Err(PostError::Rejected(status)),
            Ok(Err(error)) => probe::output(&error),
            Err(_) => format!("no response within {TIMEOUT:?}"),
        };
        Err(PostError::NoResponse(why))
    }

    async fn exchange(&self, receiver: &Receiver, body: String) -> anyhow::Result<StatusCode> {
        let target = &receiver.target;
        let mut request = http::Request::post(&receiver.path)
            .header(HOST, &target.authority)
            .header(USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .header(CONTENT_TYPE, "application/json")
            .header(CONNECTION, "close");
        if let Some(login) = &target.login {
            request = request.header(AUTHORIZATION, http_client::basic(login));
        }
        let request = request.body(body)?;
        let tls = target.is_tls.then(|| self.connector()).transpose()?;
        let socket = probe::connect(&target.address)
            .await
            .context("cannot connect")?;
        let sent = http_client::send(socket, &target.address, tls.as_ref(), request).await;
        let sent = sent.map_err(|error| match quorate_tls::explain(error.as_ref()) {
            Some(why) => anyhow::Error::msg(why),
            None => error,
        });
        Ok(sent?.0.status())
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
