//! The life of a web server in the registry: it registers through outages, leaves, and drains.
//!
//! The host says when its server is ready, when it stops, and what traffic it sees.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate::{
    Client, ConnectionState, Error, InstanceStatus, Registered, Registration, print_notice,
};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::drain::Phase;
pub use self::drain::{Port, SHUTDOWN_TIMEOUT, Traffic};
use crate::Holding;

mod drain;
mod listener;

const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// How long a stopping server waits for a registration in flight, which the registry may already have.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of the deregistration. The server stops regardless, and its instance then expires.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);
const DISCOVERY_TIMEOUT: Duration = Duration::from_millis(250);
/// The interval at which the host reports its traffic during a drain.
const STEP: Duration = Duration::from_millis(50);

/// A registration that the host's handle and its [`Serving`] share.
pub type Listed = Arc<Holding<Registered>>;

/// Holds a registration until it is deregistered or evicted.
#[must_use]
pub fn hold(registered: Registered) -> Holding<Registered> {
    let evicted = registered.eviction();
    Holding::new(registered, async move {
        evicted.await;
    })
}

/// One server's registration in one process.
#[derive(Debug, Default)]
pub struct Serving {
    listed: OnceLock<(Client, Listed)>,
    leaving: CancellationToken,
    /// Held during the registration and the deregistration.
    changing: Mutex<()>,
    /// The phase of the drain, and its start.
    phase: Mutex<Option<(Phase, Instant)>>,
}

impl Serving {
    /// Registers, however long an outage lasts. `None` if the server has begun to leave. Call it once.
    ///
    /// # Errors
    /// Those of [`Client::register`] that are not retryable.
    pub async fn register(
        &self,
        client: Client,
        registration: Registration,
    ) -> Result<Option<Listed>, Error> {
        let _changing = self.changing.lock().await;
        let (service, mut pause, mut has_warned) = (registration.service_name(), MIN_PAUSE, false);
        let is_connected = || client.connection_state() == ConnectionState::Connected;
        while !self.leaving.is_cancelled() {
            let given_up = async {
                self.leaving.cancelled().await;
                if is_connected() {
                    sleep(IN_FLIGHT_TIMEOUT).await;
                }
            };
            let result = tokio::select! {
                result = Box::pin(client.register(registration.clone())) => result,
                () = given_up => break,
            };
            match result {
                Ok(registered) => {
                    let news = format!("{service} is registered at {}", registered.address());
                    if has_warned {
                        print_notice(&news);
                    }
                    let probe = listener::warn_if_absent(registered.address().to_owned(), news);
                    tokio::spawn(self.leaving.clone().run_until_cancelled_owned(probe));
                    self.listed
                        .get_or_init(|| (client.clone(), Arc::new(hold(registered))));
                    break;
                }
                Err(error) if !error.is_retryable() => return Err(error),
                // The client reports an outage itself.
                Err(_) if has_warned || !is_connected() => {}
                Err(error) => {
                    has_warned = true;
                    print_notice(&format!(
                        "{service} is not registered yet, retrying: {error}"
                    ));
                }
            }
            self.leaving.run_until_cancelled(sleep(pause)).await;
            pause = MAX_PAUSE.min(2 * pause);
        }
        let listed = self.listed.get().filter(|_| !self.leaving.is_cancelled());
        Ok(listed.map(|(_, listed)| Arc::clone(listed)))
    }

    /// Deregisters without draining. A second call waits for the first.
    pub async fn leave(&self, port: Port) {
        self.leaving.cancel();
        let leave = async {
            let _changing = self.changing.lock().await;
            let hands_over =
                port.is_handed_over(port == Port::Unknown && self.is_only_address().await);
            let given_up = self.listed.get()?.1.give_up(move |registered| async move {
                if hands_over {
                    let _ = registered.hand_over().await;
                }
                registered.deregister().await
            });
            given_up.ok()?.await.ok()
        };
        let _ = timeout(LEAVE_TIMEOUT, Box::pin(leave)).await;
    }

    /// Takes one step of the drain, and returns whether the port may close. The host calls it in a loop, because only
    /// the host knows that it has read the requests that arrived.
    pub async fn drain(&self, port: Port, traffic: Traffic) -> bool {
        let mut state = self.phase.lock().await;
        let now = Instant::now();
        let (phase, since) = state.unwrap_or((Phase::Serving, now));
        if !phase.is_over(now - since, port, traffic) {
            sleep(STEP).await;
            return false;
        }
        let next = phase.next(port, port == Port::Shared && self.is_only_address().await);
        if next != Phase::DrainingListed {
            self.leave(port).await;
        }
        // A request in flight has its time from the start of the shutdown, however long the registry took.
        *state = Some((next, if traffic.is_busy { now } else { Instant::now() }));
        next == Phase::Drained
    }

    /// Whether this server is registered, and its service is known to have no other address that is up.
    async fn is_only_address(&self) -> bool {
        let names = |own: &Registered| (own.service().name().to_owned(), own.address().to_owned());
        if let Some((client, listed)) = self.listed.get()
            && let Ok(Some((service, address))) = listed.ask(names)
            && let Ok(view) = client.discover_within(&service, DISCOVERY_TIMEOUT).await
        {
            let mut all = view.instances.iter();
            return all.all(|one| one.address == address || one.status != InstanceStatus::Up);
        }
        false
    }
}
