//! Deletes the oldest backups, and the archived log that no remaining one needs.

use quorate_server_archive::{Destination, LogName, Name};

/// Maximum number of log files: 23 days of steady writes at the default interval. It keeps a listing far below the
/// limit for S3.
const MAX_LOG_FILES: usize = 200_000;

/// `stored` has the backups before `new`, oldest first.
pub(crate) async fn apply(
    destination: &Destination,
    stored: Vec<Name>,
    new: Name,
    keep: usize,
) -> anyhow::Result<()> {
    // A cluster that starts again with empty disks can have its old id, and must not displace the backups of its data.
    let (mut own, ahead): (Vec<_>, Vec<_>) =
        stored.into_iter().partition(|old| old.index <= new.index);
    own.push(new);
    let (old, kept) = own.split_at(own.len().saturating_sub(keep));
    let first_kept = kept.first().unwrap_or(&new).number;
    let mut kept = [kept, &ahead[..]].concat();
    for backup in old {
        if !destination.delete(&backup.to_string()).await? {
            kept.push(*backup);
        }
    }
    let archive = destination.archive(new.cluster_id).await?;
    for path in unneeded(&archive, &kept, first_kept, &new) {
        if !destination.delete(&path).await? {
            break;
        }
    }
    match ahead.last() {
        Some(old) => anyhow::bail!(
            "{old} has more history than this cluster, which was emptied or restored; restore that backup, which loses this cluster's own writes, or move the earlier ones away"
        ),
        None => Ok(()),
    }
}

/// Never a file beyond `new`: that is of a history whose first backup is still to come, or of the cluster's lost data.
/// `first_kept` is the number of the oldest backup within `--backup-keep`.
fn unneeded(archive: &[String], kept: &[Name], first_kept: u64, new: &Name) -> Vec<String> {
    let starts = archive.iter().filter_map(|path| Name::of_start(path));
    // A start file is written first, so a recent one may be of a backup that the previous leader is still uploading.
    let starts = starts.filter(|backup| {
        backup.index <= new.index && backup.number < first_kept && !kept.contains(backup)
    });
    let logs = archive.iter().filter_map(|path| LogName::parse(path));
    let (mut needed, mut logs): (Vec<_>, Vec<_>) = logs
        .filter(|log| log.last <= new.index)
        .partition(|log| kept.iter().any(|backup| log.follows(backup)));
    needed.sort_by_key(|log| log.last);
    logs.extend(&needed[..needed.len().saturating_sub(MAX_LOG_FILES)]);
    starts
        .map(|backup| backup.start())
        .chain(logs.iter().map(LogName::to_string))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_that_another_leader_is_uploading_keeps_its_start_file() {
        let [deleted, uploading, new] = [(1, 10), (2, 20), (2, 21)].map(|(number, index)| Name {
            cluster_id: 1,
            number,
            unix_ms: index,
            history: 1,
            index,
            revision: 1,
        });
        let archive = [deleted, uploading, new].map(|backup| backup.start());
        assert_eq!(
            unneeded(&archive, &[new], new.number, &new),
            [deleted.start()]
        );
    }
}
