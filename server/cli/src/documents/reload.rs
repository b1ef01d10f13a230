//! Puts a version into the file of `quorate config watch`, and has its command load it.

use std::ffi::OsString;
use std::fs::Metadata;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use quorate_proto::v1::ConfigUpdate;
use quorate_server_base::failure::{Exit, Failure, warn};
use tokio::time::{sleep, timeout};

use super::files;
use crate::file_mode::FileMode;

/// Pause between the attempts before a version is rejected.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);
pub(super) const FIRST_ATTEMPTS: u32 = 3;

/// The error is why the command has failed.
pub(super) type Verdict = Result<(), String>;

pub(super) struct Reloader<'a> {
    file: &'a Path,
    mode: FileMode,
    command: &'a [OsString],
    timeout: Duration,
    /// The content that this process last wrote, with the file's mode and owner.
    written: Option<(Vec<u8>, Metadata)>,
    /// Whether the command's latest run has accepted that content. An earlier process may have died before it did.
    pub(super) is_running: bool,
}

impl<'a> Reloader<'a> {
    pub(super) fn new(
        file: &'a Path,
        mode: FileMode,
        command: &'a [OsString],
        timeout: Duration,
    ) -> Self {
        Self {
            file,
            mode,
            command,
            timeout,
            written: None,
            is_running: false,
        }
    }

    pub(super) fn has_file(&self) -> bool {
        self.file.exists()
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.written.is_some() && self.file.try_exists().is_ok_and(|exists| !exists)
    }

    /// Writes a deleted file again. The service may have failed to start without it.
    pub(super) async fn restore(&mut self) -> Result<(), Failure> {
        if let Some((content, _)) = self.written.clone() {
            self.write(&content, false)?;
            warn(format!(
                "{} was deleted, and is restored",
                self.file.display()
            ));
            drop(self.run().await?);
        }
        Ok(())
    }

    /// After each failure, the file gets its former content back and the command runs on that, since it may have stopped
    /// the service. If it then passes for the second time, no further attempt is needed.
    pub(super) async fn apply(
        &mut self,
        update: &ConfigUpdate,
        attempts: u32,
    ) -> Result<Verdict, Failure> {
        let found = std::fs::read(self.file).ok();
        if self.is_running && found.as_deref() == Some(&update.data) {
            return Ok(Ok(()));
        }
        let former = found.or(self.written.clone().map(|(content, _)| content));
        let (mut attempt, mut recoveries) = (1, 0);
        loop {
            self.write(&update.data, update.has_secrets)?;
            let verdict = self.run().await;
            match &former {
                _ if self.is_running => return verdict,
                Some(former) if **former == *update.data => {}
                Some(former) => {
                    self.write(former, false)?;
                    recoveries += u32::from(self.run().await?.is_ok());
                }
                None => {
                    self.written = None;
                    drop(std::fs::remove_file(self.file));
                }
            }
            if attempt >= attempts || recoveries >= 2 || verdict.is_err() {
                return verdict;
            }
            sleep(ATTEMPT_PAUSE).await;
            attempt += 1;
        }
    }

    fn write(&mut self, content: &[u8], has_secrets: bool) -> Result<(), Failure> {
        let is_private = has_secrets && self.mode.mode.is_none_or(|mode| mode & 0o007 == 0);
        let is_exposed = is_private
            && self
                .file
                .metadata()
                .is_ok_and(|file| file.permissions().mode() & 0o007 != 0);
        if is_exposed || !std::fs::read(self.file).is_ok_and(|found| found == content) {
            files::replace_like(
                self.file,
                content,
                is_private,
                self.written.as_ref().map(|(_, file)| file),
            )?;
        }
        self.mode.apply(self.file)?;
        self.written = self
            .file
            .metadata()
            .ok()
            .map(|file| (content.to_vec(), file));
        Ok(())
    }

    async fn run(&mut self) -> Result<Verdict, Failure> {
        self.is_running = false;
        if let Some((program, arguments)) = self.command.split_first() {
            let mut command = tokio::process::Command::new(program);
            let running = command
                .args(arguments)
                .stdin(Stdio::null())
                .stdout(std::io::stderr())
                .kill_on_drop(true)
                .status();
            match timeout(self.timeout, running).await {
                Ok(Ok(status)) if status.success() => {}
                Ok(Ok(status)) => return Ok(Err(format!("the command has failed with {status}"))),
                Ok(Err(error)) => {
                    return Err(Failure::new(
                        Exit::CannotRun,
                        format!("cannot run {}: {error}", program.display()),
                    ));
                }
                Err(_) => {
                    return Ok(Err(format!(
                        "the command has not ended within {:?}",
                        self.timeout
                    )));
                }
            }
        }
        self.is_running = true;
        Ok(Ok(()))
    }
}
