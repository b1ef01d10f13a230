//! The conditions on the servers' own disks, memory, CPU, latency and links. One alert names all members that it concerns.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_proto::v1::{DiskReport, DiskState, MemberReport, MemberStatus, ResourceReport};

use crate::outlook;
use crate::rules::{Condition, Finding};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
/// The period over which CPU use and latency are averaged.
const WINDOW: Duration = MINUTE;
/// The alert threshold, as a fraction of the memory or CPU limit.
const MAX_USE: f64 = 0.9;
const MAX_COMMIT_SECONDS: f64 = 0.25;
/// An alert resolves only when its figure is below this part of the threshold.
const RESOLVES_BELOW: f64 = 0.9;

/// A member's figure as a multiple of the threshold, and its description. `None`: it has no such figure.
type Measure = fn(&Server, u64) -> Option<(f64, String)>;

/// The name of each alert, and how long its condition must hold.
pub(crate) const RULES: [(&str, Duration, Measure); 7] = [
    ("LinkDown", SECOND.saturating_mul(10), |one, _| one.links()),
    ("ServerDiskHung", SECOND.saturating_mul(5), |one, _| {
        one.disk(DiskState::Hung)
    }),
    ("ServerDiskSlow", MINUTE.saturating_mul(2), |one, _| {
        one.disk(DiskState::Slow)
    }),
    (
        "ServerDiskNearlyFull",
        SECOND.saturating_mul(5),
        Server::space,
    ),
    ("ServerHighMemory", MINUTE.saturating_mul(5), |one, _| {
        one.memory()
    }),
    ("ServerHighCpu", MINUTE.saturating_mul(10), |one, _| {
        one.cpu()
    }),
    ("ServerHighLatency", MINUTE.saturating_mul(5), |one, _| {
        one.latency()
    }),
];

/// A disk's problem, as a clause that names the disk.
pub fn disk_problem(disk: &DiskReport) -> Option<String> {
    let (path, latency) = (&disk.path, Duration::from_millis(disk.latency_ms));
    match disk.state() {
        DiskState::Healthy => None,
        DiskState::Slow => Some(format!(
            "the disk of {path} is slow: syncs take up to {latency:.1?}"
        )),
        DiskState::Full => Some(format!("the disk of {path} is full")),
        DiskState::Hung => Some(format!(
            "the disk of {path} has not responded for {latency:.0?}"
        )),
    }
}

/// The members' recent reports, by their ids.
#[derive(Debug, Default)]
pub struct Servers(BTreeMap<u64, Server>);

#[derive(Debug, Default)]
pub(crate) struct Server {
    name: String,
    /// The member's last report. It stays while the member is down, so an alert outlasts a member that its cause has
    /// ended.
    report: MemberReport,
    /// The oldest is the last from before the window.
    samples: VecDeque<(Duration, ResourceReport)>,
}

impl Servers {
    /// Takes the responses of all members. `now` is on a monotonic clock.
    pub fn observe(&mut self, members: Vec<MemberStatus>, now: Duration) {
        self.0
            .retain(|id, _| members.iter().any(|member| member.id == *id));
        for member in members {
            let server = self.0.entry(member.id).or_default();
            server.name = member.name;
            let Some(report) = member.report else {
                server.samples.clear();
                continue;
            };
            let samples = &mut server.samples;
            if let Some(sample) = report.resources {
                // After a restart the counters begin again.
                samples.retain(|(_, old)| {
                    old.cpu_seconds <= sample.cpu_seconds && old.commits <= sample.commits
                });
                samples.push_back((now, sample));
            }
            while samples.get(1).is_some_and(|(at, _)| *at + WINDOW <= now) {
                samples.pop_front();
            }
            server.report = report;
        }
    }

    /// `min_free` is the disk space, in bytes, below which a disk is nearly full.
    pub fn findings(&self, min_free: u64) -> Vec<Finding> {
        // A new leader has no averages yet.
        let is_known = self.0.values().any(|server| server.samples.len() > 1);
        let check = |(name, pending, measure): (&'static str, Duration, Measure)| {
            let (mut holds, mut clauses) = (false, Vec::new());
            for server in self.0.values() {
                if let Some((level, text)) =
                    measure(server, min_free).filter(|(level, _)| *level >= RESOLVES_BELOW)
                {
                    holds |= level >= 1.0;
                    clauses.push(format!("member {}: {text}", server.name));
                }
            }
            let condition = match clauses.join("; ") {
                summary if holds => Condition::Holds(summary),
                summary if !summary.is_empty() => Condition::Lingers(summary),
                _ if is_known => return None,
                _ => Condition::Unknown,
            };
            Some(Finding {
                pending: Some(pending),
                ..Finding::of_cluster(name, condition)
            })
        };
        // The last report of a member that is down would name credentials that have been renewed since.
        let running = self.0.iter().filter(|(_, one)| !one.samples.is_empty());
        let risks = outlook::risks(running.map(|(id, one)| (*id, one.name.as_str(), &one.report)));
        let ahead = outlook::NAMES.into_iter().filter_map(|name| {
            let holds = outlook::summary(name, &risks).map(Condition::Holds);
            let condition = holds.or((!is_known).then_some(Condition::Unknown))?;
            Some(Finding::of_cluster(name, condition))
        });
        RULES.into_iter().filter_map(check).chain(ahead).collect()
    }
}

impl Server {
    fn disk(&self, state: DiskState) -> Option<(f64, String)> {
        let disk = self
            .report
            .disk
            .as_ref()
            .filter(|disk| disk.state() == state)?;
        Some((1.0, disk_problem(disk)?))
    }

    fn space(&self, min_free: u64) -> Option<(f64, String)> {
        let free = self.report.disk_free_bytes?;
        let disk = self.report.disk.as_ref();
        let path = disk.map_or("its data directory", |disk| &disk.fullest_path);
        let text = format!("the disk of {path} has {} MiB free", free >> 20);
        Some((min_free as f64 / free.max(1) as f64, text))
    }

    fn links(&self) -> Option<(f64, String)> {
        // The slots of a member that is down have another leader.
        let imports = &self
            .report
            .links
            .as_ref()
            .filter(|_| !self.samples.is_empty())?
            .imports;
        let down = Vec::from_iter(
            imports
                .iter()
                .filter(|it| it.stale_slots > 0)
                .map(|it| &*it.region),
        );
        (!down.is_empty()).then(|| (1.0, format!("its link from {} is down", down.join(" and "))))
    }

    fn memory(&self) -> Option<(f64, String)> {
        let now = self
            .report
            .resources
            .filter(|now| now.memory_limit_bytes > 0)?;
        let used = now.resident_bytes as f64 / now.memory_limit_bytes as f64;
        let text = format!(
            "it uses {:.0}% of {} MiB of memory",
            used * 100.0,
            now.memory_limit_bytes >> 20
        );
        Some((used / MAX_USE, text))
    }

    /// The seconds between the oldest and the newest sample, and both.
    fn window(&self) -> Option<(f64, &ResourceReport, &ResourceReport)> {
        let ((began, first), (ended, last)) = (self.samples.front()?, self.samples.back()?);
        (ended > began).then(|| (ended.saturating_sub(*began).as_secs_f64(), first, last))
    }

    fn cpu(&self) -> Option<(f64, String)> {
        let (seconds, first, last) = self.window()?;
        let cores = Some(last.cpu_limit_cores).filter(|cores| *cores > 0.0)?;
        let used = (last.cpu_seconds - first.cpu_seconds) / seconds / cores;
        let text = format!("it uses {:.0}% of {cores} CPU cores", used * 100.0);
        Some((used / MAX_USE, text))
    }

    fn latency(&self) -> Option<(f64, String)> {
        let (_, first, last) = self.window()?;
        let commits = last
            .commits
            .checked_sub(first.commits)
            .filter(|commits| *commits > 0)?;
        let mean = (last.commit_seconds - first.commit_seconds) / commits as f64;
        let text = format!("its commits take {:.0} ms on average", mean * 1e3);
        Some((mean / MAX_COMMIT_SECONDS, text))
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::Alert;

    use super::*;
    use crate::{Now, Tracker};

    /// The alerts that fire or resolve in half an hour. `load` gives the parts of the memory and of the CPU in use and
    /// the commit latency at a second, or `None` while the second member is down.
    fn transitions(load: impl Fn(u64) -> Option<(f64, f64, f64)>) -> Vec<String> {
        let (mut servers, mut tracker) = (Servers::default(), Tracker::new(30 * SECOND));
        let (mut firing, mut seen) = (Vec::<Alert>::new(), Vec::new());
        let idle = ResourceReport {
            memory_limit_bytes: 1 << 30,
            cpu_limit_cores: 0.5,
            ..ResourceReport::default()
        };
        let mut used = idle;
        for second in (10..1_800).step_by(10) {
            let loaded = load(second).map(|(memory, cpu, latency)| {
                used.resident_bytes = (memory * f64::from(1 << 30)) as u64;
                used.cpu_seconds += cpu * 5.0;
                used.commits += 1;
                used.commit_seconds += latency;
                used
            });
            let members = [(1, Some(idle)), (2, loaded)].map(|(id, resources)| MemberStatus {
                id,
                name: format!("m{id}"),
                report: resources.map(|_| MemberReport {
                    resources,
                    ..MemberReport::default()
                }),
                ..MemberStatus::default()
            });
            let now = Now {
                unix_ms: second * 1_000,
                monotonic: Duration::from_secs(second),
            };
            servers.observe(members.into(), now.monotonic);
            for change in tracker.changes(&firing, servers.findings(0), now) {
                tracker.stored(&change);
                let was_firing = firing.extract_if(.., |one| one.name == change.name).count() > 0;
                if change.ends_at_ms > 0 {
                    seen.push(format!("{second} {} resolved", change.name));
                    continue;
                }
                if !was_firing {
                    seen.push(format!("{second} {} {}", change.name, change.summary));
                }
                firing.push(change);
            }
        }
        seen
    }

    #[test]
    fn sustained_use_fires_and_bursts_do_not() {
        let bursts = |second| {
            Some(if second % 600 < 200 {
                (1.0, 1.0, 2.0)
            } else {
                (0.1, 0.0, 0.001)
            })
        };
        assert_eq!(transitions(bursts), [""; 0]);
        assert_eq!(
            transitions(|_| Some((0.95, 1.0, 0.3))),
            [
                "310 ServerHighMemory member m2: it uses 95% of 1024 MiB of memory",
                "320 ServerHighLatency member m2: its commits take 300 ms on average",
                "620 ServerHighCpu member m2: it uses 100% of 0.5 CPU cores",
            ]
        );
    }

    #[test]
    fn an_alert_lasts_while_its_figure_hovers_or_its_member_is_down() {
        let seen = transitions(|second| match second {
            0..400 => Some((0.91, 0.0, 0.0)),
            400..800 => Some((0.85, 0.0, 0.0)),
            800..1_200 => None,
            _ => Some((0.5, 0.0, 0.0)),
        });
        assert_eq!(seen[1..], ["1230 ServerHighMemory resolved"]);
    }
}
