//! Where log lines go: stderr, stdout or files, with rotation by size as in etcd.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use chrono::{DateTime, NaiveDateTime, TimeDelta};
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_server_base::clock::now_ms;
use quorate_server_config::{LogRotation, LogTarget};

use crate::logging::queue::Queue;

/// The time in a backup's name, `STEM-TIME.EXTENSION`.
const BACKUP_TIME: &str = "%Y-%m-%dT%H-%M-%S%.3f";

/// Writes each line to all outputs.
pub struct LogOutput {
    queues: Vec<Arc<Queue>>,
    /// Whether all lines go to a terminal, which can show colours.
    pub(crate) is_terminal: bool,
}

impl LogOutput {
    /// Opens the targets; none means stderr. A file that cannot be opened adds a warning, and stderr replaces it.
    pub fn open(
        targets: &[LogTarget],
        rotation: Option<LogRotation>,
        warnings: &mut Vec<String>,
    ) -> io::Result<Self> {
        let (mut queues, mut stderr) = (Vec::new(), targets.is_empty());
        for target in targets {
            match target {
                LogTarget::Stderr => stderr = true,
                LogTarget::Stdout => {
                    queues.push(Queue::start(|line| io::stdout().write_all(line))?)
                }
                LogTarget::File(path) => match LogFile::open(path, rotation) {
                    Ok(mut file) => queues.push(Queue::start(move |line| file.append(line))?),
                    Err(error) => {
                        stderr = true;
                        warnings.push(format!(
                            "cannot open the log file {}: {error}; logging to stderr instead",
                            path.display()
                        ));
                    }
                },
            }
        }
        let is_terminal = queues.is_empty() && io::stderr().is_terminal();
        if stderr {
            queues.push(Queue::start(|line| io::stderr().write_all(line))?);
        }
        Ok(Self {
            queues,
            is_terminal,
        })
    }

    /// Waits briefly for the queued lines.
    pub fn finish(&self) {
        self.queues.iter().for_each(|queue| queue.flush());
    }
}

/// Prints text that is no log line on another thread, and waits for at most `limit`, because the output may be stalled.
pub fn print_within(limit: Duration, print: impl FnOnce() + Clone + Send + 'static) {
    let (printing, printed) = mpsc::channel::<()>();
    let on_this_thread = print.clone();
    let thread = std::thread::Builder::new().name("print".to_owned());
    let spawned = thread.spawn(move || {
        print();
        drop(printing);
    });
    if spawned.is_ok() {
        printed.recv_timeout(limit).unwrap_or_default();
    } else {
        // The text may be the failure to start a thread.
        on_this_thread();
    }
}

impl Write for &LogOutput {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queues.iter().for_each(|queue| queue.push(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct LogFile {
    path: PathBuf,
    file: File,
    size: u64,
    rotation: Option<LogRotation>,
    /// The latest thread that deletes and compresses backups.
    cleanup: Option<JoinHandle<()>>,
}

impl LogFile {
    fn open(path: &Path, rotation: Option<LogRotation>) -> io::Result<Self> {
        if let (Some(directory), Some(_)) = (path.parent(), rotation) {
            fs::create_dir_all(directory)?;
        }
        let file = open_for_append(path)?;
        let metadata = file.metadata()?;
        let mut log = Self {
            path: path.to_owned(),
            file,
            size: metadata.len(),
            // Not /dev/stdout or another link, which must keep its name.
            rotation: rotation.filter(|_| metadata.is_file() && !path.is_symlink()),
            cleanup: None,
        };
        log.start_cleanup();
        Ok(log)
    }

    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        let size = self.size + line.len() as u64;
        if self.rotation.is_some_and(|limit| size > limit.max_bytes()) && self.size > 0 {
            // After a failure the line goes to the old file, and the next line tries again.
            drop(self.rotate());
        }
        self.size += line.len() as u64;
        self.file.write_all(line)
    }

    fn rotate(&mut self) -> io::Result<()> {
        let (prefix, suffix) = backup_affixes(&self.path);
        let name = format!("{prefix}{}{suffix}", now().format(BACKUP_TIME));
        match fs::rename(&self.path, self.path.with_file_name(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => (self.file, self.size) = (open_for_append(&self.path)?, 0),
        }
        self.start_cleanup();
        Ok(())
    }

    fn start_cleanup(&mut self) {
        let Some(rotation) = self.rotation else {
            return;
        };
        let (path, previous) = (self.path.clone(), self.cleanup.take());
        let cleanup = move || {
            drop(previous.map(JoinHandle::join));
            if let Err(error) = clean_up(&path, rotation) {
                tracing::warn!(%error, path = %path.display(), "cannot delete or compress rotated log files");
            }
        };
        let thread = std::thread::Builder::new().name("log-cleanup".to_owned());
        self.cleanup = thread.spawn(cleanup).ok();
    }
}

fn open_for_append(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.create(true).append(true).mode(0o644).open(path)
}

fn now() -> NaiveDateTime {
    let time = DateTime::from_timestamp_millis(now_ms().cast_signed());
    time.unwrap_or_default().naive_utc()
}

/// The parts of a backup's name before and after its time.
fn backup_affixes(path: &Path) -> (String, String) {
    let suffix = path.extension().map(|text| format!(".{}", text.display()));
    let stem = path.file_stem().unwrap_or_default();
    (format!("{}-", stem.display()), suffix.unwrap_or_default())
}

/// Deletes the backups that are too many or too old, and compresses the others if that is set.
fn clean_up(path: &Path, rotation: LogRotation) -> io::Result<()> {
    let (prefix, suffix) = backup_affixes(path);
    let time_of = |name: &str| {
        let time = name.strip_prefix(&prefix)?.strip_suffix(&suffix)?;
        NaiveDateTime::parse_from_str(time, BACKUP_TIME).ok()
    };
    let mut backups = Vec::new();
    for entry in fs::read_dir(std::path::absolute(path)?.with_file_name(""))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let plain = name.strip_suffix(".gz").unwrap_or(&name);
        backups.extend(time_of(plain).map(|time| (time, plain.to_owned())));
    }
    // An interrupted compression leaves both files of a backup.
    backups.sort_unstable();
    backups.dedup();
    let max_age = TimeDelta::try_days(rotation.maxage).filter(|age| *age > TimeDelta::zero());
    for (newer, (time, name)) in (0..).zip(backups.into_iter().rev()) {
        let plain = path.with_file_name(&name);
        let compressed = path.with_file_name(format!("{name}.gz"));
        if (1..=newer).contains(&rotation.maxbackups)
            || max_age.is_some_and(|age| now() - time > age)
        {
            let files = [plain, compressed].into_iter();
            files
                .filter(|file| file.exists())
                .try_for_each(fs::remove_file)?;
        } else if rotation.compress && plain.exists() {
            let mut encoder = GzEncoder::new(File::create(compressed)?, Compression::default());
            io::copy(&mut File::open(&plain)?, &mut encoder)?;
            encoder.finish()?.sync_all()?;
            fs::remove_file(plain)?;
        }
    }
    Ok(())
}
