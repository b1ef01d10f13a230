use prost::Message as _;
use quorate_proto::log::log_entry::Payload;
use quorate_proto::log::{CommandBatch, LogEntry, LogId};
use quorate_server_base::failure::Exit;

use super::*;

/// In these tests an index is also the revision, and a time is in seconds.
fn backup(number: u64, history: u64, index: u64, time: u64) -> Name {
    Name {
        cluster_id: 7,
        number,
        unix_ms: time * 1_000,
        history,
        index,
        revision: index.cast_signed(),
    }
}

fn log(history: u64, (first, last): (u64, u64), (from, until): (u64, u64)) -> LogName {
    LogName {
        cluster_id: 7,
        history,
        first,
        last,
        revision: last.cast_signed(),
        from_ms: from * 1_000,
        until_ms: until * 1_000,
    }
}

fn stop(backups: &[Name], logs: &[LogName], target: Target) -> Result<Stop, Exit> {
    let ranges = Range::all(backups, logs);
    Plan::new(&ranges, target)
        .map(|plan| plan.stop)
        .map_err(|failure| failure.exit())
}

fn entry(index: u64, proposed_at_ms: u64) -> LogEntry {
    let batch = CommandBatch {
        commands: Vec::new(),
        proposed_at_ms,
    };
    LogEntry {
        id: Some(LogId {
            index,
            ..LogId::default()
        }),
        payload: Some(Payload::Batch(batch.encode_to_vec().into())),
    }
}

#[test]
fn only_exact_names_are_read() {
    let (backup, log) = (backup(7, 1, 512, 1_798_525_800), log(1, (5, 9), (100, 101)));
    let own = backup.to_string();
    assert_eq!(
        own,
        "quorate-7-00000007-20261229T063000.000Z-0000000000000001-512-r512.db"
    );
    assert_eq!(
        (Name::parse(&own), Name::of_start(&backup.start())),
        (Some(backup), Some(backup))
    );
    assert_eq!(LogName::parse(&log.to_string()), Some(log));
    for other in [
        format!("{own}.keep"),
        own.replace("00000007", "7"),
        own.replace("1229", "1329"),
    ] {
        assert_eq!(Name::parse(&other), None, "{other}");
    }
}

#[test]
fn every_damage_of_a_file_is_found() {
    let mut file = LogFile::after(7, 1, 0, 1);
    file.push(entry(1, 5_000));
    let content = file.content(9, 0);
    let bytes = format::encode(&content);
    assert_eq!(format::decode(&content.name, &bytes).unwrap(), content);
    assert!(format::decode("another", &bytes).is_err());
    for at in 0..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;
        assert!(format::decode(&content.name, &flipped).is_err());
        assert!(format::decode(&content.name, &bytes[..at]).is_err());
    }
}

#[test]
fn a_file_ends_where_the_clock_steps_back() {
    let mut file = LogFile::after(7, 1, 0, 1);
    for (index, ms) in (1..).zip([5_000, 6_000, 5_900, 2_000, 7_000]) {
        file.push(entry(index, ms));
    }
    let name = LogName::parse(&file.content(0, 0).name).unwrap();
    assert_eq!(
        (file.is_full(), name.last, name.from_ms, name.until_ms),
        (true, 3, 5_000, 6_000)
    );
}

#[test]
fn a_restore_starts_at_the_newest_backup_before_its_target() {
    let backups = [backup(1, 1, 10, 100), backup(2, 1, 25, 125)];
    // The last two are of two leaders.
    let logs = [
        log(1, (8, 20), (98, 120)),
        log(1, (21, 30), (121, 130)),
        log(1, (21, 40), (121, 140)),
    ];
    let ranges = Range::all(&backups, &logs);
    let plan = Plan::new(&ranges, Target::Time(129_000)).unwrap();
    assert!(!plan.has_clock_stepped);
    assert_eq!(plan.files(20, i64::MAX), (backups[0], logs[..1].to_vec()));
    assert_eq!(plan.files(25, i64::MAX), (backups[1], Vec::new()));
    assert_eq!(plan.files(40, 24), (backups[0], logs.to_vec()));
    assert_eq!(
        stop(&backups, &logs, Target::Time(120_500)),
        Ok(Stop::Index(20))
    );
    for outside in [
        Target::Revision(9),
        Target::Revision(41),
        Target::Time(99_999),
        Target::Time(140_001),
    ] {
        assert_eq!(
            stop(&backups, &logs, outside),
            Err(Exit::NotFound),
            "{outside:?}"
        );
    }
}

#[test]
fn a_gap_is_never_crossed_or_taken_for_the_end() {
    let first = backup(1, 1, 10, 100);
    for history in [1, 2] {
        let logs = [
            log(1, (11, 20), (101, 120)),
            log(history, (31, 40), (131, 140)),
        ];
        assert_eq!(stop(&[first], &logs, Target::Latest), Err(Exit::Storage));
        assert_eq!(
            stop(&[first], &logs, Target::Revision(20)),
            Ok(Stop::Revision(20))
        );
        let both = [first, backup(2, history, 35, 135)];
        assert_eq!(stop(&both, &logs, Target::Latest), Ok(Stop::Index(40)));
        assert_eq!(
            stop(&both, &logs, Target::Revision(33)),
            Err(Exit::NotFound)
        );
        assert_eq!(
            stop(&both, &logs, Target::Time(125_000)),
            Err(Exit::NotFound)
        );
    }
}

#[test]
fn clusters_and_histories_are_never_chosen_by_guess() {
    let logs = [log(1, (11, 90), (101, 190)), log(2, (4, 20), (201, 220))];
    let emptied = [backup(1, 1, 10, 100), backup(2, 2, 3, 200)];
    assert_eq!(stop(&emptied, &logs, Target::Latest), Err(Exit::Usage));
    assert_eq!(
        stop(&emptied, &logs, Target::Revision(15)),
        Err(Exit::Usage)
    );
    assert_eq!(
        stop(&emptied, &logs, Target::Revision(50)),
        Ok(Stop::Revision(50))
    );
    let two = [
        emptied[0],
        Name {
            cluster_id: 8,
            ..emptied[1]
        },
    ];
    assert_eq!(stop(&two, &logs, Target::Revision(50)), Err(Exit::Usage));
}

#[test]
fn backups_from_several_directories_are_ordered_whatever_their_numbers() {
    // The first leader's clock is ahead.
    let logs = [log(1, (11, 20), (101, 125)), log(2, (23, 30), (123, 130))];
    let backups = [backup(9, 1, 10, 100), backup(1, 2, 22, 122)];
    assert_eq!(stop(&backups, &logs, Target::Latest), Ok(Stop::Index(30)));
    let beyond_a_gap = [logs[0], logs[1], log(1, (35, 40), (135, 140))];
    assert_eq!(
        stop(&backups, &beyond_a_gap, Target::Latest),
        Err(Exit::Storage)
    );

    let moved = [
        backup(9, NO_HISTORY, 10, 100),
        backup(1, NO_HISTORY, 22, 122),
    ];
    assert_eq!(stop(&moved, &[], Target::Latest), Ok(Stop::Index(22)));
    let emptied = [moved[0], backup(10, NO_HISTORY, 3, 101)];
    assert_eq!(stop(&emptied, &[], Target::Latest), Err(Exit::Usage));
}

#[test]
fn a_time_is_where_the_clock_ran_past_it_and_not_where_it_jumped() {
    let right = log(1, (31, 40), (140, 150));
    let ahead = [
        log(1, (11, 20), (101, 9_000)),
        log(1, (21, 30), (120, 130)),
        right,
    ];
    let behind = [
        LogName { first: 11, ..right },
        log(1, (41, 50), (1, 160)),
        log(1, (51, 60), (161, 170)),
    ];
    for (logs, expected) in [(ahead, right), (behind, behind[0])] {
        let ranges = Range::all(&[backup(1, 1, 10, 100)], &logs);
        let plan = Plan::new(&ranges, Target::Time(145_000)).unwrap();
        assert!(plan.has_clock_stepped);
        assert!(
            matches!(plan.stop, Stop::Time { log, .. } if log == expected),
            "{plan:?}"
        );
    }
}
