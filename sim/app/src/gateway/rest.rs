//! Tells when the code under test has come to rest: every thread of it sleeps, so it has sent all that it will send.
//!
//! Only then does the seed choose among the requests, and so the choice does not depend on how fast anything ran. Linux shows this in
//! `/proc`. Elsewhere, and beside a thread that never sleeps, a short silence has to stand for it.

use super::Clients;
use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The silence that counts as rest, once the woken code has done something, and before it has.
struct Silence {
    after_activity: Duration,
    before_activity: Duration,
}

const WITH_PROC: Silence =
    Silence { after_activity: Duration::from_millis(250), before_activity: Duration::from_secs(5) };
const WITHOUT_PROC: Silence =
    Silence { after_activity: Duration::from_millis(2), before_activity: Duration::from_millis(100) };

pub(super) struct RestDetector {
    clients: Clients,
    /// The folder of the calling thread; `None` where there is none.
    own_thread: Option<PathBuf>,
    /// For each process seen so far, whether it descends from this one.
    descends: BTreeMap<u32, bool>,
}

impl RestDetector {
    /// The calling thread is left out of all answers.
    pub fn new(clients: Clients) -> RestDetector {
        let own_thread = fs::read_link("/proc/thread-self").ok().map(|link| Path::new("/proc").join(link));
        RestDetector { clients, own_thread, descends: BTreeMap::new() }
    }

    pub fn is_at_rest(&mut self, silence: Duration, has_acted: bool) -> bool {
        let enough = if self.own_thread.is_some() { WITH_PROC } else { WITHOUT_PROC };
        if silence >= if has_acted { enough.after_activity } else { enough.before_activity } {
            return true;
        }
        // One thread can wake another that the scan has passed. If no thread ran between two scans, all slept at one moment.
        self.scan().is_some_and(|first| self.scan() == Some(first))
    }

    /// How often each thread has run. `None` if one is awake, or that cannot be told.
    fn scan(&mut self) -> Option<Vec<(PathBuf, u64)>> {
        let mut counts = Vec::new();
        for process in self.processes()? {
            // A process or thread that ends during the scan has been awake.
            for entry in fs::read_dir(format!("/proc/{process}/task")).ok()? {
                let thread = entry.ok()?.path();
                if Some(&thread) != self.own_thread.as_ref() {
                    let count = switch_count_if_asleep(&read(&thread.join("status"))?)?;
                    counts.push((thread, count));
                }
            }
        }
        Some(counts)
    }

    fn processes(&mut self) -> Option<Vec<u32>> {
        // In a container, `/proc` may count processes differently from `std::process::id`.
        let own: u32 = self.own_thread.as_ref()?.iter().nth(2)?.to_str()?.parse().ok()?;
        if self.clients == Clients::Threads {
            return Some(vec![own]);
        }
        let numbers =
            fs::read_dir("/proc").ok()?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        let mut known = std::mem::take(&mut self.descends);
        known.insert(own, true);
        self.descends = numbers.map(|process| (process, descends(process, &mut known))).collect();
        Some(self.descends.iter().filter(|(_, descends)| **descends).map(|(process, _)| *process).collect())
    }
}

fn descends(process: u32, known: &mut BTreeMap<u32, bool>) -> bool {
    if let Some(answer) = known.get(&process) {
        return *answer;
    }
    known.insert(process, false);
    let status = read(Path::new(&format!("/proc/{process}/status")));
    let parent = status.and_then(|status| field(&status, "PPid")?.parse().ok());
    let answer = parent.is_some_and(|parent| descends(parent, known));
    known.insert(process, answer);
    answer
}

/// The text of a file in `/proc`, with one system call for reading.
fn read(path: &Path) -> Option<String> {
    let mut buffer = [0; 16 << 10];
    let count = fs::File::open(path).ok()?.read(&mut buffer).ok()?;
    Some(String::from_utf8_lossy(&buffer[..count]).into_owned())
}

fn switch_count_if_asleep(status: &str) -> Option<u64> {
    // R is running or ready to, and D waits for a disk.
    if field(status, "State")?.starts_with(['R', 'D']) {
        return None;
    }
    // Some sandboxes do not count switches. The state alone must do there.
    let count = |name| field(status, name).and_then(|value| value.parse::<u64>().ok()).unwrap_or(0);
    Some(count("voluntary_ctxt_switches") + count("nonvoluntary_ctxt_switches"))
}

fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
}
