//! Finds and signals the descendants of this process, whatever their process group or session.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::process::{Command, Stdio};

use parking_lot::Mutex;
use quorate_server_base::failure::warn;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait, waitpid};

/// A process id and a start time, which together are never reused.
type Identity = (Pid, String);

#[derive(Debug)]
struct Process {
    identity: Identity,
    parent: i32,
    is_zombie: bool,
}

/// The children that are supervisors of running jobs.
static SUPERVISORS: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

/// While this exists, a supervisor and its job are neither signalled nor reaped on behalf of another job.
pub(super) struct Protection(Pid);

impl Protection {
    pub(super) fn new(supervisor: u32) -> Option<Self> {
        let pid = Pid::from_raw(supervisor.try_into().ok()?)?;
        SUPERVISORS.lock().push(pid);
        Some(Self(pid))
    }
}

impl Drop for Protection {
    fn drop(&mut self) {
        SUPERVISORS.lock().retain(|pid| *pid != self.0);
    }
}

/// Reaps the background processes of earlier jobs that have exited. This process may have no children but those and
/// supervisors, and must start its jobs in the calling task.
pub(crate) fn reap_orphans() {
    if SUPERVISORS.lock().is_empty() {
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        return;
    }
    // A wait for any child could take a supervisor's exit status from its job.
    for process in Descendants::default().scan() {
        if process.is_zombie {
            let _ = waitpid(Some(process.identity.0), WaitOptions::NOHANG);
        }
    }
}

/// The descendants of this process, except the jobs under a [`Protection`].
#[derive(Default)]
pub(super) struct Descendants {
    /// Found by the last scan. Where orphans cannot be adopted, this is the only way to find them again.
    known: HashSet<Identity>,
    /// The descendants that are not part of the job.
    excluded: HashSet<Identity>,
    /// A child that is not reaped yet. It is signalled even if processes cannot be listed.
    pub(super) child: Option<Pid>,
    has_warned: bool,
}

impl Descendants {
    /// On Linux, makes this process the parent of its orphaned descendants.
    pub(super) fn adopt() -> Self {
        // Emulators may lack it, which leaves what other systems have.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(getpid()));
        Self::default()
    }

    /// Leaves out the descendants that exist now, such as those of a shell that ran this process with `exec`.
    pub(super) fn without_current(mut self) -> Self {
        self.scan();
        self.excluded = std::mem::take(&mut self.known);
        self
    }

    /// Sends these signals to each descendant, and returns whether any was running. Parents come first, so that a
    /// script does not go on to its next command.
    pub(super) fn signal(&mut self, signals: &[Signal]) -> bool {
        let found = self.scan();
        let pids = found.iter().map(|process| process.identity.0);
        let others = pids.filter(|pid| Some(*pid) != self.child);
        for pid in self.child.into_iter().chain(others) {
            for signal in signals {
                let is_denied = kill_process(pid, *signal) == Err(Errno::PERM);
                if is_denied && *signal == Signal::KILL && !self.has_warned {
                    self.has_warned = true;
                    warn(format!(
                        "not permitted to kill process {}; waiting for it to exit",
                        pid.as_raw_pid()
                    ));
                }
            }
        }
        found.iter().any(|process| !process.is_zombie)
    }

    fn scan(&mut self) -> Vec<Process> {
        let supervisors = HashSet::from_iter(SUPERVISORS.lock().iter().copied());
        let all = if cfg!(target_os = "linux") {
            let known = self.known.iter().map(|identity| identity.0);
            list_from_proc(known.collect(), &supervisors)
        } else {
            list_from_ps()
        };
        let own = getpid().as_raw_pid();
        let mut found = Vec::new();
        let mut by_parent: HashMap<i32, Vec<Process>> = HashMap::new();
        for process in all.unwrap_or_default() {
            if self.excluded.contains(&process.identity)
                || supervisors.contains(&process.identity.0)
            {
                continue;
            }
            if process.parent == own || self.known.contains(&process.identity) {
                found.push(process);
            } else {
                by_parent.entry(process.parent).or_default().push(process);
            }
        }
        let mut next = 0;
        while let Some(parent) = found.get(next) {
            let children = by_parent.remove(&parent.identity.0.as_raw_pid());
            found.extend(children.unwrap_or_default());
            next += 1;
        }
        self.known = found.iter().map(|one| one.identity.clone()).collect();
        found
    }
}

/// Lists at least the descendants of this process and of the `known` ones, except the jobs of `supervisors`.
fn list_from_proc(known: Vec<Pid>, supervisors: &HashSet<Pid>) -> Option<Vec<Process>> {
    // The /proc of another PID namespace has other numbers.
    if fs::read_link("/proc/self").ok()?.to_str()? != std::process::id().to_string() {
        return None;
    }
    let read = |pid: Pid| {
        let stat = fs::read(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?;
        // proc(5): the name in parentheses may hold any bytes. After it come the state and the parent (fields 3 and 4),
        // and later the start time (22).
        let stat = String::from_utf8_lossy(&stat);
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        Some(Process {
            identity: (pid, (*fields.get(19)?).to_owned()),
            parent: fields[1].parse().ok()?,
            is_zombie: fields[0] == "Z",
        })
    };
    let all = || {
        let entries = fs::read_dir("/proc").ok()?.flatten();
        let pids = entries.filter_map(|entry| parse_pid(entry.file_name().to_str()?));
        Some(pids.collect())
    };
    let pids = walk_children(known, supervisors).or_else(all)?;
    Some(pids.into_iter().filter_map(read).collect())
}

/// Finds descendants without reading every process of the host, which hundreds of jobs cannot all do within a TTL.
/// `None` if the kernel has no lists of children.
fn walk_children(known: Vec<Pid>, supervisors: &HashSet<Pid>) -> Option<HashSet<Pid>> {
    let own = getpid();
    fs::metadata(format!("/proc/self/task/{}/children", own.as_raw_pid())).ok()?;
    let mut found = HashSet::from_iter(known);
    // A pass can miss a process whose sibling or parent exits meanwhile.
    for _ in 0..2 {
        let mut parents = Vec::from_iter(found.iter().copied().chain([own]));
        while let Some(parent) = parents.pop() {
            let threads = fs::read_dir(format!("/proc/{}/task", parent.as_raw_pid()));
            for thread in threads.into_iter().flatten().flatten() {
                let list = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
                let children = list.split(' ').filter_map(parse_pid);
                parents.extend(
                    children.filter(|pid| !supervisors.contains(pid) && found.insert(*pid)),
                );
            }
        }
    }
    Some(found)
}

fn parse_pid(text: &str) -> Option<Pid> {
    Pid::from_raw(text.parse().ok()?)
}

fn list_from_ps() -> Option<Vec<Process>> {
    let ps = Command::new("/bin/ps")
        .args("-A -o pid= -o ppid= -o state= -o lstart=".split(' '))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .ok()?;
    let ps_pid = Pid::from_child(&ps);
    let output = ps.wait_with_output().ok()?.stdout;
    let read = |line: &str| {
        let mut fields = line.split_whitespace();
        let pid = Pid::from_raw(fields.next()?.parse().ok()?).filter(|pid| *pid != ps_pid)?;
        Some(Process {
            parent: fields.next()?.parse().ok()?,
            is_zombie: fields.next()?.starts_with('Z'),
            identity: (pid, fields.collect()),
        })
    };
    Some(
        String::from_utf8_lossy(&output)
            .lines()
            .filter_map(read)
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only other systems than Linux use `ps`, so no other test reaches it.
    #[test]
    #[ignore = "needs ps: make test-tools"]
    fn ps_lists_a_child_with_its_parent() {
        let mut child = Command::new("sleep").arg("600").spawn().unwrap();
        let all = list_from_ps();
        child.kill().unwrap();
        child.wait().unwrap();
        let pid = Pid::from_child(&child);
        let found = all.unwrap().into_iter().find(|one| one.identity.0 == pid);
        let found = found.unwrap();
        assert_eq!(found.parent, getpid().as_raw_pid());
        assert!(
            !found.is_zombie && !found.identity.1.is_empty(),
            "{found:?}"
        );
    }
}
