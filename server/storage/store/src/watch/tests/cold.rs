//! Streams whose rows are not in the page cache.

use super::*;
use crate::file::tests::uncached_store;

#[tokio::test]
async fn history_and_previous_versions_wait_for_the_disk_alone_and_in_order() {
    let (disk, store) = uncached_store();
    let streams =
        [(2, false), (0, true), (0, true), (0, false)].map(|(start_revision, prev_kv)| {
            let stream = store.watch_stream(WatchLimits::default());
            stream.watch(WatchCreateRequest {
                start_revision,
                prev_kv,
                ..create("k7", "")
            });
            assert!(poll_next(&stream).unwrap().created);
            stream
        });
    let [lagging, with_previous, cancelled, live] = &streams;
    let held = disk.hold_reads();
    apply(&store, vec![put("k7", "new")]);
    for stream in [lagging, with_previous, cancelled] {
        stream.ask_progress();
        assert_eq!([poll_next(stream), poll_next(stream)], [None, None]);
    }
    assert!(held.wait_for(3));
    assert_eq!(poll_next(live).unwrap().events.len(), 1);
    cancelled.cancel_watch(0);
    drop(held);

    assert_eq!(next(lagging).await.events.len(), 2);
    let previous = next(with_previous).await.events.remove(0).prev_kv;
    assert_eq!(previous.unwrap().mod_revision, 9);
    assert!(next(cancelled).await.canceled);
    for stream in [lagging, with_previous, cancelled] {
        let progress = next(stream).await;
        assert_eq!(
            (progress.events.len(), revision(&progress)),
            (0, store.revision())
        );
    }
}
