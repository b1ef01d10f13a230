//! Removes copies from r-nacos without harm to a program that has registered at a copy's address.
//!
//! r-nacos has one instance for each address. A registration there can leave every listed field as it was, so a program
//! can pass for a copy, and a deletion has no condition. Expiry has one: it spares an instance with beats or with a
//! connection. So the bridge deletes nothing. It ends a copy's beats, and then registers a *timer*, a disabled instance
//! without beats. An instance that is still healthy when its timer is not is a program, and loses the marks.
//!
//! Until it expires, a copy can be *hidden* by the weight -0. Disabling it would not do: the bridge could not list it
//! again, and a program that registers over gRPC stays disabled. The sign tells it from a weight of 0 that a user has set.
//!
//! While a server of r-nacos joins its cluster, an instance can lose its expiry until the next write. So both a timer and
//! a copy are written again if they are overdue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use http::Method;
use quorate_server_base::failure::warn;
use serde_json::Value;
use tokio::time::sleep;

use super::Nacos;
use super::host::{DEFAULT_CLUSTER, Host, Place};
use crate::bridge::plan::Entry;
use crate::bridge::registry::{Registry as _, Trouble, each};

/// The start of a hidden copy's cluster name, which goes on with `WEIGHT-CLUSTER`. Any registration or beat replaces it.
const HIDDEN: &str = "quorate-removed-";
/// r-nacos takes a weight of exactly 1 for no change.
pub(super) const ALMOST_ONE: f64 = 1.0001;
/// No timer expires sooner. Until then, another server of r-nacos may not have it.
const MIN_TIMER: Duration = Duration::from_secs(3);
/// Above the default time until an instance is gone.
const FIRST_TIMER_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLLS_PER_MESSAGE: u32 = 15;

/// The listed copies that get no more beats, each with its timer.
pub(super) type Expiring = BTreeMap<Place, Option<Timer>>;

#[derive(Clone, Copy)]
pub(super) struct Timer {
    start: Instant,
    /// The timer is then written again. This doubles each time, because r-nacos's own timeouts are not known.
    timeout: Duration,
}

impl Place {
    fn timer(&self) -> Self {
        Self::new(&self.service, &format!("timer-{}", self.ip), self.port)
    }
}

impl Host {
    pub(super) fn is_hidden(&self) -> bool {
        self.weight == 0.0 && self.weight.is_sign_negative()
    }

    /// The weight and the cluster of a hidden copy. `None` if a program has registered since it was hidden.
    pub(super) fn former(&self) -> Option<(f64, &str)> {
        let (weight, cluster) = self.cluster().strip_prefix(HIDDEN)?.split_once('-')?;
        Some((weight.parse().ok()?, cluster))
    }
}

impl Nacos {
    pub(super) fn is_r_nacos(&self) -> bool {
        self.is_r_nacos.get() == Some(true)
    }

    pub(super) async fn identify(&self) -> Result<(), Trouble> {
        if self.is_r_nacos.get().is_some() {
            return Ok(());
        }
        let request = self.naming(Method::GET, &["operator", "switches"]);
        match self.get::<Value>(request).await {
            Ok(switches) => self.is_r_nacos.set(Some(switches["name"] == "R-NACOS")),
            // r-nacos has the route, and lets every user read it.
            Err(Trouble::Rejected(..)) => {}
            Err(unavailable) => return Err(unavailable),
        }
        Ok(())
    }

    pub(in crate::bridge) fn has_expiring_copies(&self) -> bool {
        !self.expiring.borrow().is_empty()
    }

    /// For the start of a term: another process may have renewed a copy since its timer began.
    pub(in crate::bridge) fn forget_timers(&self) {
        self.expiring.take();
    }

    pub(super) fn let_expire(&self, copy: &Entry) {
        (self.expiring.borrow_mut().entry(Place::of(copy))).or_default();
    }

    pub(super) async fn hide(&self, copy: &Entry) -> Result<(), Trouble> {
        let place = Place::of(copy);
        // This comes first, so that a renewal in progress sends no beat. The write outdates any timer.
        self.expiring.borrow_mut().insert(place.clone(), None);
        match self.find(copy).await? {
            Some(host) => self.write_hidden(&place, &host).await,
            None => Ok(()),
        }
    }

    async fn write_hidden(&self, place: &Place, host: &Host) -> Result<(), Trouble> {
        let (weight, cluster) = host.former().unwrap_or((host.weight, host.cluster()));
        let cluster = format!("{HIDDEN}{weight}-{cluster}");
        (self.register(place, &cluster, -0.0, &host.unmarked())).await
    }

    /// Whether a copy should get its beat. One for a program would replace the program's cluster name.
    pub(super) async fn resume(&self, copy: &Entry) -> Result<bool, Trouble> {
        let place = Place::of(copy);
        self.expiring.borrow_mut().remove(&place);
        Ok(self.find(copy).await?.is_some() && !self.expiring.borrow().contains_key(&place))
    }

    /// Finds the programs among a service's expiring copies. It needs nothing of Quorate, and the hidden copies of an
    /// earlier process or of another bridge count too.
    pub(super) async fn settle(&self, service: &str, hosts: &[Host]) -> Result<(), Trouble> {
        let suspects = hosts.iter().filter(|host| self.may_be_copy(host));
        let suspects = BTreeMap::from_iter(suspects.map(|host| (host.place(service), host)));
        {
            let mut expiring = self.expiring.borrow_mut();
            let places = expiring
                .range(Place::new(service, "", 0)..)
                .map(|one| one.0);
            let places = places.take_while(|place| place.service == service);
            for place in Vec::from_iter(places.filter(|one| !suspects.contains_key(one)).cloned()) {
                expiring.remove(&place);
            }
        }
        let results = each(&suspects, |(place, host)| {
            self.examine(place, host).boxed_local()
        });
        results.await?.into_iter().collect()
    }

    fn may_be_copy(&self, host: &Host) -> bool {
        host.is_hidden() || self.is_own(host)
    }

    async fn examine(&self, place: &Place, host: &Host) -> Result<(), Trouble> {
        if host.is_hidden() && host.former().is_none() {
            return self.restore(place, host).await;
        }
        let state = self.expiring.borrow().get(place).copied();
        match state {
            None if host.is_hidden() => {
                self.expiring.borrow_mut().insert(place.clone(), None);
                Ok(())
            }
            // The last beat has arrived by now, a round after the copy's removal.
            Some(None) => self.start_timer(place, FIRST_TIMER_TIMEOUT).await,
            Some(Some(timer)) if timer.start.elapsed() > MIN_TIMER => {
                self.check_timer(place, timer).await
            }
            _ => Ok(()),
        }
    }

    async fn start_timer(&self, place: &Place, timeout: Duration) -> Result<(), Trouble> {
        let request = self.about(Method::POST, &["instance"], &place.timer(), DEFAULT_CLUSTER);
        Box::pin(self.send(request.form(&[("enabled", "false")]))).await?;
        if let Some(timer) = self.expiring.borrow_mut().get_mut(place) {
            let start = Instant::now();
            *timer = Some(Timer { start, timeout });
        }
        Ok(())
    }

    async fn check_timer(&self, place: &Place, timer: Timer) -> Result<(), Trouble> {
        let found = self.host(&place.timer(), DEFAULT_CLUSTER).await?;
        if found.as_ref().is_none_or(|timer| !timer.healthy) {
            // A list shows all as healthy if none is.
            let host = self.host(place, DEFAULT_CLUSTER).await?;
            // A renewal may have taken the copy back meanwhile.
            let is_expiring = self.expiring.borrow().contains_key(place);
            let Some(host) = host.filter(|host| is_expiring && self.may_be_copy(host)) else {
                return Ok(());
            };
            if host.healthy {
                return self.restore(place, &host).await;
            } else if found.is_none() {
                self.expiring.borrow_mut().insert(place.clone(), None);
                return self.write_hidden(place, &host).await;
            }
        }
        if timer.start.elapsed() > timer.timeout {
            self.start_timer(place, timer.timeout * 2).await?;
        }
        Ok(())
    }

    async fn restore(&self, place: &Place, program: &Host) -> Result<(), Trouble> {
        let (weight, cluster) = match program.former() {
            Some(former) => former,
            None if program.is_hidden() => (1.0, program.cluster()),
            None => (program.weight, program.cluster()),
        };
        let is_one = program.is_hidden() && weight == 1.0;
        let weight = if is_one { ALMOST_ONE } else { weight };
        (self.register(place, cluster, weight, &program.unmarked())).await?;
        warn(format_args!(
            "a program has registered in r-nacos at the address of a copy, and stays: {}:{} in {}",
            place.ip, place.port, place.service
        ));
        Ok(())
    }

    /// Returns when each expiring copy is gone or has proved to be a program.
    pub(super) async fn await_expiry(&self) -> Result<(), Trouble> {
        let mut polls = 0;
        while self.has_expiring_copies() {
            sleep(POLL_INTERVAL).await;
            let listing = self.read(&BTreeSet::new()).await?;
            if let Some((service, why)) = listing.partial.first_key_value() {
                return Err(Trouble::Rejected(0, format!("{service}: {why}")));
            }
            let count = self.expiring.borrow().len();
            if count > 0 && polls % POLLS_PER_MESSAGE == 0 {
                warn(format_args!(
                    "waiting for {count} copies to expire in r-nacos, about 35 s in all with its default timeouts"
                ));
            }
            polls += 1;
        }
        Ok(())
    }
}
