//! The cache directory: a file for each service's view, each policy and each configuration, replaced whole or not at all.
//!
//! A file is written under a temporary name, synced, and renamed over the old one, so a reader finds the old content or
//! the new one, also after a crash. Several processes may share a directory; the last to write wins. Trouble with the
//! disk is counted and logged, and never stops discovery. Everything here blocks: not for async threads.

use std::cmp::Reverse;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use quorate_proto::v1;
use quorate_types::ServiceKey;

pub(crate) use super::cache_file::Kept;
use super::cache_file::{self, LARGEST, Unusable};
use super::cache_names::{FileName, Names, is_of_cache};
use super::{config_file, policy_file};
use crate::builder::Options;
use crate::engine::config::Record;

/// A temporary file this old was left by a process that died.
const ABANDONED: Duration = Duration::from_secs(600);
/// Temporary names end so.
const UNFINISHED: &str = ".tmp";
/// Beyond this size of the directory, the files that were written longest ago are removed.
const MAX_BYTES: u64 = LARGEST;
/// The least that a file counts, which bounds their number.
const BLOCK: u64 = 4096;
/// A client checks the directory's size when it first makes it grow, and again after adding this much.
const SWEEP_AFTER: u64 = 16 * 1024 * 1024;

/// What happened on the disk.
#[derive(Debug, Default)]
pub(crate) struct DiskCounts {
    /// Files that could not be used: torn, damaged, foreign, unreadable.
    pub(crate) bad: AtomicU64,
    /// Files written.
    pub(crate) written: AtomicU64,
    /// Writes that failed.
    pub(crate) failed: AtomicU64,
}

/// One client's access to the directory.
#[derive(Debug)]
pub(crate) struct Disk {
    directory: PathBuf,
    /// See [`Options::has_default_cache`].
    pub(crate) is_default: bool,
    pub(crate) names: Names,
    pub(crate) counts: DiskCounts,
    /// The bytes by which this client has made the directory grow.
    added: AtomicU64,
}

impl Disk {
    /// `None` if the cache is off. Does not touch the directory.
    pub(crate) fn of(options: &Options) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            directory: options.cache_dir.clone()?,
            is_default: options.has_default_cache,
            names: Names::new(options),
            counts: DiskCounts::default(),
            added: AtomicU64::new(0),
        }))
    }

    /// What an earlier run left of a service.
    pub(crate) fn load(&self, service: &ServiceKey) -> Option<Kept> {
        let decode = |_: &str, bytes: &[u8]| cache_file::decode(service, bytes);
        self.read(&self.names.view(service), decode)
    }

    /// The policy that an earlier run left, and its cluster.
    pub(crate) fn load_policy(&self, service: &ServiceKey) -> Option<(u64, v1::ServicePolicy)> {
        let decode = |_: &str, bytes: &[u8]| policy_file::decode(service, bytes);
        self.read(&self.names.policy(service), decode)
    }

    /// The configuration that an earlier run left.
    pub(crate) fn load_config(&self, file: &FileName) -> Option<Record> {
        self.read(file, config_file::decode)
    }

    /// Only a file of a release without profiles. A later one's has the values of a reader that has named none.
    pub(crate) fn load_without_profiles(&self, file: &FileName) -> Option<Record> {
        let decode = |name: &str, bytes: &[u8]| {
            config_file::decode(name, bytes)
                .map(|record| config_file::predates_profiles(bytes).then_some(record))
        };
        self.read(file, decode).flatten()
    }

    fn read<T>(
        &self,
        file: &FileName,
        decode: impl Fn(&str, &[u8]) -> Result<T, Unusable>,
    ) -> Option<T> {
        let mut names = [&file.own, &file.former].into_iter();
        let name = names.find(|name| self.directory.join(name).exists())?;
        let path = self.directory.join(name);
        let error = match read_bounded(&path).map(|bytes| decode(name, &bytes)) {
            Ok(Ok(kept)) => return Some(kept),
            Ok(Err(unusable)) => format!("{unusable:?}"),
            Err(error) => error.to_string(),
        };
        self.counts.bad.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(path = %path.display(), error, "ignoring an invalid cache file");
        None
    }

    /// Writes a service's view, in place of what is there.
    pub(crate) fn save(&self, service: &ServiceKey, kept: Kept) {
        self.write(
            &self.names.view(service),
            &cache_file::encode(service, kept),
        );
        // A sweep must not leave a view without its policy. The service may have none.
        let policy = File::open(self.directory.join(self.names.policy(service).own));
        let _ = policy.and_then(|file| file.set_modified(SystemTime::now()));
    }

    /// The same for its policy.
    pub(crate) fn save_policy(
        &self,
        service: &ServiceKey,
        cluster: u64,
        policy: v1::ServicePolicy,
    ) {
        let bytes = policy_file::encode(service, cluster, policy);
        self.write(&self.names.policy(service), &bytes);
    }

    /// The same for a configuration.
    pub(crate) fn save_config(&self, file: &FileName, record: &Record) {
        self.write(file, &config_file::encode(&file.own, record));
    }

    pub(crate) fn remove(&self, file: &FileName) {
        self.remove_named(&file.own);
        self.remove_named(&file.former);
    }

    fn remove_named(&self, name: &str) {
        let path = self.directory.join(name);
        if let Err(error) = fs::remove_file(&path)
            && path.exists()
        {
            tracing::warn!(path = %path.display(), %error, "cannot remove a cache file");
        }
    }

    fn write(&self, file: &FileName, bytes: &[u8]) {
        let before = fs::metadata(self.directory.join(&file.own));
        if let Err(error) = self.replace(&file.own, bytes) {
            // A read-only directory fails every write.
            if self.counts.failed.fetch_add(1, Ordering::Relaxed) == 0 {
                tracing::warn!(
                    directory = %self.directory.display(), %error,
                    "cannot write the disk cache, so a restart during an outage would lack its data; \
                     set QUORATE_CACHE_DIR to a writable directory, or to off"
                );
            }
            return;
        }
        self.counts.written.fetch_add(1, Ordering::Relaxed);
        self.remove_named(&file.former);
        let before = before.map_or(0, |metadata| cost(metadata.len()));
        let growth = cost(bytes.len() as u64).saturating_sub(before);
        let added = self.added.fetch_add(growth, Ordering::Relaxed);
        if added.div_ceil(SWEEP_AFTER) != (added + growth).div_ceil(SWEEP_AFTER) {
            self.sweep(MAX_BYTES);
        }
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() as u64 > LARGEST {
            let message = format!("{} bytes exceeds the limit of {LARGEST}", bytes.len());
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
        }
        let (mut directory, mut options) = (DirBuilder::new(), OpenOptions::new());
        #[cfg(unix)]
        {
            std::os::unix::fs::DirBuilderExt::mode(&mut directory, 0o700);
            std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        }
        directory.recursive(true).create(&self.directory)?;
        let (process, random) = (std::process::id(), fastrand::u64(..));
        let unfinished =
            (self.directory).join(format!("{name}.{process}.{random:016x}{UNFINISHED}"));
        let mut file = options.write(true).create_new(true).open(&unfinished)?;
        file.write_all(bytes)
            .and_then(|()| file.sync_all())
            .and_then(|()| fs::rename(&unfinished, self.directory.join(name)))
            // Best effort: a sweep removes what is left.
            .inspect_err(|_| _ = fs::remove_file(&unfinished))
    }

    /// Removes the oldest files beyond `max_bytes`, and those of processes that died while writing.
    fn sweep(&self, max_bytes: u64) {
        let mut files = Vec::from_iter(self.entries().filter_map(|(name, entry)| {
            let metadata = entry.metadata().ok()?;
            Some((Reverse(metadata.modified().ok()?), name, metadata.len()))
        }));
        files.sort_unstable();
        let mut total = 0;
        for (Reverse(modified), name, bytes) in files {
            let is_unwanted = if name.ends_with(UNFINISHED) {
                modified.elapsed().is_ok_and(|age| age > ABANDONED)
            } else {
                total += cost(bytes);
                total > max_bytes
            };
            if is_unwanted {
                self.remove_named(&name);
            }
        }
    }

    /// The cache's files, with their names. The directory may have others.
    fn entries(&self) -> impl Iterator<Item = (String, fs::DirEntry)> {
        let entries = fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten();
        entries
            .filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry)))
            .filter(|(name, _)| is_of_cache(name))
    }

    /// The names of the cached services that differ from `service` in letter case at most. Misses a name
    /// that is shortened or escaped in its file name.
    pub(crate) fn spellings(&self, service: &ServiceKey) -> Vec<String> {
        let start = service.namespace().len() + 1;
        let spelling = |(file, _): (String, _)| {
            let name = file.get(start..start + service.name().len());
            let name = name.filter(|name| name.eq_ignore_ascii_case(service.name()))?;
            let view = (self.names).view(&ServiceKey::new(service.namespace(), name).ok()?);
            (file == view.own || file == view.former).then(|| name.to_owned())
        };
        self.entries().filter_map(spelling).collect()
    }
}

fn cost(bytes: u64) -> u64 {
    bytes.next_multiple_of(BLOCK)
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.len() > LARGEST {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "not a regular file, or too large",
        ));
    }
    let mut bytes = Vec::new();
    file.take(LARGEST).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use quorate_types::Instance;

    use super::*;

    fn disk_at(directory: PathBuf) -> Arc<Disk> {
        Disk::of(&crate::Client::builder().cache_dir(directory).options).unwrap()
    }

    fn disk() -> (tempfile::TempDir, Arc<Disk>) {
        let directory = tempfile::tempdir().unwrap();
        let disk = disk_at(directory.path().join("cache"));
        (directory, disk)
    }

    fn service() -> ServiceKey {
        ServiceKey::new("", "web").unwrap()
    }

    fn kept(revision: u64, instances: usize) -> Kept {
        let instance = |n| (&Instance::new(format!("host-{n}:80"))).into();
        Kept {
            cluster: 1,
            written_at: SystemTime::UNIX_EPOCH,
            snapshot: v1::ServiceSnapshot {
                service: Some((&service()).into()),
                version: Some(v1::ViewVersion {
                    epoch: 1,
                    revision,
                    content_hash: 0,
                }),
                instances: (0..instances).map(instance).collect(),
                ..Default::default()
            },
        }
    }

    fn files(disk: &Disk) -> Vec<String> {
        fs::read_dir(&disk.directory)
            .map(|entries| {
                entries
                    .map(|e| e.unwrap().file_name().into_string().unwrap())
                    .collect()
            })
            .unwrap_or_default()
    }

    #[test]
    fn what_was_saved_is_loaded_and_nothing_else_stays() {
        let (_directory, disk) = disk();
        assert_eq!(disk.load(&service()), None);
        assert_eq!(disk.counts.bad.load(Ordering::Relaxed), 0);
        disk.save(&service(), kept(1, 100));
        disk.save(&service(), kept(2, 3));
        assert_eq!(disk.load(&service()), Some(kept(2, 3)));
        assert_eq!(files(&disk).len(), 1);
        assert_eq!(disk.counts.written.load(Ordering::Relaxed), 2);
    }

    #[test]
    fn a_bad_file_is_counted_ignored_and_replaced() {
        let (_directory, disk) = disk();
        disk.save(&service(), kept(1, 5));
        let path = disk.directory.join(disk.names.view(&service()).own);
        let whole = fs::read(&path).unwrap();
        fs::write(&path, &whole[..whole.len() / 2]).unwrap();
        assert_eq!(disk.load(&service()), None);
        assert_eq!(disk.counts.bad.load(Ordering::Relaxed), 1);
        disk.save(&service(), kept(2, 5));
        assert_eq!(disk.load(&service()), Some(kept(2, 5)));
    }

    #[test]
    fn something_else_in_its_place_is_no_panic() {
        let (_directory, disk) = disk();
        let path = disk.directory.join(disk.names.view(&service()).own);
        fs::create_dir_all(&path).unwrap();
        assert_eq!(disk.load(&service()), None);
        disk.save(&service(), kept(1, 1));
        assert_eq!(disk.counts.bad.load(Ordering::Relaxed), 1);
        assert_eq!(disk.counts.failed.load(Ordering::Relaxed), 1);
        assert_eq!(files(&disk).len(), 1, "no temporary file is left");
    }

    #[test]
    fn a_directory_that_cannot_be_made_is_no_panic() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        fs::write(&file, b"").unwrap();
        let disk = disk_at(file.join("cache"));
        disk.save(&service(), kept(1, 1));
        assert_eq!(disk.load(&service()), None);
        assert_eq!(disk.counts.failed.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn only_old_unfinished_files_are_swept() {
        let (_directory, disk) = disk();
        disk.save(&service(), kept(1, 1));
        let stray = |name: &str, age| {
            let path = disk.directory.join(name);
            let file = File::create(path).unwrap();
            file.set_modified(SystemTime::now() - age).unwrap();
        };
        let view = disk.names.view(&service()).own;
        stray(&format!("{view}.7.0a.tmp"), ABANDONED * 2);
        stray(&format!("{view}.8.0b.tmp"), Duration::ZERO);
        stray("somebody-elses.tmp", ABANDONED * 2);
        disk.sweep(MAX_BYTES);
        let mut left = files(&disk);
        left.sort();
        assert_eq!(left.len(), 3, "{left:?}");
        assert!(!left.iter().any(|name| name.contains(".7.")));
        assert_eq!(disk.load(&service()), Some(kept(1, 1)));
    }

    #[test]
    fn a_new_file_displaces_the_oldest_and_a_policy_outlasts_its_view() {
        let (_directory, disk) = disk();
        disk.save_policy(&service(), 1, v1::ServicePolicy::default());
        disk.save(&service(), kept(1, 1));
        let huge = |name: &str| {
            let file = File::create(disk.directory.join(name)).unwrap();
            file.set_len(MAX_BYTES).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        };
        huge(&disk.names.config("old/", false, false).own);
        huge("somebody-elses.view");
        let other = ServiceKey::new("", "other").unwrap();
        disk_at(disk.directory.clone()).save(&other, kept(1, 1));
        assert_eq!(files(&disk).len(), 4);
        assert!(disk.directory.join("somebody-elses.view").exists());

        disk.remove(&disk.names.view(&other));
        disk.sweep(BLOCK);
        assert!(disk.load(&service()).is_none() && disk.load_policy(&service()).is_some());
    }

    #[test]
    fn a_file_under_its_former_name_is_read_until_it_is_replaced() {
        let (_directory, disk) = disk();
        disk.save(&service(), kept(1, 1));
        let FileName { own, former } = disk.names.view(&service());
        fs::rename(disk.directory.join(&own), disk.directory.join(former)).unwrap();
        assert_eq!(disk.load(&service()), Some(kept(1, 1)));
        assert_eq!(
            disk.spellings(&ServiceKey::new("", "WEB").unwrap()),
            ["web"]
        );
        disk.save(&service(), kept(2, 1));
        assert_eq!(files(&disk), [own]);
    }

    #[test]
    fn readers_never_see_half_of_what_writers_write() {
        let (_directory, disk) = disk();
        disk.save(&service(), kept(1, 1));
        std::thread::scope(|threads| {
            for writer in 1..=4usize {
                let disk = disk.clone();
                threads.spawn(move || {
                    for round in 0..10 {
                        disk.save(&service(), kept(round, writer * 50));
                    }
                });
            }
            for _ in 0..2 {
                let disk = disk.clone();
                threads.spawn(move || {
                    for _ in 0..100 {
                        let found = disk.load(&service()).expect("always a whole file");
                        let count = found.snapshot.instances.len();
                        assert!(count == 1 || count % 50 == 0, "{count}");
                    }
                });
            }
        });
        assert_eq!(disk.counts.bad.load(Ordering::Relaxed), 0);
        assert_eq!(disk.counts.failed.load(Ordering::Relaxed), 0);
        assert_eq!(files(&disk).len(), 1);
    }
}
