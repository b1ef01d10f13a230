//! Loads a configuration's cache file, and keeps it up to date.
//!
//! Unchanged values are rewritten now and then, to advance the file's time.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::task::spawn_blocking;

use super::shared::Shared;
use crate::driver::cache_names::FileName;
use crate::driver::disk::Disk;
use crate::engine::config::{CacheUpdate, Record};

#[derive(Clone)]
pub(super) struct CacheFile {
    pub(super) disk: Arc<Disk>,
    pub(super) name: FileName,
    /// For a document with profiles: the file that a release without profiles has written for it.
    pub(super) without_profiles: Option<FileName>,
}

impl CacheFile {
    pub(super) async fn load(self) -> Option<Record> {
        let load = spawn_blocking(move || {
            let own = self.disk.load_config(&self.name);
            own.or_else(|| self.disk.load_without_profiles(&self.without_profiles?))
        });
        load.await.ok().flatten()
    }

    /// Runs until the configuration is closed and its last accepted values are written.
    pub(super) async fn keep_current(self, shared: Arc<Shared>) {
        let Some(is_saving) = &shared.is_saving else {
            return;
        };
        let take = || {
            let mut state = shared.state.lock();
            let update = state.take_cache_update()?;
            is_saving.store(true, Ordering::Relaxed);
            Some(update)
        };
        while let Some(update) = shared.wait_while_open(take).await.ok().or_else(take) {
            let Self { disk, name, .. } = self.clone();
            // Fails only when the runtime shuts down.
            let _ = spawn_blocking(move || match update {
                CacheUpdate::Write(record) => disk.save_config(&name, &record),
                CacheUpdate::Remove => disk.remove(&name),
            })
            .await;
            shared.update(|_| is_saving.store(false, Ordering::Relaxed));
        }
    }
}
