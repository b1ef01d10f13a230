//! Ends a token before it expires.
//!
//! A logout is the catalog document `cluster/logout/USER/ID`. It holds the time from which no member would accept the
//! token anyway, and a later logout deletes it then.

use std::collections::HashSet;
use std::sync::Arc;

use arc_swap::ArcSwap;
use prost::Message as _;
use quorate_proto::log::{Amendment, Document};
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, from_code};
use quorate_store::Catalog;
use quorate_store::kinds::LOGOUTS;
use quorate_types::ErrorCode;
use ring::digest::{SHA256, digest};
use tokio::sync::watch;

use super::{Auth, Credentials};

const MAX_PER_USER: usize = 1_000;
/// Allows for the difference between the members' clocks.
const CLOCK_MARGIN_MS: u64 = 600_000;

/// The ids of the tokens that have ended. Reading takes no lock.
#[derive(Default)]
pub(super) struct Logouts(ArcSwap<HashSet<u64>>);

impl Logouts {
    pub(super) fn contains(&self, login: u64) -> bool {
        login != 0 && self.0.load().contains(&login)
    }
}

/// The id of a token. It leaves out the signature, because anybody can turn one of ECDSA into another.
pub(super) fn login_id(token: &[u8]) -> u64 {
    let claims = token
        .rsplitn(2, |byte| *byte == b'.')
        .last()
        .unwrap_or(token);
    let hash = digest(&SHA256, claims);
    hash.as_ref()
        .first_chunk()
        .map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

impl Auth {
    /// The change of the catalog that ends the sender's token; `None` if it has no valid one.
    ///
    /// # Errors
    /// The user has too many logouts on record, or this member cannot verify tokens yet.
    pub fn logout(
        &self,
        credentials: &Credentials,
        catalog: &Catalog,
    ) -> Result<Option<Amendment>, ServiceError> {
        let state = self
            .current_state()
            .map_err(quorate_server_base::service_error::denied)?;
        let identity = self.require_user(credentials).unwrap_or_default();
        let Some((token, user)) = credentials
            .token()
            .zip(identity.name())
            .filter(|_| state.is_enabled())
        else {
            return Ok(None);
        };
        let is_over =
            |(_, content): &(&str, &[u8])| u64::decode(*content).is_ok_and(|end| end < now_ms());
        let own = format!("{LOGOUTS}{user}/");
        if catalog
            .under(&own)
            .filter(|logout| !is_over(logout))
            .count()
            >= MAX_PER_USER
        {
            let why = format!(
                "logout limit reached ({MAX_PER_USER} unexpired tokens); change the user's password instead"
            );
            return Err(from_code(ErrorCode::ResourceExhausted, &why));
        }
        let end = self
            .0
            .tokens
            .latest_expiry(&state, token)
            .saturating_add(CLOCK_MARGIN_MS);
        Ok(Some(Amendment {
            version: Catalog::ANY_VERSION,
            put: vec![Document {
                name: format!("{own}{}", identity.login()),
                content: end.encode_to_vec(),
            }],
            delete: catalog
                .under(LOGOUTS)
                .filter(is_over)
                .map(|(name, _)| name.to_owned())
                .collect(),
        }))
    }

    /// Rejects the tokens that this version of the catalog lists, and ends their streams.
    pub fn apply_logouts(&self, catalog: &Catalog) {
        let ids = catalog
            .under(LOGOUTS)
            .filter_map(|(name, _)| name.rsplit_once('/')?.1.parse().ok());
        let new = Arc::new(ids.collect::<HashSet<u64>>());
        let old = self.0.logouts.0.load_full();
        if new != old {
            self.0.logouts.0.store(Arc::clone(&new));
            let is_ended = |login| new.contains(&login) || old.contains(&login);
            self.0
                .tokens
                .cache
                .remove_if(|identity| is_ended(identity.login()));
            self.0.feed.signal();
        }
    }

    /// Applies the present logouts at once, and later ones until the future is dropped.
    pub fn follow_logouts(
        &self,
        mut versions: watch::Receiver<Catalog>,
    ) -> impl Future<Output = ()> + use<> {
        let (auth, mut seen) = (self.clone(), versions.borrow_and_update().clone());
        auth.apply_logouts(&seen);
        async move {
            while versions.changed().await.is_ok() {
                let before = std::mem::replace(&mut seen, versions.borrow_and_update().clone());
                if seen
                    .changed_since(&before)
                    .iter()
                    .any(|name| name.starts_with(LOGOUTS))
                {
                    auth.apply_logouts(&seen);
                }
            }
        }
    }
}
