//! The checks of `quorate doctor` for certificates, exposed ports, and copies of the users and roles.

use std::time::Duration;

use quorate_proto::v1::{CertificateStatus, ListenerStatus, MemberReport};
use quorate_server_base::readable::duration;

use super::checks::{Finding, error, warning};
use super::view::{ClusterView, MemberView};

/// The ports that other machines can reach without protection; one finding of each kind for the whole cluster.
pub(super) fn exposure(cluster: &ClusterView) -> Vec<Finding> {
    let exposed = |is_open: fn(&MemberReport, &ListenerStatus) -> bool| {
        let ports = cluster.members.iter().flat_map(|member| {
            let listeners = member.report.iter().flat_map(|report| {
                let all = report.listeners.iter();
                all.filter(move |port| port.beyond_loopback && is_open(report, port))
            });
            listeners.map(|port| format!("{} ({})", port.address, member.label()))
        });
        ports.reduce(|all, one| format!("{all}, {one}"))
    };
    let plaintext = exposed(|_, port| port.purpose != "metrics" && port.accepts_plaintext);
    let clients = exposed(|report, port| {
        port.purpose == "client" && !port.requires_certificate && !report.auth_enabled
    });
    let peers = exposed(|_, port| port.purpose == "peer" && !port.requires_certificate);
    let findings = [
        plaintext.map(|ports| {
            warning(
                "no_tls",
                format!("traffic beyond loopback is not encrypted at {ports}"),
                "set --cert-file and --peer-cert-file with their keys, and remove --allow-plaintext; or move to a \
                 cluster that runs with --secure",
            )
        }),
        clients.map(|ports| {
            warning(
                "no_auth",
                format!("whoever reaches {ports} can read and change all data"),
                "add the user root and run 'quorate auth enable', or require client certificates with \
                 --trusted-ca-file",
            )
        }),
        peers.map(|ports| {
            warning(
                "peer_port_open",
                format!("whoever reaches {ports} can act as a member, whether or not authentication is enabled"),
                "require member certificates with --peer-trusted-ca-file, or keep the peer ports behind a firewall",
            )
        }),
    ];
    findings.into_iter().flatten().collect()
}

/// The findings on certificates that are not valid yet by the member's own clock.
pub(super) fn certificates(member: &MemberView) -> Vec<Finding> {
    let Some(report) = &member.report else {
        return Vec::new();
    };
    let mut all: Vec<_> = report.certificates.iter().collect();
    // One file may serve several ports.
    all.sort_by_key(|one| (&one.path, one.not_after));
    all.dedup_by_key(|one| (one.path.clone(), one.not_after));
    let check = |one| not_yet_valid(one, report.unix_ms / 1_000);
    all.into_iter().filter_map(check).collect()
}

fn not_yet_valid(certificate: &CertificateStatus, now: i64) -> Option<Finding> {
    let CertificateStatus { name, path, .. } = certificate;
    let shown = duration(Duration::from_secs(certificate.not_before.abs_diff(now)));
    (certificate.not_before > now).then(|| error(
        "certificate_not_yet_valid",
        format!("has a {name} certificate that becomes valid only in {shown} ({path})"),
        "check the clocks of this member and of the issuer; wait, or issue the certificate again",
    ))
}

pub(super) fn auth_lag(cluster: &ClusterView, member: &MemberView) -> Option<Finding> {
    // Enabling authentication does not raise the revision.
    let state = |member: &MemberView| {
        let report = member.report.as_ref()?;
        Some((report.auth_revision, report.auth_enabled))
    };
    let states = cluster.members.iter().filter_map(state);
    let (own, newest) = (state(member)?, states.clone().max()?);
    let is_in_use = states.into_iter().any(|(_, is_enabled)| is_enabled);
    (is_in_use && own < newest).then(|| {
        warning(
            "auth_lagging",
            format!(
                "has old users and roles (auth revision {}, not {}), so it may still allow what was revoked",
                own.0, newest.0
            ),
            "if they are being changed, run this again; otherwise reconnect it to the leader, or stop it",
        )
    })
}
