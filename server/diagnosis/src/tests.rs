//! Each check on both sides of its threshold.

use quorate_proto::etcdserverpb::StatusResponse;
use quorate_proto::v1::{CertificateStatus, DiskState, ListenerStatus, MemberReport};

use super::checks::{Finding, Severity, diagnose};
use super::view::{ClusterView, MemberView};

fn healthy(voters: u64) -> ClusterView {
    let members = (1..=voters).map(|id| MemberView {
        id,
        name: format!("m{id}"),
        peer_urls: vec![format!("http://10.0.0.{id}:2380")],
        client_urls: vec![format!("http://10.0.0.{id}:2379")],
        is_up: true,
        status: Some(StatusResponse {
            leader: 1,
            raft_index: 5_000,
            raft_applied_index: 5_000,
            db_size_quota: 1_000,
            ..StatusResponse::default()
        }),
        report: Some(MemberReport {
            version: "1.0.0".to_owned(),
            auto_compaction: true,
            ..MemberReport::default()
        }),
        clock_offset_ms: Some((-1, 1)),
        ..MemberView::default()
    });
    ClusterView {
        id: 7,
        has_quorum: true,
        leader: Some(1),
        members: members.collect(),
    }
}

/// The codes in one line, with `!` behind errors. The manual must explain each.
fn codes(findings: &[Finding]) -> String {
    let manual = include_str!("../../../docs/operations/health.md");
    let codes = findings.iter().map(|finding| {
        let (code, severity) = (&finding.code, finding.severity);
        assert!(
            manual.contains(&format!("| `{code}` | {} |", severity.name())),
            "{code}"
        );
        format!(
            "{code}{}",
            if severity == Severity::Error { "!" } else { "" }
        )
    });
    codes.collect::<Vec<_>>().join(" ")
}

fn report(member: &mut MemberView) -> &mut MemberReport {
    member.report.as_mut().unwrap()
}

fn status(member: &mut MemberView) -> &mut StatusResponse {
    member.status.as_mut().unwrap()
}

fn refused() -> Vec<(String, String)> {
    vec![("x".to_owned(), "connection refused".to_owned())]
}

fn kill(member: &mut MemberView) {
    (member.is_up, member.status, member.report) = (false, None, None);
    (member.peer_errors, member.client_errors) = (refused(), refused());
}

#[test]
fn a_fault_of_one_member_has_its_finding_and_no_other() {
    type Fault = fn(&mut MemberView);
    fn fsyncs(member: &mut MemberView, fast: usize, slow: usize, slow_micros: u64) {
        report(member).fsync_micros = [vec![500; fast], vec![slow_micros; slow]].concat();
    }
    fn disk(member: &mut MemberView, state: DiskState) {
        report(member).disk.get_or_insert_default().set_state(state);
    }
    /// The days are counted from the member's clock, which is at 0.
    fn certificate(member: &mut MemberView, name: &str, first_day: i64, last_day: i64) {
        report(member).certificates.push(CertificateStatus {
            name: name.to_owned(),
            not_before: first_day * 86_400,
            not_after: last_day * 86_400,
            ..CertificateStatus::default()
        });
    }
    fn listener(member: &mut MemberView, purpose: &str, tls: bool, mutual: bool) {
        report(member).listeners.push(ListenerStatus {
            purpose: purpose.to_owned(),
            accepts_plaintext: !tls,
            accepts_tls: tls,
            requires_certificate: mutual,
            beyond_loopback: true,
            ..ListenerStatus::default()
        });
    }
    let cases: &[(&str, Fault)] = &[
        ("", |_| {}),
        ("member_down!", kill),
        ("peer_address_unreachable!", |m| m.peer_errors = refused()),
        ("client_address_unreachable", |m| {
            m.client_errors = refused()
        }),
        ("peer_address_unusable", |m| {
            m.peer_urls[0] = "http://localhost:1".into()
        }),
        ("client_address_unusable", |m| {
            m.client_urls[0] = "http://127.0.0.1:1".into()
        }),
        ("client_address_unusable", |m| {
            m.client_urls[0] = "http://0.0.0.0:1".into()
        }),
        ("", |m| {
            m.client_urls.push("http://127.0.0.1:1".into());
            m.client_errors = vec![("127.0.0.1:1".into(), "refused".into())];
        }),
        ("member_without_leader!", |m| status(m).leader = 0),
        ("", |m| status(m).raft_applied_index = 4_000),
        ("member_lagging", |m| status(m).raft_applied_index = 3_999),
        ("", |m| status(m).db_size_in_use = 749),
        ("quota_nearly_full", |m| status(m).db_size_in_use = 750),
        ("", |m| report(m).disk_free_bytes = Some(1 << 30)),
        ("disk_nearly_full", |m| {
            report(m).disk_free_bytes = Some((1 << 30) - 1)
        }),
        ("disk_hung!", |m| {
            disk(m, DiskState::Hung);
            status(m).leader = 0;
        }),
        ("disk_full!", |m| {
            disk(m, DiskState::Full);
            report(m).disk_free_bytes = Some(0);
        }),
        ("disk_slow", |m| disk(m, DiskState::Slow)),
        ("", |m| disk(m, DiskState::Healthy)),
        ("alarm_nospace!", |m| m.alarms = vec!["NOSPACE".into()]),
        ("alarm_corrupt!", |m| m.alarms = vec!["CORRUPT".into()]),
        ("alarm!", |m| m.alarms = vec!["NEW".into()]),
        ("", |m| fsyncs(m, 0, 100, 10_000)),
        ("slow_fsync", |m| fsyncs(m, 40, 60, 10_001)),
        ("slow_fsync", |m| fsyncs(m, 85, 15, 100_001)),
        ("", |m| fsyncs(m, 9, 1, 5_000_000)),
        ("", |m| fsyncs(m, 0, 9, 5_000_000)),
        ("clock_skew", |m| m.clock_offset_ms = Some((1_002, 1_004))),
        ("clock_skew", |m| {
            m.clock_offset_ms = Some((i64::MIN, i64::MIN))
        }),
        // A slow response is no evidence of skew.
        ("", |m| m.clock_offset_ms = Some((900, 4_900))),
        ("compaction_off", |m| report(m).auto_compaction = false),
        ("", |m| certificate(m, "client", -300, 30)),
        ("certificate_expiring", |m| {
            certificate(m, "client", -300, 29)
        }),
        ("", |m| certificate(m, "peer", -2, 1)),
        ("certificate_expiring", |m| {
            certificate(m, "peer-ca", -3_000, 179)
        }),
        ("certificate_expired!", |m| {
            certificate(m, "client", -9, -1);
            certificate(m, "peer", -9, -1);
        }),
        ("certificate_not_yet_valid!", |m| {
            certificate(m, "peer-ca", 1, 3_000)
        }),
        ("certificate_not_reloaded", |m| {
            certificate(m, "client", -1, 99);
            report(m).certificates[0].reload_error = "no key".into();
        }),
        ("no_tls no_auth", |m| listener(m, "client", false, false)),
        ("no_auth", |m| listener(m, "client", true, false)),
        ("", |m| listener(m, "client", true, true)),
        ("no_tls peer_port_open", |m| {
            listener(m, "peer", false, false)
        }),
        ("peer_port_open", |m| listener(m, "peer", true, false)),
        ("", |m| listener(m, "metrics", false, false)),
        ("", |m| {
            listener(m, "client", false, false);
            report(m).listeners[0].beyond_loopback = false;
        }),
        ("mixed_versions", |m| report(m).version = "1.1.0".into()),
        ("not_checked", |m| m.report = None),
    ];
    for (number, (expected, fault)) in cases.iter().enumerate() {
        let mut cluster = healthy(3);
        fault(&mut cluster.members[2]);
        let findings = diagnose(&[cluster], &[]);
        assert_eq!(codes(&findings), *expected, "case {number}");
        assert!(
            findings.iter().all(|one| one.problem.contains("m3")),
            "{findings:?}"
        );
    }
}

#[test]
fn only_voters_count_and_need_compaction() {
    let with = |voters: u64| {
        let mut cluster = healthy(voters + 1);
        cluster.members[voters as usize].is_learner = true;
        report(&mut cluster.members[voters as usize]).auto_compaction = false;
        codes(&diagnose(&[cluster], &[]))
    };
    let expected = [
        "single_voter",
        "even_voters",
        "",
        "even_voters",
        "",
        "too_many_voters",
    ];
    assert_eq!([1, 2, 3, 4, 7, 9].map(with), expected);
}

#[test]
fn the_advice_without_a_quorum_depends_on_who_is_up() {
    let mut cluster = healthy(3);
    cluster.has_quorum = false;
    let findings = diagnose(std::slice::from_ref(&cluster), &[]);
    assert_eq!(codes(&findings), "no_quorum!");
    assert!(!findings[0].advice.contains("--force-new-cluster"));

    cluster.members[1..].iter_mut().for_each(kill);
    let findings = diagnose(&[cluster], &[]);
    assert_eq!(codes(&findings), "no_quorum! member_down! member_down!");
    assert!(findings[0].advice.contains("(m2, m3)"));
    assert!(!findings[1].advice.contains("quorate member remove"));
}

#[test]
fn loopback_addresses_are_fine_on_one_machine() {
    let mut cluster = healthy(3);
    for member in &mut cluster.members {
        member.peer_urls = vec![format!("http://127.0.0.1:{}", member.id)];
        member.client_urls = member.peer_urls.clone();
    }
    assert_eq!(codes(&diagnose(&[cluster], &[])), "");
}

#[test]
fn stray_endpoints_are_found() {
    let failed = [("10.0.0.1:2379", "refused"), ("10.0.0.9:2379", "refused")];
    let findings = diagnose(&[healthy(3), healthy(3)], &failed);
    assert_eq!(codes(&findings), "several_clusters! endpoint_unreachable");
}

#[test]
fn a_member_with_old_users_and_roles_is_found_only_while_they_are_in_use() {
    let with = |states: [(u64, bool); 3]| {
        let mut cluster = healthy(3);
        for (member, state) in cluster.members.iter_mut().zip(states) {
            let report = report(member);
            (report.auth_revision, report.auth_enabled) = state;
        }
        codes(&diagnose(&[cluster], &[]))
    };
    assert_eq!(with([(5, true), (5, true), (5, true)]), "");
    assert_eq!(with([(5, true), (5, true), (4, true)]), "auth_lagging");
    assert_eq!(with([(5, true), (5, true), (5, false)]), "auth_lagging");
    assert_eq!(with([(1, false), (1, false), (0, false)]), "");
}

#[test]
fn notes_are_no_findings() {
    let mut cluster = healthy(3);
    let own = report(&mut cluster.members[0]);
    own.legacy_certificate_forms = vec!["version_1".to_owned()];
    own.issuers = vec![quorate_proto::v1::IssuerReport {
        name: "https://login.microsoftonline.com/tenant/v2.0".to_owned(),
        settings: vec!["--oidc-user-claim=email".to_owned()],
        ..Default::default()
    }];
    let notes = Vec::from_iter(cluster.notes().iter().map(|note| note.code));
    assert_eq!(
        notes,
        ["no_backups", "sso_email_unverified", "legacy_certificates"]
    );
    assert!(diagnose(&[cluster], &[]).is_empty());
}

#[test]
fn voters_must_encrypt_backups_alike() {
    let mut cluster = healthy(3);
    for (member, keys_id) in cluster.members.iter_mut().zip([Some(1), None, Some(1)]) {
        report(member).backups.insert(Default::default()).keys_id = keys_id;
    }
    assert_eq!(cluster.backup_findings()[0].code, "backup_keys_differ");
}

#[test]
fn the_leader_reports_on_backups_and_every_voter_must_take_them() {
    let mut cluster = healthy(3);
    report(&mut cluster.members[1]).backups = Some(Default::default());
    assert_eq!(
        codes(&diagnose(&[cluster.clone()], &[])),
        "backup_not_everywhere"
    );
    for member in &mut cluster.members {
        report(member).backups = Some(Default::default());
    }
    assert_eq!(codes(&diagnose(&[cluster.clone()], &[])), "");
    let leader = cluster
        .members
        .iter_mut()
        .find(|member| member.id == 1)
        .unwrap();
    let backups = report(leader).backups.as_mut().unwrap();
    (backups.failure, backups.is_late) = (Some("full".to_owned()), true);
    assert_eq!(
        codes(&diagnose(&[cluster], &[])),
        "backup_failed! backup_late"
    );
}

#[test]
fn a_standby_is_reported_only_when_it_lags() {
    for (lag_ms, expected) in [(60_000, ""), (60_001, "standby_lagging")] {
        let mut cluster = healthy(3);
        for member in &mut cluster.members {
            report(member).standby_lag_ms = Some(lag_ms);
        }
        assert_eq!(codes(&diagnose(&[cluster], &[])), expected);
    }
}
