//! The task behind a session: feeds the engine with messages and the time, and carries out what it
//! decides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate_proto::v1;
use quorate_types::ServiceKey;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};
use tokio_util::sync::CancellationToken;

use super::reporter::Reporter;
use super::site::SiteStream;
use super::unsaved::Unsaved;
use super::{Core, Load, Shared, patience};
use crate::discovery::service::{Confirmed, Published, Service};
use crate::driver::disk::Kept;
use crate::driver::now;
use crate::driver::sites::Sites;
use crate::engine::promotion::Site;
use crate::engine::session::Output;
use crate::engine::view::CacheState;

/// Between two looks at what only time changes: breakers, warm-up, the disk.
const TICK: Duration = Duration::from_secs(1);
/// Files read at a time.
const LOADS_AT_ONCE: usize = 8;

/// What a [`Load`] has found.
struct Loaded {
    load: Load,
    view: Option<Kept>,
    policy: Option<(u64, v1::ServicePolicy)>,
}

/// The task's own things.
pub(crate) struct Task {
    shared: Arc<Shared>,
    closing: CancellationToken,
    /// How long closing may take.
    close_within: Duration,
    primary: SiteStream,
    backup: Option<Box<SiteStream>>,
    reporter: Reporter,
    /// Files being read.
    loads: JoinSet<Loaded>,
    /// Those not read yet at the last tick.
    slow_loads: BTreeSet<ServiceKey>,
    /// When what was read from disk was written.
    written: BTreeMap<ServiceKey, SystemTime>,
    /// Views to be written.
    unsaved: Unsaved,
    saving: JoinSet<()>,
    unreachable: Option<Arc<str>>,
    /// Whether every server of the primary cluster has failed.
    is_outage: bool,
    ticks: u64,
    closed: bool,
}

impl Task {
    pub(crate) fn new(
        shared: Arc<Shared>,
        sites: &Sites,
        closing: CancellationToken,
        close_within: Duration,
        mut random: fastrand::Rng,
    ) -> Self {
        let mut stream = |site| SiteStream::new(site, sites.get(site).clone(), random.fork());
        Self {
            shared,
            closing,
            close_within,
            primary: stream(Site::Primary),
            backup: sites.backup().map(|_| Box::new(stream(Site::Backup))),
            reporter: Reporter::new(now(), random),
            loads: JoinSet::new(),
            slow_loads: BTreeSet::new(),
            written: BTreeMap::new(),
            unsaved: Unsaved::default(),
            saving: JoinSet::new(),
            unreachable: None,
            is_outage: false,
            ticks: 0,
            closed: false,
        }
    }

    /// Runs until the client is closed.
    pub(crate) async fn run(mut self) {
        let mut tick = interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let closing = self.closing.clone();
        let mut told_to_close = false;
        loop {
            let timer = self.act();
            if self.closed {
                break;
            }
            let busy = self.shared.is_busy();
            tokio::select! {
                biased;
                () = advance(&mut self.primary, self.backup.as_deref_mut(), &self.shared) => {}
                () = closing.cancelled(), if !told_to_close => {
                    told_to_close = true;
                    let mut core = self.shared.core.lock();
                    self.reporter.report(&self.shared, &mut core.engine);
                    core.engine.close(now(), patience(self.close_within));
                    core.settle();
                }
                () = self.shared.wake.notified() => {}
                () = sleep_until(timer.unwrap_or_else(Instant::now)), if timer.is_some() => {}
                Some(loaded) = self.loads.join_next() => {
                    if let Ok(loaded) = loaded {
                        self.loaded(loaded);
                    }
                }
                Some(_) = self.saving.join_next() => {}
                _ = tick.tick(), if busy => self.tick(),
            }
        }
        self.save();
        while self.saving.join_next().await.is_some() {}
        self.save();
        while self.saving.join_next().await.is_some() {}
    }

    /// Does everything that can be done now; gives the next moment of the engine.
    fn act(&mut self) -> Option<Instant> {
        loop {
            let shared = Arc::clone(&self.shared);
            let mut core = shared.core.lock();
            let now = now();
            // Before anything is sent: a reconnect must not register a former leader again.
            core.withdraw_former_leaders(now);
            core.engine.timer(now);
            let was_outage = self.is_outage;
            self.is_outage = core.engine.primary.last_failure().is_some()
                && (was_outage || self.primary.have_all_failed());
            if self.is_outage {
                core.engine.primary.use_reserves();
            }
            // A health check's result reaches the backup's session here.
            core.settle();
            shared.govern(&mut core, now);
            self.reporter.advance(&shared, now, &mut core.engine);
            self.primary.send(&mut core.engine, now);
            if let Some(backup) = &mut self.backup {
                backup.send(&mut core.engine, now);
            }
            core.settle();
            let outputs = std::mem::take(&mut core.outputs);
            while self.loads.len() < LOADS_AT_ONCE
                && let Some(load) = core.loads.pop()
            {
                self.load(load);
            }
            let has_turned = was_outage != self.is_outage;
            if outputs.is_empty() && !has_turned {
                let report = shared.is_busy().then(|| self.reporter.next_timer());
                let timers = core.engine.next_timer().into_iter().chain(report);
                return timers.min().map(Instant::from);
            }
            let changed = self.publications(&core, &outputs, has_turned);
            drop(core);
            for (service, published) in changed {
                self.publish(&service, published);
            }
            for (site, output) in outputs {
                self.closed |= output == Output::Closed;
                match (site, &mut self.backup) {
                    (Site::Backup, Some(backup)) => backup.carry_out(output, &shared),
                    _ => self.primary.carry_out(output, &shared),
                }
            }
        }
    }

    /// What is to be published: the services the outputs name, or all if the servers' being
    /// reachable changed.
    fn publications(
        &mut self,
        core: &Core,
        outputs: &[(Site, Output)],
        has_turned: bool,
    ) -> Vec<(Arc<Service>, Published)> {
        let closed = outputs.iter().any(|(_, output)| *output == Output::Closed);
        let unreachable = core.engine.last_failure();
        let unreachable = unreachable.as_deref();
        let turned = has_turned || unreachable.is_some() != self.unreachable.is_some();
        if unreachable != self.unreachable.as_deref() {
            self.unreachable = unreachable.map(Arc::from);
        }
        let services = self.shared.services();
        let read =
            |service: &Arc<Service>| Some((service.clone(), self.read(core, service, closed)?));
        if turned || closed {
            return services.values().filter_map(read).collect();
        }
        let changed = outputs.iter().filter_map(|(_, output)| match output {
            Output::Changed(service) => Some(service),
            _ => None,
        });
        let changed = BTreeSet::from_iter(changed).into_iter();
        changed
            .filter_map(|key| read(services.get(key.name())?))
            .collect()
    }

    fn read(&self, core: &Core, service: &Service, closed: bool) -> Option<Published> {
        let shown = core.engine.shown(&service.key)?;
        let state = shown.state;
        let before = service.published();
        Some(Published {
            instances: shown.instances.clone(),
            departures: Arc::clone(shown.departures),
            state,
            version: shown.version,
            complete: shown.complete,
            confirmed: match (state, before.confirmed) {
                (Some(CacheState::Live), _) => Confirmed::Live,
                (Some(CacheState::Stale), Confirmed::Live) => Confirmed::At(service.heard()),
                (Some(CacheState::Stale), before) => before,
                (Some(CacheState::Snapshot), _) => self
                    .written
                    .get(&service.key)
                    .map_or(Confirmed::Never, |at| Confirmed::Written(*at)),
                (Some(CacheState::Static) | None, _) => Confirmed::Never,
            },
            resyncs: shown.resyncs,
            refused: shown.refused.cloned(),
            unreachable: self.unreachable.clone(),
            is_outage: self.is_outage && self.unreachable.is_some(),
            closed,
        })
    }

    fn publish(&mut self, service: &Arc<Service>, published: Published) {
        let live = published.state == Some(CacheState::Live);
        let before = service.published();
        // A view that is merged from two clusters has no version.
        let is_new = before.version != published.version
            || before.state == Some(CacheState::Snapshot)
            || (published.version.is_none() && !before.instances.is(&published.instances));
        if live && is_new && self.shared.disk.is_some() {
            self.unsaved.insert(service.key.clone());
        }
        service.publish(published);
    }

    fn load(&mut self, load: Load) {
        let disk = self.shared.disk.clone();
        self.loads.spawn_blocking(move || {
            let disk = |wanted: bool| disk.as_ref().filter(|_| wanted);
            Loaded {
                view: disk(load.view).and_then(|disk| disk.load(&load.service)),
                policy: disk(load.policy).and_then(|disk| disk.load_policy(&load.service)),
                load,
            }
        });
    }

    fn loaded(&mut self, Loaded { load, view, policy }: Loaded) {
        if let Some(view) = &view {
            self.written.insert(load.service.clone(), view.written_at);
        }
        let mut core = self.shared.core.lock();
        let is_reserve = (self.shared.disk.as_ref()).is_some_and(|disk| disk.is_default);
        if load.policy {
            (core.engine.policies).loaded(&load.service, policy, is_reserve);
        }
        let primary = &mut core.engine.primary;
        match view.map(|view| (view.cluster, view.snapshot)) {
            Some(view) if is_reserve => primary.reserve(now(), &load.service, view),
            view if load.view => primary.loaded(&load.service, view),
            _ => {}
        }
        core.settle();
    }

    /// Asks the server without what the disk may have, if that takes longer than from one tick to
    /// the next: a disk that hangs must not stop discovery.
    fn hurry_loads(&mut self) {
        let mut core = self.shared.core.lock();
        if self.loads.is_empty() && core.loads.is_empty() {
            self.slow_loads.clear();
            return;
        }
        let loading = core.engine.primary.subscriptions.loading();
        for service in loading.intersection(&self.slow_loads) {
            tracing::warn!(%service, "reading the cache directory timed out; querying the server instead");
            core.engine.primary.loaded(service, None);
        }
        core.settle();
        self.slow_loads = loading;
    }

    /// Starts writing what changed, unless that is still under way: then the next tick will, and
    /// only the newest of each service is written.
    fn save(&mut self) {
        let Some(disk) = self.shared.disk.clone() else {
            return;
        };
        if !self.saving.is_empty() {
            return;
        }
        let mut core = self.shared.core.lock();
        let policies = core.engine.policies.take_unsaved();
        if self.closed {
            self.unsaved.end_pauses();
        }
        let due = self.unsaved.take(self.ticks);
        if policies.is_empty() && due.is_empty() {
            return;
        }
        let written_at = SystemTime::now();
        let views: Vec<(ServiceKey, Kept)> = due
            .into_iter()
            .filter_map(|key| {
                let (cluster, snapshot) = core.engine.snapshot(&key)?;
                (self.unsaved).note_write(&key, snapshot.instances.len(), self.ticks);
                let kept = Kept {
                    cluster,
                    written_at,
                    snapshot,
                };
                Some((key, kept))
            })
            .collect();
        drop(core);
        self.saving.spawn_blocking(move || {
            // Policies first: a crash must not leave a view without its policy.
            for (service, cluster, policy) in policies {
                disk.save_policy(&service, cluster, policy);
            }
            for (service, view) in views {
                disk.save(&service, view);
            }
        });
    }

    fn tick(&mut self) {
        self.ticks += 1;
        let moment = self.shared.clock.moment();
        for service in self.shared.services().values() {
            service.catch_up(moment);
            if service.balancer.needs_tick() {
                service.balancer.tick(moment);
            }
        }
        self.hurry_loads();
        self.save();
        if self.ticks.is_multiple_of(60) {
            let services = self.shared.services();
            self.written
                .retain(|key, _| services.contains_key(key.name()));
        }
    }
}

/// Waits for an event of either stream. Neither can starve the other.
async fn advance(primary: &mut SiteStream, backup: Option<&mut SiteStream>, shared: &Shared) {
    match backup {
        None => primary.advance(shared).await,
        Some(backup) => tokio::select! {
            () = primary.advance(shared) => {}
            () = backup.advance(shared) => {}
        },
    }
}

impl Drop for Task {
    /// Usually everything is said by now. But the runtime may end first, and then nobody else
    /// tells those who wait on another one.
    fn drop(&mut self) {
        let mut core = self.shared.core.lock();
        core.closed = true;
        core.standings.clear();
        let unanswered = std::mem::take(&mut core.answers);
        drop(core);
        drop(unanswered);
        for provider in self.shared.providers.load().values() {
            provider.close();
        }
        for service in self.shared.services().values() {
            let published = service.published();
            if !published.closed {
                service.publish(Published {
                    closed: true,
                    ..Published::clone(&published)
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builder::Options;
    use crate::driver::session::tests::{options, start};

    #[tokio::test]
    async fn a_disk_that_hangs_does_not_stop_discovery() {
        let (driver, mut task) = start(&Options {
            cache_dir: Some("never-read".into()),
            ..options()
        });
        let service = ServiceKey::new("", "web").unwrap();
        driver.follow(service.clone()).unwrap();
        let loading = || {
            driver
                .shared
                .core
                .lock()
                .engine
                .primary
                .subscriptions
                .loading()
        };
        task.tick();
        assert!(loading().contains(&service), "it has its time");
        task.tick();
        assert!(loading().is_empty(), "the server is asked");
    }
}
