//! Keeps an issuer's discovery document and keys, and verifies its tokens.
//!
//! One task does all fetching, with a pause after each round, so no number of tokens with unknown key IDs makes more
//! requests. A failed round leaves the keys as they are, until they are [`MAX_KEY_AGE`] old.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use http::header::ACCEPT;
use quorate_http::{Client, Request, Response, Route};
use quorate_proto::v1::IssuerReport;
use quorate_server_base::address::confidential_url;
use quorate_server_base::blocking::away;
use quorate_server_base::printable::printable;
use quorate_server_base::readable::duration;
use quorate_server_base::service_error::ServiceError;
use quorate_server_config::sso::{IssuerOptions, KeySource, read_secret};
use quorate_tls::Connector;
use serde_json::Value;
use tokio::sync::{Notify, watch};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use url::Url;

use super::jwks::{Keys, Rejection};
use super::saved_keys::KeyFile;

/// Maximum length of a failure's message, which may quote the issuer.
pub(super) const MAX_FAILURE_CHARS: usize = 500;
/// How long a login waits for a round: less than the SDKs wait for the login.
const WAIT_TIMEOUT: Duration = Duration::from_secs(4);
/// After a start, saved keys are used only when the first round has failed or taken this long.
const FIRST_ROUND_TIMEOUT: Duration = Duration::from_secs(2);
const MIN_PAUSE: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between fetches of the keys, which bounds how long a key is accepted after the issuer removes it.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// How long keys stay valid while the issuer cannot be reached.
const MAX_KEY_AGE: Duration = Duration::from_secs(7 * 24 * 3600);
/// How often keys that have not changed are saved, to record that they are current.
const SAVE_INTERVAL: Duration = Duration::from_secs(3600);

pub(super) struct Issuer {
    pub(super) options: IssuerOptions,
    rounds: watch::Receiver<Round>,
    wanted: Arc<Notify>,
    started: Instant,
    _tasks: JoinSet<()>,
}

pub(super) struct Published {
    /// Null if only the keys are fetched, or if they are from the file.
    pub(super) discovery: Value,
    /// The JWK set that `keys` were read from.
    set: Value,
    keys: Keys,
    expires: Instant,
}

#[derive(Clone, Default)]
struct Round {
    /// `None` until the first round has ended.
    began: Option<Instant>,
    error: Option<String>,
    /// From the last round that succeeded, or from the file.
    published: Option<Arc<Published>>,
}

impl Issuer {
    /// Reads the file, and starts fetching without waiting for it.
    pub(super) fn new(options: &IssuerOptions, file: Option<KeyFile>) -> Self {
        super::jwt::provider::install();
        let published = file.as_ref().and_then(|file| {
            load(file).unwrap_or_else(|why| {
                tracing::warn!(path = %file.path.display(), why, "ignoring the issuer's saved keys");
                None
            })
        });
        let (sender, rounds) = watch::channel(Round {
            published: published.map(Arc::new),
            ..Round::default()
        });
        let (wanted, mut tasks) = (Arc::new(Notify::new()), JoinSet::new());
        if let Some(file) = file {
            tasks.spawn(keep_saving(file, rounds.clone()));
        }
        tasks.spawn(keep_fetching(options.clone(), sender, Arc::clone(&wanted)));
        Self {
            options: options.clone(),
            rounds,
            wanted,
            started: Instant::now(),
            _tasks: tasks,
        }
    }

    pub(super) async fn published(&self) -> Result<Arc<Published>, ServiceError> {
        let published = self.cached_or_fresh(|_| true).await;
        published.ok_or_else(|| self.unavailable())
    }

    /// Returns a token's claims. Its issuer, audience and times are checked, and `sub` and `exp` are present.
    pub(super) async fn verify(&self, token: &str) -> Result<Value, Rejection> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Rejection::Signature)?;
        let published = self.cached_or_fresh(|keys| keys.find(&header).is_some());
        let published = published.await.ok_or(Rejection::Unavailable)?;
        let key = published.keys.find(&header).ok_or(Rejection::Signature)?;
        key.verify(token, &header, &self.options)
    }

    /// Without the cause, since strangers get this error.
    pub(super) fn unavailable(&self) -> ServiceError {
        ServiceError::unavailable(format!(
            "this member cannot use the issuer {:?}; 'quorate doctor' shows whether the issuer is down or a setting is wrong",
            self.options.name
        ))
    }

    /// The issuer's name, and the state of its keys.
    pub(super) fn report(&self) -> IssuerReport {
        let left = self.cached().map(|one| one.expires - Instant::now());
        IssuerReport {
            name: self.options.name.clone(),
            fetch_failure: self.rounds.borrow().error.clone(),
            keys_left_ms: left.map(|left| left.as_millis() as u64),
            ..IssuerReport::default()
        }
    }

    pub(super) fn cached(&self) -> Option<Arc<Published>> {
        let published = self.rounds.borrow().published.clone();
        published.filter(|one| Instant::now() < one.expires)
    }

    /// The keys at hand if they suffice, or else the result of a round that begins after this call.
    async fn cached_or_fresh(&self, suffices: impl Fn(&Keys) -> bool) -> Option<Arc<Published>> {
        let (mut rounds, now) = (self.rounds.clone(), Instant::now());
        let first = rounds.wait_for(|round| round.began.is_some());
        let _ = timeout_at(self.started + FIRST_ROUND_TIMEOUT, first).await;
        if let Some(cached) = self.cached().filter(|one| suffices(&one.keys)) {
            return Some(cached);
        }
        self.wanted.notify_one();
        let next = rounds.wait_for(|round| round.began >= Some(now));
        let round = timeout_at(now + WAIT_TIMEOUT, next)
            .await
            .ok()?
            .ok()?
            .clone();
        round.published.filter(|_| round.error.is_none())
    }
}

fn load(file: &KeyFile) -> Result<Option<Published>, String> {
    let Some((set, age)) = file.load()? else {
        return Ok(None);
    };
    let too_old = || format!("they are older than {}", duration(MAX_KEY_AGE));
    let left = MAX_KEY_AGE.checked_sub(age).ok_or_else(too_old)?;
    Ok(Some(Published {
        discovery: Value::Null,
        keys: Keys::read(&set).ok_or("the file has no usable key")?,
        set,
        expires: Instant::now() + left,
    }))
}

/// A task of its own, so that a disk that hangs does not stop the fetching.
async fn keep_saving(file: KeyFile, mut rounds: watch::Receiver<Round>) {
    let (mut saved, mut has_warned) = (None::<Arc<Published>>, false);
    while rounds.changed().await.is_ok() {
        let round = rounds.borrow_and_update().clone();
        let (Some(new), None) = (round.published, round.error) else {
            continue;
        };
        let same = saved.as_ref().filter(|old| old.set == new.set);
        if same.is_some_and(|old| new.expires < old.expires + SAVE_INTERVAL) {
            continue;
        }
        let (file, set, is_outdated) = (file.clone(), new.set.clone(), same.is_none());
        let saving = spawn_blocking(move || {
            file.save(set).inspect_err(|_| {
                // The old file may have a key that was withdrawn.
                if is_outdated {
                    drop(std::fs::remove_file(&file.path));
                }
            })
        });
        match saving.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(()) => (saved, has_warned) = (Some(new), false),
            Err(error) => {
                if !has_warned {
                    tracing::warn!(%error, "cannot save the issuer's keys in the data directory; a restart may need the issuer");
                }
                (saved, has_warned) = (saved.filter(|_| !is_outdated), true);
            }
        }
    }
}

async fn keep_fetching(options: IssuerOptions, rounds: watch::Sender<Round>, wanted: Arc<Notify>) {
    let mut last_error = None::<String>;
    loop {
        let began = Some(Instant::now());
        let fetched = fetch(&options).await;
        let issuer = &options.name;
        let error = fetched
            .as_ref()
            .err()
            .map(|why| printable(why, MAX_FAILURE_CHARS));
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
        last_error.clone_from(&error);
        rounds.send_modify(|round| {
            (round.began, round.error) = (began, error);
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
    let set = get(options, &url).await?;
    let keys = Keys::read(&set)
        .ok_or_else(|| format!("{url} has no RSA, EC or Ed25519 key for signatures"))?;
    Ok(Published {
        discovery,
        set,
        keys,
        expires: Instant::now() + MAX_KEY_AGE,
    })
}

async fn get(options: &IssuerOptions, url: &Url) -> Result<Value, String> {
    let token = secret(&options.token_file).await?;
    let bearer = token.map(|token| format!("Bearer {token}"));
    document(
        options,
        url,
        request(Method::GET, url).authorization(bearer.as_deref()),
    )
    .await
}

pub(super) fn request(method: Method, url: &Url) -> Request {
    Request::new(method, url)
        .header(ACCEPT, "application/json, application/jwk-set+json")
        .retried()
}

/// Reads the CA file for each request, so that a new one takes effect.
pub(super) async fn send(options: &IssuerOptions, request: &Request) -> Result<Response, String> {
    let tls = Connector::new(&options.tls).map_err(|error| error.message().to_owned())?;
    Client::new(tls, Route::Environment)
        .send(request)
        .await
        .map_err(|error| error.to_string())
}

/// The JSON of a successful response.
pub(super) async fn document(
    options: &IssuerOptions,
    url: &Url,
    request: Request,
) -> Result<Value, String> {
    match send(options, &request).await {
        Ok(response) if response.status.is_success() => Ok(response.json()),
        Ok(response) => Err(format!("{url}: HTTP status {}", request.explain(&response))),
        Err(why) => Err(format!("{url}: {why}")),
    }
}

/// A URL of a discovery document.
pub(super) fn endpoint(discovery: &Value, field: &str) -> Result<Url, String> {
    let url = confidential_url(discovery[field].as_str().unwrap_or_default());
    url.map_err(|why| format!("the issuer's {field} is invalid: {why}"))
}

/// Read for each use, so that the secret can be rotated.
pub(super) async fn secret(file: &Option<std::path::PathBuf>) -> Result<Option<String>, String> {
    let Some(file) = file.clone() else {
        return Ok(None);
    };
    let read = away(move || Ok(read_secret(&file))).await;
    read.map_err(|error| error.message().to_owned())?.map(Some)
}
