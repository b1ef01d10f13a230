//! Hashes and checks passwords on a small pool of threads, and bounds how fast they can be guessed.
//!
//! An attempt waits in three queues in turn: that of its connection and user name, that of its address and user name,
//! and that of its address. So an address has one hash computed at a time, addresses share the pool evenly, and a flood
//! of attempts delays a user only if it comes from the user's own address. No account is ever locked.
//!
//! A password that was right before is recognized without bcrypt after the second queue, so that many clients can log
//! in at once. That does not speed guessing up: a miss keeps its turns until its hash is done, even if the client leaves.
//! Any other attempt leaves the queues with its client.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bcrypt::{HashParts, Version};
use parking_lot::Mutex;
use quorate_auth::{MAX_NAME_BYTES, MAX_USERS};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, server_stopped};
use quorate_server_base::turns::Turns;
use ring::hmac;
use ring::rand::SystemRandom;
use subtle::ConstantTimeEq as _;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// Maximum length of a password. bcrypt ignores further bytes.
const MAX_PASSWORD_BYTES: usize = 72;
/// Hashes that are computed at once, on a large machine. A small one gives them half its cores.
const MAX_WORKERS: usize = 4;
/// Waiting attempts with one user name on one connection.
const MAX_PER_CONNECTION: usize = 1_024;
/// Waiting attempts of an address: with one user name, and of different names.
const MAX_PER_ADDRESS: usize = 8_192;
/// Attempts of all addresses that stay queued although their client may have left. Beyond, there is no shortcut.
const MAX_MISSES: usize = 16_384;
/// A failed attempt takes at least so long, however cheap the hash is.
const FAILURE_TIME: Duration = Duration::from_millis(50);

/// Where a login attempt comes from.
#[derive(Clone, Copy, Debug, Default)]
pub struct LoginSource {
    /// The socket's, even if the request names a proxy.
    pub address: Option<IpAddr>,
    /// Distinguishes the connections that are open.
    pub connection: usize,
}

pub(super) struct Passwords {
    by_connection: Turns,
    by_address_and_name: Turns,
    by_address: Turns,
    /// One for each wrong password of a remembered user that waits for its hash.
    misses: Arc<Semaphore>,
    pool: Arc<Pool>,
}

struct Pool {
    cost: u32,
    workers: Arc<Semaphore>,
    /// Random, and only in this process's memory.
    key: hmac::Key,
    /// The last accepted password of each user, as a MAC of the stored hash and the password that matched it.
    accepted: Mutex<HashMap<String, hmac::Tag>>,
}

impl Passwords {
    pub(super) fn new(cost: u32) -> Result<Self, String> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        Ok(Self {
            by_connection: Turns::new(MAX_PER_CONNECTION),
            by_address_and_name: Turns::new(MAX_PER_ADDRESS),
            by_address: Turns::new(MAX_PER_ADDRESS),
            misses: Arc::new(Semaphore::new(MAX_MISSES)),
            pool: Arc::new(Pool {
                cost,
                workers: Arc::new(Semaphore::new((cores / 2).clamp(1, MAX_WORKERS))),
                key: key.map_err(|_| "the system's random number generator failed")?,
                accepted: Mutex::default(),
            }),
        })
    }

    pub(super) async fn hash(&self, password: String) -> Result<String, ServiceError> {
        if password.len() > MAX_PASSWORD_BYTES {
            return Err(ServiceError::invalid_argument(format!(
                "the password is longer than {MAX_PASSWORD_BYTES} bytes, which bcrypt would ignore; choose a shorter one"
            )));
        }
        let cost = self.pool.cost;
        let hashed = self
            .pool
            .run(move || bcrypt::hash_with_result(password, cost))
            .await?;
        let hashed = hashed.map_err(|_| ServiceError::internal("cannot hash the password"))?;
        Ok(hashed.format_for_version(Version::TwoA))
    }

    /// Whether the password matches the user's hash. Without a hash it is wrong, and takes as long.
    pub(super) async fn verify(
        &self,
        source: LoginSource,
        name: &str,
        password: String,
        hash: Option<String>,
    ) -> Result<bool, ServiceError> {
        if name.len() > MAX_NAME_BYTES {
            return Ok(false);
        }
        // A new, small buffer, since it may outlive the request.
        let given = Vec::from_iter(password.bytes().take(MAX_PASSWORD_BYTES));
        drop(password);
        let network = source.address.map(network);
        let place = self.by_connection.join((source.connection, name));
        let first_turn = place.ok_or_else(too_many)?.first().await;
        let place = self.by_address_and_name.join((network, name));
        let second_turn = place.ok_or_else(too_many)?.first().await;

        let (name, pool, exists) = (name.to_owned(), Arc::clone(&self.pool), hash.is_some());
        let hash = hash.unwrap_or_else(|| decoy(pool.cost));
        let tag = hmac::sign(&pool.key, &[hash.as_bytes(), b" ", &given].concat());
        let remembered = pool.accepted.lock().get(&name).copied();
        let miss = remembered.and_then(|_| Arc::clone(&self.misses).try_acquire_owned().ok());
        let place = match remembered.filter(|_| miss.is_some()) {
            Some(known) if known.as_ref().ct_eq(tag.as_ref()).into() => return Ok(true),
            // The delay shows that the password is wrong, so the address pays even if the client leaves now.
            Some(_) => self
                .by_address
                .join_up_to(network, usize::MAX)
                .ok_or_else(too_many)?,
            None => {
                self.by_address
                    .join(network)
                    .ok_or_else(too_many)?
                    .first()
                    .await
            }
        };
        let attempt = tokio::spawn(async move {
            let _held = (first_turn, second_turn, miss, place.first().await);
            let began = Instant::now();
            let is_right = move || bcrypt::verify(given, &hash).unwrap_or(false);
            if pool.run(is_right).await? && exists {
                pool.accept(name, tag);
                return Ok(true);
            }
            // An unknown name could be a mistyped password.
            let user = exists.then_some(name);
            tracing::info!(user, address = ?source.address, "login failed");
            tokio::time::sleep_until(began + FAILURE_TIME).await;
            Ok(false)
        });
        attempt.await.unwrap_or_else(|_| Err(server_stopped()))
    }
}

impl Pool {
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ServiceError> {
        let worker = Arc::clone(&self.workers).acquire_owned().await;
        away(move || {
            let _worker = worker;
            Ok(work())
        })
        .await
    }

    fn accept(&self, name: String, tag: hmac::Tag) {
        let mut accepted = self.accepted.lock();
        // Some of them must have been deleted.
        if accepted.len() > MAX_USERS {
            accepted.clear();
        }
        accepted.insert(name, tag);
    }
}

/// Checks etcd's `hashedPassword`, which is a bcrypt hash in base64.
pub fn imported_hash(encoded: &str) -> Result<String, ServiceError> {
    let hash = BASE64_STANDARD.decode(encoded).ok();
    let hash = hash.and_then(|hash| String::from_utf8(hash).ok());
    let is_bcrypt = |hash: &String| {
        let parts = hash.parse::<HashParts>();
        parts.is_ok_and(|parts| (4..=31).contains(&parts.get_cost()))
    };
    hash.filter(is_bcrypt).ok_or_else(|| {
        ServiceError::invalid_argument("hashedPassword must be a bcrypt hash, encoded in base64")
    })
}

/// A well-formed hash, whose salt and checksum are zeros.
fn decoy(cost: u32) -> String {
    format!("$2a${cost:02}${:.<53}", "")
}

/// One host usually has a whole IPv6 /64.
pub(super) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

fn too_many() -> ServiceError {
    ServiceError::resource_exhausted("etcdserver: too many requests")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_decoy_is_a_hash_that_bcrypt_computes_in_full() {
        assert!(matches!(bcrypt::verify("", &decoy(4)), Ok(false)));
    }
}
