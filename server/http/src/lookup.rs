//! Resolves host names.
//!
//! The system's resolver blocks a thread and cannot be cancelled. On tokio's blocking pool, lookups that hang would pile
//! up behind timed-out requests, and delay other requests and the store's work. Here a name has at most one lookup at a time,
//! on its own thread.

use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};

use anyhow::{Context, anyhow};
use parking_lot::Mutex;
use reqwest_tls::dns::{Addrs, Name, Resolve, Resolving};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};

/// Names that are looked up at a time; further ones wait.
const MAX_LOOKUPS: usize = 4_096;

type Outcome = Option<Result<Vec<SocketAddr>, String>>;

/// The socket addresses of `host:port`.
pub async fn resolve(address: &str) -> anyhow::Result<Vec<SocketAddr>> {
    static LOOKUPS: LazyLock<Arc<Lookups>> =
        LazyLock::new(|| Lookups::new(|host| Ok((host, 0).to_socket_addrs()?.collect())));
    if let Ok(literal) = address.parse() {
        return Ok(vec![literal]);
    }
    let (host, port) = address
        .rsplit_once(':')
        .context("the address has no port")?;
    let port = port.parse().context("the port is invalid")?;
    let mut found = LOOKUPS.host(host.trim_matches(['[', ']'])).await?;
    found.iter_mut().for_each(|one| one.set_port(port));
    Ok(found)
}

/// Connects to `host:port`, without a proxy or a timeout.
pub async fn connect(address: &str) -> anyhow::Result<TcpStream> {
    Ok(quorate_tls::tcp::connect(resolve(address).await?, None).await?)
}

/// Gives reqwest these lookups.
pub(crate) struct Resolver {
    /// The host whose addresses every name gets.
    pub(crate) dialled: Option<String>,
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let address = format!("{}:0", self.dialled.as_deref().unwrap_or(name.as_str()));
        Box::pin(async move { Ok(Box::new(resolve(&address).await?.into_iter()) as Addrs) })
    }
}

struct Lookups {
    resolver: fn(&str) -> io::Result<Vec<SocketAddr>>,
    running: Mutex<HashMap<String, watch::Receiver<Outcome>>>,
    threads: Arc<Semaphore>,
}

impl Lookups {
    fn new(resolver: fn(&str) -> io::Result<Vec<SocketAddr>>) -> Arc<Self> {
        Arc::new(Self {
            resolver,
            running: Mutex::default(),
            threads: Arc::new(Semaphore::new(MAX_LOOKUPS)),
        })
    }

    async fn host(self: &Arc<Self>, host: &str) -> anyhow::Result<Vec<SocketAddr>> {
        let mut lookup = self.join_or_start(host).await?;
        let outcome = lookup.wait_for(Option::is_some).await?.clone();
        let outcome = outcome.context("the lookup has no result")?;
        outcome.map_err(|why| anyhow!("cannot resolve {host}: {why}"))
    }

    async fn join_or_start(
        self: &Arc<Self>,
        host: &str,
    ) -> anyhow::Result<watch::Receiver<Outcome>> {
        let permit = Arc::clone(&self.threads).acquire_owned().await?;
        let mut running = self.running.lock();
        if let Some(lookup) = running.get(host) {
            return Ok(lookup.clone());
        }
        let (outcome, lookup) = watch::channel(None);
        let (lookups, name) = (Arc::clone(self), host.to_owned());
        let thread = std::thread::Builder::new().name("lookup".to_owned());
        thread.spawn(move || {
            let found = (lookups.resolver)(&name).map_err(|error| error.to_string());
            lookups.running.lock().remove(&name);
            outcome.send_replace(Some(found));
            drop(permit);
        })?;
        running.insert(host.to_owned(), lookup.clone());
        Ok(lookup)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn abandoned_lookups_of_a_hanging_name_take_one_thread_and_delay_no_other() {
        static OUTAGE: std::sync::OnceLock<()> = std::sync::OnceLock::new();
        let lookups = Lookups::new(|host| {
            if host == "hangs" {
                OUTAGE.wait();
                return Err(io::ErrorKind::TimedOut.into());
            }
            Ok(vec![([192, 0, 2, 1], 0).into()])
        });
        for _ in 0..2 * MAX_LOOKUPS {
            let probe = tokio::task::unconstrained(lookups.host("hangs"));
            assert!(probe.now_or_never().is_none());
        }
        assert_eq!(lookups.threads.available_permits(), MAX_LOOKUPS - 1);
        assert_eq!(lookups.host("responds").await.unwrap().len(), 1);
        OUTAGE.set(()).unwrap();
        let error = lookups.host("hangs").await.unwrap_err();
        assert_eq!(error.to_string(), "cannot resolve hangs: timed out");
    }
}
