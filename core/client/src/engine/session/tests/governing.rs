//! Policy watches, confirmations and traffic reports on the stream.

use quorate_proto::v1::session_command::Body;
use quorate_proto::v1::{self, session_event};
use quorate_types::ErrorCode;

use super::bench::{Bench, INTERVAL, REQUEST_TIMEOUT, service};
use crate::engine::session::Parting;
use crate::engine::session::governance::News;

/// Watches the policy of `web`.
fn open() -> Bench {
    let mut bench = Bench::new();
    bench.session.governance.watch(&service("web"));
    bench.session.need_server();
    reopen(&mut bench);
    bench
}

fn reopen(bench: &mut Bench) {
    bench.connect();
    bench.pull();
    bench.hear(session_event::Body::Opened(v1::SessionOpened {
        heartbeat_interval_ms: INTERVAL.as_millis() as u32,
        cluster_id: 7,
        traffic_interval_ms: 100,
        ..Default::default()
    }));
}

fn report(bench: &mut Bench, number: u64) {
    let services = Vec::new();
    let report = v1::TrafficReport { number, services };
    bench.session.governance.report(report);
}

fn kinds(commands: &[v1::SessionCommand]) -> String {
    let kind = |command: &v1::SessionCommand| match command.body.as_ref().unwrap() {
        Body::Identify(_) => "identify".to_owned(),
        Body::WatchPolicy(_) => "watch".to_owned(),
        Body::ConfirmPolicy(_) => "confirm".to_owned(),
        Body::Demand(_) => "demand".to_owned(),
        Body::Traffic(report) => format!("report{}", report.number),
        Body::Heartbeat(_) => "heartbeat".to_owned(),
        Body::Close(_) => "close".to_owned(),
        other => format!("{other:?}"),
    };
    commands.iter().map(kind).collect::<Vec<_>>().join(" ")
}

fn queue_everything(bench: &mut Bench) {
    let governance = &mut bench.session.governance;
    governance.identify(Default::default());
    governance.confirm(service("web"), Default::default());
    governance.demand(Some(Default::default()));
    report(bench, 1);
}

#[test]
fn the_identity_goes_first_and_the_report_last() {
    let mut bench = open();
    queue_everything(&mut bench);
    assert_eq!(
        kinds(&bench.pull()),
        "identify watch confirm demand report1"
    );
}

#[test]
fn reports_are_dropped_rather_than_queued() {
    let mut bench = open();
    report(&mut bench, 1);
    report(&mut bench, 2);
    assert_eq!(kinds(&bench.pull()), "watch report2");
    report(&mut bench, 3);
    bench.break_stream();
    report(&mut bench, 4);
    reopen(&mut bench);
    assert_eq!(kinds(&bench.pull()), "watch");
}

#[test]
fn the_last_report_goes_before_close() {
    let mut bench = open();
    report(&mut bench, 1);
    bench.session.close(bench.now, REQUEST_TIMEOUT);
    assert_eq!(kinds(&bench.pull()), "report1 close");
}

#[test]
fn frequent_reports_neither_replace_heartbeats_nor_hide_a_silent_server() {
    let mut bench = open();
    let watch = bench.pull();
    bench.ack(&watch[0], 0);
    for (alive, parting) in [(true, None), (false, Some(Parting::Failed))] {
        let mut sent = Vec::new();
        for number in 0..50 {
            report(&mut bench, number);
            sent.extend(bench.pass(INTERVAL / 10, alive));
        }
        assert!(kinds(&sent).contains("heartbeat"));
        assert_eq!(bench.parted(), parting);
    }
}

#[test]
fn a_refused_or_unanswered_watch_is_repeated() {
    let mut bench = open();
    let watch = bench.pull();
    bench.refuse(&watch[0], ErrorCode::PermissionDenied);
    assert!(matches!(
        bench.session.governance.inbox[..],
        [News::Refusal(..)]
    ));
    assert!(kinds(&bench.pass(INTERVAL, true)).contains("watch"));
    assert!(kinds(&bench.pass(REQUEST_TIMEOUT, true)).contains("watch"));
}
