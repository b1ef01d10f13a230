//! `--auto-repair` for a member that finds its files damaged, at the start or later.
//!
//! The process executes itself again, which closes the files and ends every thread that used them. The reason travels
//! in a variable, so the directory stays unchanged until the other members have agreed to the repair.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_server_base::failure::{Exit, Failure};
use quorate_server_config::Config;
use quorate_server_data_dir::{DataDir, InitialCluster, Predecessor};
use quorate_server_node::member::Member;

use crate::bootstrap::replacing;

/// Holds the exit code, a space and the message.
const DAMAGE_VARIABLE: &str = "_QUORATE_DAMAGE";
/// Damage that returns sooner ends the process, because the disk itself is probably failing.
const MIN_INTERVAL: Duration = Duration::from_secs(600);
/// Linux keeps the running program here, also after a package upgrade has replaced its file.
const RUNNING_PROGRAM: &str = "/proc/self/exe";
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The failure that this process was restarted to repair.
pub(super) fn pending() -> Option<Failure> {
    let text = std::env::var(DAMAGE_VARIABLE).ok()?;
    let (code, message) = text.split_once(' ')?;
    let mut exits = [Exit::DataDirectory, Exit::Storage].into_iter();
    let exit = exits.find(|exit| code.parse() == Ok(*exit as u8))?;
    Some(Failure::new(exit, message))
}

/// Replaces this process, which began at `started`, with one that repairs the failure. Returns if a repair cannot help.
pub fn restart(failure: &Failure, started: Instant) {
    if !failure.is_damage() || (pending().is_some() && started.elapsed() < MIN_INTERVAL) {
        return;
    }
    let damage = format!("{} {failure}", failure.exit() as u8);
    let name = std::env::args_os().next().unwrap_or_default();
    // If neither exists, the process ends with the failure, and its next start finds the damage again.
    for program in std::env::current_exe()
        .into_iter()
        .chain([RUNNING_PROGRAM.into()])
    {
        let _ = Command::new(program)
            .arg0(&name)
            .args(std::env::args_os().skip(1))
            .env(DAMAGE_VARIABLE, &damage)
            .exec();
    }
}

/// Fails with damage if the directory's member was removed in favour of a later one at this address, whose data is gone
/// in turn. That happens when a volume is missing at one start and back at the next.
pub(super) async fn check_successor(
    config: &Config,
    initial: Option<&InitialCluster>,
    own: &[String],
) -> Result<(), Failure> {
    let Some(old) = Predecessor::removed(&config.data_dir).filter(|_| config.auto_repair) else {
        return Ok(());
    };
    let contacts = replacing::contacts(config, initial, Some(&old.identity), own);
    if !Box::pin(replacing::has_lost_successor(&contacts, own, &old.identity)).await {
        return Ok(());
    }
    let (path, id) = (config.data_dir.display(), old.identity.member_id);
    let why = format!(
        "data directory {path}: member {id} was replaced by a member whose data is not in this directory; check \
         that the volume is mounted at every start"
    );
    Err(Failure::new(Exit::DataDirectory, why).caused_by_damage())
}

/// Keeps the other members' addresses outside the log and the store, until this future is dropped.
pub(super) async fn record_contacts(member: Member, data_dir: Arc<DataDir>) {
    let mut saved = None;
    loop {
        let status = member.node().status();
        let others = status
            .members
            .iter()
            .filter(|known| known.id != status.member_id);
        let urls: Vec<_> = others
            .flat_map(|known| known.member.peer_urls.clone())
            .collect();
        if !status.members.is_empty() && saved.as_ref() != Some(&urls) {
            let (data_dir, contacts) = (Arc::clone(&data_dir), urls.clone());
            let written =
                tokio::task::spawn_blocking(move || data_dir.save_spare_identity(contacts));
            match written.await.unwrap_or_else(|error| Err(error.into())) {
                Ok(()) => saved = Some(urls),
                Err(error) => {
                    tracing::warn!(%error, "cannot save the other members' addresses for --auto-repair; will retry")
                }
            }
        }
        let changed = member.node().members_change(status.members_since);
        let _ = tokio::time::timeout(RETRY_INTERVAL, changed).await;
    }
}
