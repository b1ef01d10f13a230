//! A leader whose disk hangs, is slow or is full hands over, and a member whose disk hangs stands aside.

use crate::member::disk::Survey;
use std::time::{Duration, Instant};

use quorate_proto::v1::DiskState;

use crate::member::Member;

const INTERVAL: Duration = Duration::from_millis(250);
/// The election timeouts between two attempts to hand over, unless the disk hangs.
const RETRY_ELECTIONS: u32 = 10;

/// Runs until this future is dropped.
pub async fn watch(member: Member) {
    tokio::join!(sample_free_space(&member), step_aside(&member));
}

async fn sample_free_space(member: &Member) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let member = member.clone();
        // It fails only when the process ends.
        let _ = tokio::task::spawn_blocking(move || member.sample_disk_free()).await;
    }
}

async fn step_aside(member: &Member) {
    let (node, election) = (member.node(), member.options().timing.election);
    let (mut last_state, mut is_aside) = (DiskState::Healthy, false);
    let mut attempted: Option<Instant> = None;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let disk = member.disk_report();
        let (state, path) = (disk.state(), &disk.path);
        if std::mem::replace(&mut last_state, state) != state {
            match quorate_alert::disk_problem(&disk) {
                Some(problem) => tracing::warn!("{problem}"),
                None => tracing::info!("the disk has recovered"),
            }
        }
        let hangs = state == DiskState::Hung;
        let pause = election * if hangs { 1 } else { RETRY_ELECTIONS };
        let may_hand_over = state != DiskState::Healthy
            && node.status().leader == Some(member.options().member_id)
            && attempted.is_none_or(|at| at.elapsed() >= pause);
        let survey = if hangs || may_hand_over {
            Some(member.survey().await)
        } else {
            None
        };
        // Raft cannot tell this member of a new leader while its disk hangs.
        let still_leads = survey
            .as_ref()
            .filter(|survey| may_hand_over && survey.other_leader().is_none());
        if let Some(to) = still_leads.and_then(Survey::successor) {
            tracing::warn!(
                to = format_args!("{to:x}"),
                path,
                "transferring leadership to a member with a better disk"
            );
            attempted = Some(Instant::now());
            // If Raft does not even take the request, it sends no heartbeats either, and the others hold an election.
            let _ = tokio::time::timeout(election, node.start_transfer(to)).await;
        }
        let aside = survey.filter(Survey::must_stand_aside);
        if !std::mem::replace(&mut is_aside, aside.is_some()) && is_aside {
            tracing::error!(
                path,
                "the disk hangs; rejecting writes and linearizable reads until it responds"
            );
        }
        match aside {
            Some(survey) => node.stand_aside(survey.other_leader()),
            None => node.take_part(),
        }
    }
}
