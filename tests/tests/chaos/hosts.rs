//! A machine for each member: a network namespace behind `router.py`, a small disk, and a time of day of its own.
//!
//! All of it is inside namespaces that the test runs itself in again. So it needs no privileges, has all ports to
//! itself, and leaves nothing behind.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_tests::cluster::Cluster;
use quorate_tests::process::OwnedChild;
use quorate_tests::server::Host;
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};

use crate::{preload, this_test};

const ROUTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/chaos/router.py");
/// Set for the test inside the namespaces.
const INSIDE: &str = "CHAOS_IS_INSIDE";
/// Set to fail without namespaces, instead of injecting only the faults that need none.
const REQUIRED: &str = "CHAOS_REQUIRE_NAMESPACES";
/// Where clients are. Their packets always pass: they reach members that nobody else does.
const CLIENTS: &str = "10.0.0.100";

pub(crate) fn address(member: usize) -> String {
    format!("10.0.0.{}", member + 1)
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net", "--mount"]);
    command
}

/// Whether this process has the namespaces.
pub(crate) fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Whether this machine allows all that it takes; why not.
fn are_possible() -> Result<()> {
    let script = r#"python3 "$0" 0 10.0.0.1 10.0.0.2 && nsenter --net=/proc/self/ns/net mount -t tmpfs none /tmp"#;
    let tried = unshare()
        .args(["sh", "-c", script, ROUTER])
        .output()
        .context("running unshare")?;
    ensure!(
        tried.status.success(),
        "{}",
        String::from_utf8_lossy(&tried.stderr)
    );
    Ok(())
}

/// Whether the test of this thread has passed in the namespaces. If not, it is for the caller to run: this is inside of
/// them, or there are none.
pub(crate) fn has_run_inside() -> Result<bool> {
    if !is_inside() {
        match are_possible() {
            Ok(()) => return run_inside().map(|()| true),
            Err(why) if std::env::var_os(REQUIRED).is_some() => {
                return Err(why.context("this machine has no user namespaces"));
            }
            // Past the capture of a test's output: it is to be seen.
            Err(why) => writeln!(
                std::io::stderr(),
                "chaos: no namespaces, so only processes are struck: {why:#}"
            )?,
        }
    }
    Ok(false)
}

/// Runs the test of this thread in the namespaces.
fn run_inside() -> Result<()> {
    // Removed from out here, where nothing is mounted on it.
    let files = tempfile::tempdir()?;
    let ended = unshare()
        .args(this_test()?)
        .env(INSIDE, "1")
        .env("TMPDIR", files.path())
        .status()?;
    ensure!(ended.success(), "it has failed, as is told above");
    Ok(())
}

/// The machines.
pub(crate) struct Hosts {
    router: OwnedChild,
    /// See `preload.c`.
    clocks: Vec<File>,
    sync_delays: Vec<File>,
    /// On each disk, a file that takes what is left of it when it is to be full.
    ballast: Vec<File>,
}

impl Hosts {
    /// So many machines, and a cluster on them that does not run yet.
    pub(crate) fn with_cluster(
        members: usize,
        seed: u64,
        flags: &[&str],
    ) -> Result<(Self, Cluster)> {
        let mut router = OwnedChild::spawn(
            Command::new("python3")
                .args([ROUTER, &seed.to_string(), CLIENTS])
                .args((0..members).map(address))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped()),
        )?;
        let mut namespaces = String::new();
        BufReader::new(router.child().stdout.take().context("no pipe")?)
            .read_line(&mut namespaces)?;
        let files = std::env::temp_dir();
        let preload = preload::build(&files)?;
        let (mut hosts, mut clocks, mut ballast) = (Vec::new(), Vec::new(), Vec::new());
        let mut sync_delays = Vec::new();
        for (member, namespace) in namespaces.split_whitespace().enumerate() {
            let clock = files.join(format!("clock-{member}"));
            clocks.push(File::create(&clock)?);
            let sync_delay = files.join(format!("sync-delay-{member}"));
            sync_delays.push(File::create(&sync_delay)?);
            let disk = mount(files.join(format!("disk-{member}")))?;
            ballast.push(File::create(disk.join("ballast"))?);
            let launcher = vec![
                "nsenter".to_owned(),
                format!("--net={namespace}"),
                "env".to_owned(),
                format!("LD_PRELOAD={}", preload.display()),
                format!("CLOCK_STEP_FILE={}", clock.display()),
                format!("SYNC_DELAY_FILE={}", sync_delay.display()),
            ];
            hosts.push(Host {
                address: address(member),
                disk,
                launcher,
            });
        }
        ensure!(hosts.len() == members, "the router has failed");
        let mut this = Self {
            router,
            clocks,
            sync_delays,
            ballast,
        };
        this.heal()?;
        Ok((this, Cluster::on(&hosts, flags)?))
    }

    /// Loses a share of the packets from one member to another, and delays the rest.
    pub(crate) fn disturb(
        &mut self,
        from: usize,
        to: usize,
        loss: f64,
        delay: Duration,
    ) -> Result<()> {
        self.order(&format!(
            "{} {} {loss} {}\n",
            address(from),
            address(to),
            delay.as_secs_f64()
        ))
    }

    /// The same between a member and all others, both ways.
    pub(crate) fn disturb_all(&mut self, member: usize, loss: f64, delay: Duration) -> Result<()> {
        for other in 0..self.clocks.len() {
            self.disturb(member, other, loss, delay)?;
            self.disturb(other, member, loss, delay)?;
        }
        Ok(())
    }

    pub(crate) fn step_clock(&self, member: usize, seconds: i64) -> Result<()> {
        Ok(self.clocks[member].write_all_at(&seconds.to_ne_bytes(), 0)?)
    }

    /// With a negative time, syncs hang.
    pub(crate) fn delay_syncs(&self, member: usize, millis: i64) -> Result<()> {
        Ok(self.sync_delays[member].write_all_at(&millis.to_ne_bytes(), 0)?)
    }

    pub(crate) fn fill_disk(&self, member: usize) -> Result<()> {
        let ballast = &self.ballast[member];
        loop {
            let disk = fstatvfs(ballast)?;
            let piece = (disk.f_bavail * disk.f_frsize).min(16 << 20);
            if piece == 0 {
                return Ok(());
            }
            match fallocate(
                ballast,
                FallocateFlags::empty(),
                ballast.metadata()?.len(),
                piece,
            ) {
                // The member has taken some meanwhile.
                Ok(()) | Err(rustix::io::Errno::NOSPC | rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Packets pass, clocks are right, and disks are fast and have space.
    pub(crate) fn heal(&mut self) -> Result<()> {
        for (member, ballast) in self.ballast.iter().enumerate() {
            ballast.set_len(0)?;
            self.step_clock(member, 0)?;
            self.delay_syncs(member, 0)?;
        }
        self.order("heal\n")
    }

    fn order(&mut self, line: &str) -> Result<()> {
        let orders = self.router.child().stdin.as_mut().context("no pipe")?;
        orders
            .write_all(line.as_bytes())
            .context("the router has ended")
    }
}

/// A disk with room for some segments of the log, and for what a member wants to be left.
fn mount(path: PathBuf) -> Result<PathBuf> {
    fs::create_dir(&path)?;
    let mounted = Command::new("mount")
        .args(["-t", "tmpfs", "-o", "size=768m", "none"])
        .arg(&path)
        .status()?;
    ensure!(mounted.success(), "cannot mount {}", path.display());
    Ok(path)
}
