//! Removes copies from r-nacos without harm to a program that has registered at a copy's address.
//!
//! r-nacos has one instance for each address. A registration there keeps the metadata, and a weight of 1 changes nothing.
//! A copy has a *signed* weight and repeats its cluster in its metadata, so any other weight or cluster shows a program.
//! A program with the weight 1 in the same cluster can pass for the copy, and a deletion has no condition. Expiry has one:
//! it spares an instance with beats or with a connection. So the bridge deletes nothing. It ends a copy's beats, and then
//! registers a *timer*, a disabled instance without beats. What is still healthy when its timer is not is a program.
//!
//! Until it expires, a copy can be *hidden* by the weight -0. Disabling it would not do: the bridge could not list it
//! again, and a program that registers over gRPC stays disabled. A user's weight of 0 is positive.
//!
//! While a server of r-nacos joins its cluster, an instance can lose its expiry until the next write. So both a timer and
//! a copy are written again if they are overdue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use quorate_mapping::instance::address;
use quorate_mapping::nacos::host::DEFAULT_CLUSTER;
use quorate_server_base::failure::warn;
use serde_json::Value;
use tokio::time::sleep;

use super::Nacos;
use super::host::{Host, Place, WRITTEN_CLUSTER};
use super::route::Route;
use crate::bridge::plan::Entry;
use crate::bridge::registry::{Registry as _, Trouble, each};
use crate::bridge::report::{Finding, Kind};

/// The start of a hidden copy's cluster name, before the former one. Any registration or beat replaces it.
const HIDDEN: &str = "quorate-removed-";
/// r-nacos takes a weight of exactly 1 for no change.
const ALMOST_ONE: f64 = 1.0001;
/// Added to a copy's weight, which is in hundredths. r-nacos's 32-bit weights can hold it beside the largest.
pub(super) const SIGNATURE: f64 = 0.001;
/// A copy whose timer is older is about to be unhealthy. Hiding it would only delay finding a program.
const HIDING_PERIOD: Duration = Duration::from_secs(10);
/// No timer expires sooner. Until then, another server of r-nacos may not have it.
const MIN_TIMER: Duration = Duration::from_secs(3);
/// Above the default time until an instance is gone.
const FIRST_TIMER_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const POLLS_PER_MESSAGE: u32 = 15;
const LATE: &str = "copies in r-nacos turn unhealthy before their next beat; if this lasts, raise r-nacos's \
    RNACOS_NAMING_HEALTH_TIMEOUT_SECOND and RNACOS_NAMING_INSTANCE_TIMEOUT_SECOND";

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

    /// The cluster of a hidden copy. `None` if a program has registered since it was hidden.
    pub(super) fn former_cluster(&self) -> Option<&str> {
        self.cluster().strip_prefix(HIDDEN)
    }

    fn is_signed(&self) -> bool {
        (self.weight % 0.01 - SIGNATURE).abs() < SIGNATURE / 4.0
    }

    /// Whether it is as a bridge has written it.
    pub(super) fn is_untouched(&self) -> bool {
        let is_as_written = match self.is_hidden() {
            true => self.former_cluster().is_some(),
            false => self.is_signed() && self.mark(WRITTEN_CLUSTER) == Some(self.cluster()),
        };
        is_as_written && ![self.ephemeral, self.enabled].contains(&Some(false))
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
        match self.api.get::<Value>(Route::Switches.with(&[])).await {
            Ok(switches) => self.is_r_nacos.set(Some(switches["name"] == "R-NACOS")),
            Err(Trouble::Rejected(410, _)) => self.is_r_nacos.set(Some(false)),
            // r-nacos has the route, and lets every user read it.
            Err(Trouble::Rejected(..)) => {}
            Err(unavailable) => return Err(unavailable),
        }
        Ok(())
    }

    pub(in crate::bridge) fn expiring_copies(&self) -> Vec<Finding> {
        let finding = |place: &Place| {
            let address = address(&place.ip, place.port);
            Finding::new(Kind::Expiring, &place.service, &address, "")
        };
        self.expiring.borrow().keys().map(finding).collect()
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
        let timer = self.expiring.borrow().get(&place).copied().flatten();
        if timer.is_some_and(|timer| timer.start.elapsed() > HIDING_PERIOD) {
            return Ok(());
        }
        // This comes first, so that a renewal in progress sends no beat. The write outdates any timer.
        self.expiring.borrow_mut().insert(place.clone(), None);
        match self.find(copy).await? {
            Some(host) => self.write_hidden(&place, &host).await,
            None => Ok(()),
        }
    }

    async fn write_hidden(&self, place: &Place, host: &Host) -> Result<(), Trouble> {
        let cluster = host.former_cluster().unwrap_or(host.cluster());
        let cluster = format!("{HIDDEN}{cluster}");
        (self.register(place, &cluster, -0.0, &host.unmarked())).await
    }

    /// Sends a beat if the copy is still there. One for a program would replace the program's cluster name.
    pub(super) async fn check_and_beat(&self, copy: &Entry) -> Result<(), Trouble> {
        let place = Place::of(copy);
        let was_expiring = self.expiring.borrow_mut().remove(&place).is_some();
        let host = self.find(copy).await?;
        let Some(host) = host.filter(|_| !self.expiring.borrow().contains_key(&place)) else {
            return Ok(());
        };
        self.beat(copy).await?;
        match host.healthy || was_expiring {
            true => Ok(()),
            false => Err(Trouble::Rejected(0, LATE.to_owned())),
        }
    }

    /// Finds the programs among a service's expiring copies. It needs nothing of Quorate, and the hidden copies of an
    /// earlier process or of another bridge count too.
    pub(super) async fn settle(&self, service: &str, hosts: &[Host]) -> Result<(), Trouble> {
        let suspects = hosts.iter().filter(|host| self.has_set_weight(host));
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

    /// Whether the weight is the bridge's. A program that has kept it has the weight 1.
    fn has_set_weight(&self, host: &Host) -> bool {
        host.is_hidden() || (host.is_signed() && host.origin() == Some(&self.origin))
    }

    async fn examine(&self, place: &Place, host: &Host) -> Result<(), Trouble> {
        if !host.is_untouched() {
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
        let query = self.about(Route::Register, &place.timer(), DEFAULT_CLUSTER);
        self.api.send(query.with(&[("enabled", "false")])).await?;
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
            let Some(host) = host.filter(|host| is_expiring && self.has_set_weight(host)) else {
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
        let cluster = program.former_cluster().unwrap_or(program.cluster());
        (self.register(place, cluster, ALMOST_ONE, &program.unmarked())).await?;
        warn(format_args!(
            "a program has registered in r-nacos at the address of a copy, and stays: {}:{} in {}",
            place.ip, place.port, place.service
        ));
        Ok(())
    }

    /// Returns when each expiring copy is gone or has proved to be a program.
    pub(super) async fn await_expiry(&self) -> Result<(), Trouble> {
        let mut polls = 0;
        while !self.expiring.borrow().is_empty() {
            sleep(POLL_INTERVAL).await;
            let listing = self.read(&BTreeSet::new()).await?;
            if let Some((service, why)) = listing.partial.first_key_value() {
                return Err(Trouble::Rejected(0, format!("{service}: {why}")));
            }
            let count = self.expiring.borrow().len();
            if count > 0 && polls % POLLS_PER_MESSAGE == 0 {
                warn(format_args!(
                    "waiting for the copies to expire in r-nacos, about 35 s in all with its default timeouts; {count} left"
                ));
            }
            polls += 1;
        }
        Ok(())
    }
}
