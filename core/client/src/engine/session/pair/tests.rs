//! Two sessions without driver or servers: the test plays both clusters, and the clock.

use quorate_proto::v1::session_command::Body;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::{ContentHash, ErrorCode, RemovalReason};

use super::merge::RETURN_TIMEOUT;
use super::*;
use crate::engine::promotion::Site::{Backup, Primary};
use crate::engine::session::registrations::Notice;

const SECOND: Duration = Duration::from_secs(1);

struct Bench {
    sessions: Sessions,
    now: Instant,
    outputs: Vec<Output>,
    revision: u64,
}

fn web() -> ServiceKey {
    ServiceKey::new("", "web").unwrap()
}

fn name(id: &str) -> Name {
    Name::new((web(), id.to_owned()))
}

fn instance(id: &str) -> Instance {
    Instance {
        id: id.to_owned(),
        revision: 1,
        ..Instance::new("h:1")
    }
}

fn removal(id: &str, reason: v1::RemovalReason) -> v1::Removal {
    v1::Removal {
        id: id.to_owned(),
        revision: u64::MAX,
        reason: reason as i32,
        removed_at_ms: 0,
    }
}

impl Bench {
    /// Subscribes to `web`; no cluster has responded yet.
    fn new(configured: Vec<Instance>) -> Self {
        let settings = Settings {
            client_id: "client".to_owned(),
            client_name: "test".to_owned(),
            request_timeout: 5 * SECOND,
            rotate_after: None,
            majority: false,
            selectors: Default::default(),
            obeys_policies: true,
            is_for_sidecar: false,
        };
        let random = &mut fastrand::Rng::with_seed(7);
        let mut bench = Self {
            sessions: Sessions::new(settings.clone(), Some(settings), random),
            now: Instant::now(),
            outputs: Vec::new(),
            revision: 0,
        };
        bench.sessions.follow(bench.now, &web(), configured, false);
        bench.pass(Duration::ZERO);
        bench
    }

    fn with_views(primary: &str, backup: &str) -> Self {
        let mut bench = Self::new(Vec::new());
        for (site, ids) in [(Primary, primary), (Backup, backup)] {
            bench.open(site);
            bench.view(site, ids, true);
        }
        bench
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.sessions.timer(self.now);
        let outputs = self.sessions.take_outputs(self.now).into_iter();
        self.outputs.extend(outputs.map(|(_, output)| output));
    }

    fn hear(&mut self, site: Site, body: Event) {
        let events = vec![v1::SessionEvent { body: Some(body) }];
        let session = self.sessions.session(site);
        let response = v1::SessionResponse {
            events,
            ..Default::default()
        };
        session.received(self.now, response);
        self.pass(Duration::ZERO);
    }

    fn open(&mut self, site: Site) {
        self.sessions.session(site).dialled(self.now);
        self.sessions.session(site).next_message(self.now).unwrap();
        let opened = v1::SessionOpened {
            heartbeat_interval_ms: 60_000,
            ..Default::default()
        };
        self.hear(site, Event::Opened(opened));
    }

    fn lose(&mut self, site: Site) {
        self.sessions.ended(site, self.now, "connection refused");
        self.pass(Duration::ZERO);
        self.pass(SECOND);
    }

    /// A snapshot with these ids; `-id` is a tombstone.
    fn view(&mut self, site: Site, ids: &str, complete: bool) {
        let (removed, listed): (Vec<_>, Vec<_>) =
            ids.split_whitespace().partition(|id| id.starts_with('-'));
        let listed: Vec<_> = listed.into_iter().map(instance).collect();
        let tombstone = |id: &&str| removal(&id[1..], v1::RemovalReason::Deregistered);
        self.revision += 1;
        let snapshot = v1::ServiceSnapshot {
            service: Some((&web()).into()),
            version: Some(v1::ViewVersion {
                epoch: 1,
                revision: self.revision,
                content_hash: ContentHash::of(&listed).value(),
            }),
            instances: listed.iter().map(Into::into).collect(),
            removed: removed.iter().map(tombstone).collect(),
            complete,
            absent_reason: v1::RemovalReason::SessionLost as i32,
            ..Default::default()
        };
        self.hear(site, Event::Snapshot(snapshot));
    }

    /// The ids that callers see, and whether the backup has a part in them.
    fn shown(&self) -> (String, bool) {
        let shown = self.sessions.shown(&web()).unwrap();
        let ids: Vec<_> = shown.instances.iter().map(|one| one.id.as_str()).collect();
        let mut metrics = BackupMetrics::default();
        self.sessions.count(&mut metrics);
        (ids.join(" "), metrics.services == 1)
    }

    /// Responds to the registrations that a cluster is sent; returns them as `+id` and `-id`.
    fn respond(&mut self, site: Site, code: u32) -> String {
        self.pass(Duration::ZERO);
        let message = self.sessions.session(site).next_message(self.now);
        let mut sent = Vec::new();
        for command in message.unwrap_or_default().commands {
            sent.push(match command.body.unwrap() {
                Body::Register(register) => format!("+{}", register.instance.unwrap().id),
                Body::Deregister(deregister) => format!("-{}", deregister.id),
                Body::Close(_) => "close".to_owned(),
                _ => continue,
            });
            let ack = v1::SessionAck {
                request_id: command.request_id,
                code,
                revision: 9,
                ..Default::default()
            };
            self.hear(site, Event::Ack(ack));
        }
        sent.join(" ")
    }

    /// Registers with the owner and ticket 1.
    fn register(&mut self) {
        let now = self.now;
        self.sessions.change(now, &name("a"), 1, |primary| {
            primary.register(now, &web(), instance("a"), 1, 1)
        });
    }

    fn result(&self, ticket: Ticket) -> Option<Result<u64, ErrorCode>> {
        self.outputs.iter().find_map(|output| match output {
            Output::Notice(Notice::Answer(answered, result)) if *answered == ticket => {
                Some(result.clone().map_err(|error| error.code()))
            }
            _ => None,
        })
    }

    fn evict(&mut self, site: Site) {
        let evicted = v1::SessionEvicted {
            service: Some((&web()).into()),
            removal: Some(removal("a", v1::RemovalReason::Operator)),
        };
        self.hear(site, Event::Evicted(evicted));
    }

    fn is_evicted(&self) -> bool {
        let notice = Notice::Evicted(1, RemovalReason::Operator);
        self.outputs.contains(&Output::Notice(notice))
    }
}

fn merged(ids: &str) -> (String, bool) {
    (ids.to_owned(), true)
}

fn primary(ids: &str) -> (String, bool) {
    (ids.to_owned(), false)
}

fn number(code: ErrorCode) -> u32 {
    code.number().into()
}

#[test]
fn a_failover_keeps_what_only_the_primary_knew_and_follows_the_backup() {
    let mut bench = Bench::with_views("a b late only", "a b c -late");
    assert_eq!(bench.shown(), primary("a b late only"));
    bench.sessions.ended(Primary, bench.now, "reset");
    bench.pass(Duration::ZERO);
    assert_eq!(bench.shown(), primary("a b late only"), "it may only move");
    bench.pass(SECOND);
    assert_eq!(bench.shown(), merged("a b c only"));
    bench.view(Backup, "b c d", true);
    assert_eq!(bench.shown(), merged("b c d only"));
    bench.lose(Backup);
    assert_eq!(bench.shown(), merged("b c d only"));
}

#[test]
fn a_primary_that_is_filling_neither_shrinks_the_list_nor_brings_instances_back() {
    let mut bench = Bench::with_views("a b", "a b");
    bench.lose(Primary);
    bench.view(Backup, "b c -a", true);
    bench.open(Primary);
    for (ids, complete) in [("", false), ("a", false), ("b", true), ("", true)] {
        bench.view(Primary, ids, complete);
        assert_eq!(bench.shown(), merged("b c"), "{ids}");
    }
    bench.pass(RETURN_TIMEOUT);
    assert_eq!(bench.shown(), merged("b c"), "an empty list never wins");
    bench.view(Primary, "b c", true);
    assert_eq!(bench.shown(), primary("b c"));
}

#[test]
fn a_client_that_starts_while_the_primary_fills_waits_briefly_for_the_backup() {
    let filling = || {
        let mut bench = Bench::new(Vec::new());
        bench.open(Primary);
        bench.view(Primary, "", false);
        bench
    };
    let state = |bench: &Bench| bench.sessions.shown(&web()).unwrap().state;
    let mut bench = filling();
    assert_eq!(state(&bench), None);
    bench.open(Backup);
    bench.view(Backup, "a", true);
    assert_eq!(bench.shown(), merged("a"));
    bench.view(Primary, "a", true);
    assert_eq!(bench.shown(), primary("a"));

    let mut bench = filling();
    bench.pass(2 * SECOND);
    assert_eq!(state(&bench), Some(CacheState::Live));
}

#[test]
fn a_primary_that_stays_different_is_believed_in_the_end() {
    let mut bench = Bench::with_views("a b", "a b");
    bench.lose(Primary);
    bench.open(Primary);
    bench.view(Primary, "a new", true);
    bench.pass(RETURN_TIMEOUT - SECOND);
    assert_eq!(bench.shown(), merged("a b new"));
    bench.pass(SECOND);
    assert_eq!(bench.shown(), primary("a new"));
}

#[test]
fn configured_instances_give_way_to_the_backup_only_when_it_is_complete() {
    let mut bench = Bench::new(vec![instance("static")]);
    bench.sessions.primary.dialled(bench.now);
    bench.sessions.ended(Primary, bench.now, "refused");
    assert_eq!(bench.sessions.last_failure(), None, "one is left to try");
    bench.open(Backup);
    bench.view(Backup, "a", false);
    assert_eq!(bench.shown(), merged("a static"));
    bench.view(Backup, "a", true);
    assert_eq!(bench.shown(), merged("a"));
}

#[test]
fn a_primary_that_rejects_the_client_is_not_bypassed() {
    let mut bench = Bench::new(Vec::new());
    bench.sessions.primary.dialled(bench.now);
    let error = Error::new(ErrorCode::Unauthenticated, "no");
    bench
        .sessions
        .rejected(Primary, bench.now, &error, Ends::Registrations);
    bench.open(Backup);
    bench.view(Backup, "a", true);
    bench.pass(2 * SECOND);
    assert_eq!(bench.shown(), primary(""));
}

#[test]
fn the_primarys_rejection_undoes_a_registration_in_the_backup() {
    let mut bench = Bench::with_views("", "");
    bench.register();
    assert_eq!(bench.respond(Backup, 0), "+a");
    assert_eq!(bench.result(1), None);
    bench.respond(Primary, number(ErrorCode::PermissionDenied));
    assert_eq!(bench.result(1), Some(Err(ErrorCode::PermissionDenied)));
    assert_eq!(bench.respond(Backup, 0), "-a");
}

#[test]
fn the_backups_rejection_is_retried_and_affects_nothing_else() {
    let mut bench = Bench::with_views("", "");
    bench.register();
    bench.respond(Backup, number(ErrorCode::PermissionDenied));
    bench.respond(Primary, 0);
    assert_eq!(bench.result(1), Some(Ok(9)));
    bench.pass(SECOND);
    assert_eq!(bench.respond(Backup, 0), "+a");
    assert!(!bench.is_evicted());
}

#[test]
fn a_silent_primary_delays_a_registration_and_gets_it_later() {
    let mut bench = Bench::with_views("", "");
    bench.register();
    bench.respond(Backup, 0);
    bench.pass(SECOND);
    assert_eq!(bench.result(1), Some(Ok(9)));
    bench.pass(10 * SECOND);
    assert_eq!(bench.respond(Primary, 0), "+a");
}

#[test]
fn a_deregistration_in_an_outage_waits_for_the_backup() {
    let mut bench = Bench::with_views("", "");
    bench.lose(Primary);
    bench.register();
    bench.respond(Backup, 0);
    assert_eq!(bench.result(1), Some(Ok(9)));
    let now = bench.now;
    bench.sessions.change(now, &name("a"), 2, |primary| {
        primary.deregister(now, &name("a"), 1, Some(2))
    });
    bench.pass(SECOND);
    assert_eq!(bench.result(2), None);
    assert_eq!(bench.respond(Backup, 0), "-a");
    assert_eq!(bench.result(2), Some(Ok(0)));
    bench.open(Primary);
    assert_eq!(bench.respond(Primary, 0), "");
}

#[test]
fn a_registration_that_neither_cluster_gets_fails_and_leaves_nothing() {
    let mut bench = Bench::with_views("", "");
    bench.lose(Primary);
    bench.lose(Backup);
    bench.register();
    bench.pass(5 * SECOND);
    assert_eq!(bench.result(1), Some(Err(ErrorCode::Unavailable)));
    for site in [Primary, Backup] {
        bench.open(site);
        assert_eq!(bench.respond(site, 0), "");
    }
}

#[test]
fn an_eviction_counts_in_the_cluster_in_use_and_reaches_the_other() {
    let mut bench = Bench::with_views("", "");
    bench.register();
    bench.respond(Primary, 0);
    bench.respond(Backup, 0);
    bench.evict(Backup);
    assert!(!bench.is_evicted());
    bench.lose(Primary);
    assert_eq!(bench.respond(Backup, 0), "+a");
    bench.evict(Backup);
    assert!(bench.is_evicted());
    bench.open(Primary);
    assert_eq!(bench.respond(Primary, 0), "-a");

    let mut bench = Bench::with_views("", "");
    bench.register();
    bench.respond(Primary, 0);
    bench.respond(Backup, 0);
    bench.evict(Primary);
    assert!(bench.is_evicted());
    assert_eq!(bench.respond(Backup, 0), "-a");
}

#[test]
fn closing_ends_both_sessions_and_waits_little_for_an_absent_cluster() {
    let mut bench = Bench::with_views("", "");
    bench.register();
    bench.respond(Primary, 0);
    bench.respond(Backup, 0);
    bench.lose(Primary);
    bench.sessions.close(bench.now, 10 * SECOND);
    assert_eq!(bench.respond(Backup, 0), "close");
    assert!(!bench.outputs.contains(&Output::Closed));
    bench.pass(CLOSE_TIMEOUT_OF_ABSENT);
    assert!(bench.outputs.contains(&Output::Closed));
}

#[test]
fn ejections_count_from_the_backup_only_while_the_primary_is_down() {
    let mut bench = Bench::with_views("a", "a");
    let heeded = |bench: &mut Bench| {
        bench.hear(Backup, Event::Ejections(Default::default()));
        bench.sessions.take_news(bench.now).ejections.len()
    };
    assert_eq!(heeded(&mut bench), 0);
    bench.lose(Primary);
    assert_eq!(heeded(&mut bench), 1);
}

#[test]
fn a_policy_is_kept_while_a_server_would_not_send_it_again() {
    let mut bench = Bench::with_views("a", "a");
    let policy = v1::ServicePolicy {
        service: Some((&web()).into()),
        changed_at_ms: 1,
        ..Default::default()
    };
    bench.hear(Primary, Event::Policy(policy));
    bench.sessions.take_news(bench.now);
    let is_kept = |bench: &mut Bench| {
        bench.sessions.forget_policies();
        bench.sessions.policies.in_force(&web()).is_some()
    };
    bench.sessions.primary.next_message(bench.now);
    bench.sessions.leave(&web());
    assert!(is_kept(&mut bench), "the server has yet to hear that");
    for site in [Primary, Backup] {
        bench.sessions.session(site).next_message(bench.now);
    }
    assert!(!is_kept(&mut bench));
}
