//! The work of a bridge's active process: comparing both registries, and renewing the copies.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::convert::Infallible;

use futures::FutureExt as _;
use futures::future::{join, pending, select_all};
use quorate_server_base::failure::warn;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::arguments::{Old, RunArguments};
use super::cluster::Cluster;
use super::nacos::Nacos;
use super::plan::{Listing, has_forgotten, plan};
use super::registry::{Trouble, each};
use super::report::{Finding, Kind, Removals, Report, registered};
use super::side::Side;
use super::{Bridge, configs};

/// Nacos's configurations and subscribers are read this many times less often than its instances.
const SLOWER: u32 = 5;
const NOT_READ_YET: &str = "Nacos's subscribers and configurations have not been read yet";
const NOTHING_SEEN: &str = "whether the URL, --namespace and --group are right: this process has seen no program in the old registry";
const WARMING_UP: &str =
    "the old registry may have restarted, so no copy leaves Quorate until --warm-up has passed";

pub(super) struct Copier<'a> {
    bridge: &'a Bridge<'a>,
    old: &'a Old,
    arguments: &'a RunArguments,
    cluster: Cluster<'a>,
    /// `None` until a comparison has ended.
    pub(super) report: watch::Sender<Option<Report>>,
    /// Since when the old registry cannot be read.
    pub(super) failing_since: Cell<Option<Instant>>,
    /// Until then, the old registry's lists may lack instances.
    warm_at: Cell<Instant>,
}

impl<'a> Copier<'a> {
    pub(super) fn new(bridge: &'a Bridge<'a>, old: &'a Old, arguments: &'a RunArguments) -> Self {
        Self {
            bridge,
            old,
            arguments,
            cluster: Cluster::new(bridge),
            report: watch::Sender::new(None),
            failing_since: Cell::new(None),
            warm_at: Cell::new(Instant::now()),
        }
    }

    /// Renewals have loops of their own, so that a side which does not respond delays none on the other.
    pub(super) async fn run(&self) -> Infallible {
        self.failing_since.set(None);
        if let Old::Nacos(nacos) = self.old {
            nacos.forget_timers();
        }
        let here = Side::new(&self.cluster, Kind::DiffersInQuorate);
        let there = Side::new(self.old.registry(), Kind::DiffersInOld);
        let services = watch::Sender::new(None);
        let others = RefCell::new(Vec::from_iter(
            matches!(self.old, Old::Nacos(_)).then(|| Finding::problem(NOT_READ_YET)),
        ));
        let compare = async {
            let (mut originals_in_old, mut has_seen_any) = (None, false);
            let mut removals = Removals::default();
            loop {
                let round = self.compare([&here, &there], &mut originals_in_old, &services);
                let mut findings = Box::pin(round).await;
                has_seen_any |= originals_in_old > Some(0);
                findings.extend((!has_seen_any).then(|| Finding::unchecked(NOTHING_SEEN)));
                findings.extend(others.borrow().iter().cloned());
                if let Old::Nacos(nacos) = self.old {
                    findings.extend(nacos.expiring_copies());
                }
                let blind_spots = self.arguments.blind_spots().into_iter();
                findings.extend(blind_spots.map(Finding::unchecked));
                self.publish([&here, &there], findings, &mut removals);
                sleep(self.arguments.interval).await;
            }
        };
        let inspect = async {
            let Old::Nacos(nacos) = self.old else {
                return pending().await;
            };
            let mut known = services.subscribe();
            drop(known.wait_for(Option::is_some).await);
            loop {
                let services = known.borrow().clone().unwrap_or_default();
                others.replace(Box::pin(self.inspect(nacos, &services)).await);
                sleep(self.arguments.interval * SLOWER).await;
            }
        };
        let loops = [
            compare.boxed_local(),
            inspect.boxed_local(),
            here.renew(self.arguments).boxed_local(),
            there.renew(self.arguments).boxed_local(),
        ];
        select_all(loops).await.0
    }

    /// Carries another leader's warm-up over into this process's own term.
    pub(super) fn note(&self, report: &Report) {
        if report.findings.iter().any(|one| one.detail == WARMING_UP) {
            self.begin_warm_up();
        }
    }

    fn begin_warm_up(&self) {
        self.warm_at.set(Instant::now() + self.arguments.warm_up());
    }

    async fn read(
        &self,
        side: &Side<'_>,
        expected: BTreeSet<String>,
        findings: &mut Vec<Finding>,
    ) -> Option<Listing> {
        let listing = side.registry.read(&expected).await;
        let listing = listing.map_err(|trouble| findings.push(Finding::problem(trouble)));
        let (mut listing, arguments) = (listing.ok()?, self.arguments);
        (listing.entries)
            .retain(|one| one.instance.origin().is_some() || !arguments.excludes(&one.service));
        (listing.partial).retain(|service, _| !arguments.excludes(service));
        let gaps = listing.partial.iter();
        findings.extend(gaps.map(|(service, why)| Finding::new(Kind::Problem, service, "", why)));
        findings.extend(listing.gap.iter().map(Finding::problem));
        Some(listing)
    }

    async fn compare(
        &self,
        [here, there]: [&Side<'_>; 2],
        originals_in_old: &mut Option<usize>,
        services: &watch::Sender<Option<BTreeSet<String>>>,
    ) -> Vec<Finding> {
        let (origin, ttl, mut findings) = (&self.bridge.origin, self.arguments.keep, Vec::new());
        let expected = &here.services() | &there.services();
        let mut old = self.read(there, expected, &mut findings).await;
        // A server in its warm-up lists no service that it has not heard of again.
        let copies = old.iter().flat_map(|old| old.copies(origin));
        let expected = copies.map(|one| one.service.clone()).collect();
        let quorate = self.read(here, expected, &mut findings).await;

        let now = Instant::now();
        let since = self.failing_since.get().unwrap_or(now);
        self.failing_since.set(old.is_none().then_some(since));
        let may_have_restarted = old.as_ref().is_none_or(|old| {
            let copied = quorate.iter().flat_map(|one| one.copies(origin)).count();
            let before = originals_in_old.replace(old.originals().count());
            let kept = Vec::from_iter(there.kept.borrow().values().cloned());
            // A first reading cannot have noticed an outage, so it takes the loss of even one of one instance for a restart.
            has_forgotten(old, before.unwrap_or(copied + 1), &kept)
        });
        if may_have_restarted {
            self.begin_warm_up();
        }
        if let Some(old) = &old {
            // A client can subscribe to a service that has no instance in Nacos.
            let names = quorate.iter().chain([old]).flat_map(|one| &one.services);
            services.send_replace(Some(names.cloned().collect()));
            findings.extend(quorate.iter().flat_map(|quorate| registered(old, quorate)));
        }

        let outward = old.as_ref();
        let outward = outward.map(|old| plan(origin, ttl, quorate.as_ref(), old, there.registry));
        if let Some(old) = &mut old
            && Instant::now() < self.warm_at.get()
        {
            findings.push(Finding::problem(WARMING_UP));
            let copies = quorate.iter().flat_map(|one| one.copies(origin));
            (old.partial).extend(copies.map(|one| (one.service.clone(), String::new())));
        }
        let inward =
            quorate.map(|quorate| plan(origin, ttl, old.as_ref(), &quorate, here.registry));
        let (inward, outward) = join(here.apply(inward), there.apply(outward)).await;
        [findings, inward, outward].concat()
    }

    /// Finds Nacos's subscribers, and copies its configurations.
    async fn inspect(&self, nacos: &Nacos, services: &BTreeSet<String>) -> Vec<Finding> {
        let mut findings = Vec::new();
        let services = Vec::from_iter(services.iter().filter(|one| !self.arguments.excludes(one)));
        let lists = each(&services, |one| nacos.subscribers(one).boxed_local()).await;
        let lists = lists.map_err(|trouble| findings.push(Finding::problem(trouble)));
        for (service, list) in services.iter().zip(lists.unwrap_or_default()) {
            match list {
                Ok(list) => findings.extend(
                    list.iter()
                        .map(|one| Finding::new(Kind::Subscriber, service, one, "")),
                ),
                Err(Trouble::Rejected(404 | 501, _)) => {
                    findings.push(Finding::unchecked(
                        "subscribers: this Nacos does not list them",
                    ));
                }
                Err(trouble) => findings.push(Finding::problem(trouble)),
            }
        }
        if !self.arguments.no_config {
            let copied = Box::pin(configs::copy(&self.cluster, nacos)).await;
            findings.extend(copied.unwrap_or_else(|trouble| vec![Finding::problem(trouble)]));
        }
        findings
    }

    /// Also logs the problems that are new.
    fn publish(&self, sides: [&Side<'_>; 2], mut findings: Vec<Finding>, removals: &mut Removals) {
        findings.extend(
            sides
                .iter()
                .filter_map(|side| side.renewal_problem.borrow().clone()),
        );
        let copies = sides.map(|side| side.kept.borrow().len());
        let report = Report {
            expiring_rounds: removals.update(&findings),
            ..Report::new(self.arguments.old.kind.title(), copies, findings)
        };
        let problems = |report: &Report| {
            let kinds = [Kind::Problem, Kind::ConfigConflict];
            let all = report
                .findings
                .iter()
                .filter(|one| kinds.contains(&one.kind));
            BTreeSet::from_iter(
                all.map(|one| one.detail.clone())
                    .filter(|text| text != NOT_READ_YET),
            )
        };
        self.report.send_if_modified(|last| {
            let before = last.as_ref().map(problems).unwrap_or_default();
            let now = problems(&report);
            now.difference(&before).for_each(warn);
            if now.is_empty() && !before.is_empty() {
                warn("no problem remains");
            }
            last.replace(report.clone()).as_ref() != Some(&report)
        });
    }
}
