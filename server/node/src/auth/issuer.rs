//! Keeps an issuer's discovery document and keys in memory, and verifies its tokens.
//!
//! One task does all fetching, with a pause after each round, so no number of tokens with unknown key IDs makes more
//! requests. A failed round leaves the keys as they are.

use std::sync::Arc;
use std::time::Duration;

use quorate_server_base::blocking::away;
use quorate_server_base::http_json::{JsonRequest, confidential_url};
use quorate_server_base::service_error::ServiceError;
use quorate_server_config::sso::{IssuerOptions, KeySource, read_secret};
use serde_json::Value;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use url::Url;

use super::jwks::{Keys, Rejection};

/// Of each request to an issuer.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a login waits for a round: less than the SDKs wait for the login.
const WAIT_TIMEOUT: Duration = Duration::from_secs(4);
const MIN_PAUSE: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// A key that the issuer has withdrawn is accepted for so long.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

pub(super) struct Issuer {
    options: IssuerOptions,
    rounds: watch::Receiver<Round>,
    wanted: Arc<Notify>,
    _fetching: AbortOnDropHandle<()>,
}

pub(super) struct Published {
    /// Null if only the keys are fetched.
    pub(super) discovery: Value,
    keys: Keys,
}

#[derive(Clone, Default)]
struct Round {
    began: Option<Instant>,
    has_failed: bool,
    /// From the last round that succeeded.
    published: Option<Arc<Published>>,
}

impl Issuer {
    /// Starts fetching, and does not wait for it.
    pub(super) fn new(options: &IssuerOptions) -> Self {
        super::jwt::provider::install();
        let (sender, rounds) = watch::channel(Round::default());
        let wanted = Arc::new(Notify::new());
        let fetching = tokio::spawn(keep_fetching(options.clone(), sender, Arc::clone(&wanted)));
        Self {
            options: options.clone(),
            rounds,
            wanted,
            _fetching: AbortOnDropHandle::new(fetching),
        }
    }

    pub(super) async fn published(&self) -> Result<Arc<Published>, ServiceError> {
        match self.cached() {
            Some(published) => Ok(published),
            None => self.fresh().await.ok_or_else(|| self.unavailable()),
        }
    }

    /// Returns a token's claims. Its issuer, audience and times are checked, and `sub` and `exp` are present.
    pub(super) async fn verify(&self, token: &str) -> Result<Value, Rejection> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Rejection::Signature)?;
        let published = match self.cached() {
            Some(published) if published.keys.find(&header).is_some() => published,
            _ => self.fresh().await.ok_or(Rejection::Unavailable)?,
        };
        let key = published.keys.find(&header).ok_or(Rejection::Signature)?;
        key.verify(token, &header, &self.options)
    }

    /// The cause is only in the log, since strangers get this error.
    pub(super) fn unavailable(&self) -> ServiceError {
        ServiceError::unavailable(format!(
            "this member cannot fetch the keys of the issuer {:?}; its log says whether the issuer is down or a setting is wrong",
            self.options.name
        ))
    }

    fn cached(&self) -> Option<Arc<Published>> {
        self.rounds.borrow().published.clone()
    }

    /// The result of a round that begins after this call.
    async fn fresh(&self) -> Option<Arc<Published>> {
        let (mut rounds, now) = (self.rounds.clone(), Some(Instant::now()));
        self.wanted.notify_one();
        let next = timeout(WAIT_TIMEOUT, rounds.wait_for(|round| round.began >= now));
        let round = next.await.ok()?.ok()?.clone();
        round.published.filter(|_| !round.has_failed)
    }
}

async fn keep_fetching(options: IssuerOptions, rounds: watch::Sender<Round>, wanted: Arc<Notify>) {
    let mut last_error = None;
    loop {
        let began = Some(Instant::now());
        let fetched = fetch(&options).await;
        let (issuer, error) = (&options.name, fetched.as_ref().err().cloned());
        match &error {
            _ if error == last_error => {}
            Some(error) => tracing::warn!(
                issuer,
                error,
                "cannot fetch the issuer's keys; keeping any earlier ones"
            ),
            None => tracing::info!(issuer, "fetched the issuer's keys again"),
        }
        let has_failed = error.is_some();
        last_error = error;
        rounds.send_modify(|round| {
            (round.began, round.has_failed) = (began, has_failed);
            if let Ok(published) = fetched {
                round.published = Some(Arc::new(published));
            }
        });
        sleep(MIN_PAUSE).await;
        let interval = if has_failed {
            RETRY_INTERVAL
        } else {
            REFRESH_INTERVAL
        };
        let _ = timeout(interval, wanted.notified()).await;
    }
}

async fn fetch(options: &IssuerOptions) -> Result<Published, String> {
    let (discovery, url) = match &options.keys {
        KeySource::Keys(url) => (Value::Null, url.clone()),
        KeySource::Discovery(url) => {
            let discovery = get(options, url).await?;
            let named = &discovery["issuer"];
            if *named != *options.name {
                return Err(format!(
                    "{url} names the issuer {named}; configure exactly that"
                ));
            }
            let keys = endpoint(&discovery, "jwks_uri")?;
            (discovery, keys)
        }
    };
    let keys = Keys::read(&get(options, &url).await?);
    let keys = keys.ok_or_else(|| format!("{url} has no RSA, EC or Ed25519 key for signatures"))?;
    Ok(Published { discovery, keys })
}

async fn get(options: &IssuerOptions, url: &Url) -> Result<Value, String> {
    let token = secret(&options.token_file).await;
    let token = token.map_err(|error| error.message().to_owned())?;
    let request = JsonRequest {
        url,
        tls: &options.tls,
        authorization: token.map(|token| format!("Bearer {token}")),
        body: None,
        timeout: REQUEST_TIMEOUT,
    };
    match request.send().await {
        Ok((status, document)) if status.is_success() => Ok(document),
        Ok((status, _)) => Err(format!("{url}: HTTP status {status}")),
        Err(why) => Err(format!("{url}: {why}")),
    }
}

/// A URL of a discovery document.
pub(super) fn endpoint(discovery: &Value, field: &str) -> Result<Url, String> {
    let url = confidential_url(discovery[field].as_str().unwrap_or_default());
    url.map_err(|why| format!("the issuer's {field} is invalid: {why}"))
}

/// Read for each use, so that the secret can be rotated.
pub(super) async fn secret(
    file: &Option<std::path::PathBuf>,
) -> Result<Option<String>, ServiceError> {
    let Some(file) = file.clone() else {
        return Ok(None);
    };
    away(move || read_secret(&file).map(Some).map_err(ServiceError::internal)).await
}
