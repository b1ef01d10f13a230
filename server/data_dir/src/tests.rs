use super::*;

fn open(path: &Path) -> Result<DataDir, Failure> {
    DataDir::open(path, || Ok(Identity::random()))
}

fn refusal(path: &Path) -> String {
    let failure = open(path).unwrap_err();
    assert_eq!(failure.exit(), Exit::DataDirectory);
    let message = failure.to_string();
    assert!(message.contains(&path.display().to_string()), "{message}");
    message
}

#[test]
fn a_new_directory_gets_an_identity_that_stays() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("a/b");
    let first = open(&path).unwrap();
    assert!(!first.used_before());
    let identity = first.identity().clone();
    assert_ne!(identity.cluster_id, identity.member_id);
    drop(first);

    let again = open(&path).unwrap();
    assert!(again.used_before());
    assert_eq!(*again.identity(), identity);
    assert!(!path.join(identity::UNFINISHED).exists());
}

#[test]
fn two_directories_have_different_ids() {
    let root = tempfile::tempdir().unwrap();
    let a = open(&root.path().join("a")).unwrap();
    let b = open(&root.path().join("b")).unwrap();
    assert_ne!(a.identity().cluster_id, b.identity().cluster_id);
    assert_ne!(a.identity().member_id, b.identity().member_id);
}

#[test]
fn a_directory_in_use_is_refused_and_says_by_whom() {
    let root = tempfile::tempdir().unwrap();
    let first = open(root.path()).unwrap();
    let message = refusal(root.path());
    let me = format!("process {}", std::process::id());
    assert!(message.contains(&me), "{message}");
    drop(first);
    open(root.path()).unwrap();
}

#[test]
fn a_foreign_directory_is_refused_untouched() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("thesis.txt"), "precious").unwrap();
    assert!(refusal(root.path()).contains("thesis.txt"));
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
}

#[test]
fn a_start_killed_before_its_identity_is_not_foreign() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join(lock::FILE), "1\n").unwrap();
    fs::write(root.path().join(identity::UNFINISHED), "{").unwrap();
    assert!(!open(root.path()).unwrap().used_before());
}

#[test]
fn a_newer_format_is_refused_and_kept() {
    let root = tempfile::tempdir().unwrap();
    let text = r#"{"format": 99, "something": "new"}"#;
    fs::write(root.path().join(identity::FILE), text).unwrap();
    assert!(refusal(root.path()).contains("newer"));
    assert_eq!(
        fs::read_to_string(root.path().join(identity::FILE)).unwrap(),
        text
    );
}

#[test]
fn a_damaged_identity_is_refused_and_kept() {
    let root = tempfile::tempdir().unwrap();
    for text in [
        "",
        "{",
        r#"{"format": 1, "cluster_id": "0", "member_id": "1", "created_ms": 1}"#,
    ] {
        fs::write(root.path().join(identity::FILE), text).unwrap();
        assert!(refusal(root.path()).contains("corrupt"));
        assert_eq!(
            fs::read_to_string(root.path().join(identity::FILE)).unwrap(),
            text
        );
    }
}

#[test]
fn a_path_that_cannot_be_made_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let file = root.path().join("file");
    fs::write(&file, "").unwrap();
    assert!(refusal(&file.join("below")).contains("--data-dir"));
}

#[test]
fn founders_are_remembered_and_no_identity_leaves_nothing() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("a");
    let refused = DataDir::open(&path, || Err("not now".to_owned())).unwrap_err();
    assert!(refused.to_string().contains("not now"), "{refused}");
    assert!(!path.exists());
    let member = |name: &str| quorate_raft::Member {
        name: name.to_owned(),
        peer_urls: vec![format!("http://{name}:1")],
        ..quorate_raft::Member::default()
    };
    let founders = [(1, member("one")), (2, member("two"))].into();
    let opened = DataDir::open(&path, || Ok(Identity::founder(9, 1, &founders))).unwrap();
    assert!(!opened.used_before());
    drop(opened);
    let again = open(&path).unwrap();
    assert_eq!(again.identity().cluster_id.0, 9);
    assert_eq!(again.identity().origin(), Origin::Together(founders));
}

#[test]
fn who_joins_remembers_through_whom() {
    let root = tempfile::tempdir().unwrap();
    let contacts = vec!["http://h:1".to_owned()];
    let joined = || Ok(Identity::joined(9, None).with_contacts(contacts.clone()));
    drop(DataDir::open(root.path(), joined).unwrap());
    let again = open(root.path()).unwrap();
    assert_eq!(again.identity().contacts(), contacts);
}

#[test]
fn a_removed_member_stays_removed() {
    let root = tempfile::tempdir().unwrap();
    let joined = || Ok(Identity::joined(9, None));
    let opened = DataDir::open(root.path(), joined).unwrap();
    assert_eq!(opened.identity().origin(), Origin::Joined);
    opened.mark_removed().unwrap();
    opened.mark_removed().unwrap();
    let id = opened.identity().member_id.to_string();
    drop(opened);
    let message = refusal(root.path());
    assert!(
        message.contains("removed") && message.contains(&id),
        "{message}"
    );
}

#[test]
fn an_interrupted_restore_does_not_start_and_can_be_repeated() {
    let root = tempfile::tempdir().unwrap();
    let unfinished = root.path().join(restore::UNFINISHED);
    fs::create_dir(&unfinished).unwrap();
    fs::write(unfinished.join("half"), "").unwrap();
    assert!(refusal(root.path()).contains("snapshot restore"));
    let fill = |store: &Path| {
        fs::write(store.join("whole"), "").unwrap();
        let summary = quorate_store::snapshot::SnapshotSummary {
            revision: 1,
            compacted_revision: 0,
            keys: 0,
            leases: 0,
            rows: 0,
            bytes: 0,
            hash: 7,
            written_by: String::new(),
        };
        Ok((Identity::random(), summary))
    };
    restore::create(root.path(), fill).unwrap();
    let opened = open(root.path()).unwrap();
    assert!(opened.identity().recovered);
    assert_eq!(opened.identity().restored_from, Some(7));
    assert_eq!(entries(&opened.store()).unwrap(), ["whole"]);
}

#[test]
fn a_failed_restore_leaves_nothing() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("new");
    let fill = |store: &Path| {
        fs::write(store.join("half"), "").unwrap();
        Err(Failure::new(Exit::Storage, "disk full"))
    };
    restore::create(&path, fill).unwrap_err();
    assert!(!path.exists());
}

#[test]
fn a_recorded_cluster_version_keeps_the_origin_and_a_newer_one_is_rejected() {
    let root = tempfile::tempdir().unwrap();
    let first = DataDir::open(root.path(), || Ok(Identity::joined(7, None))).unwrap();
    assert_eq!(first.identity().cluster_version(), 0);
    first.record_cluster_version(2).unwrap();
    drop(first);

    let again = open(root.path()).unwrap();
    assert_eq!(again.identity().cluster_version(), 2);
    assert_eq!(again.identity().origin(), Origin::Joined);
    assert!(!again.identity().began_new_cluster());
    again.record_cluster_version(99).unwrap();
    drop(again);
    assert!(refusal(root.path()).contains("the cluster is at version 99"));
}
