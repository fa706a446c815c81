//! Reads the free disk space, memory and cores from the operating system.

use orrery_base::resources::{Capacity, Resources};
use std::fs::read_to_string;
use std::path::Path;

/// What is left for the database in this file.
pub fn read(data_file: &Path) -> Resources {
    Resources {
        disk_bytes: disk(data_file),
        memory_bytes: memory(),
        core_count: std::thread::available_parallelism().ok().map(|it| it.get() as u64),
    }
}

/// As in `df`, the blocks that are reserved for root count neither as used nor as free.
fn disk(path: &Path) -> Option<Capacity> {
    let (used, available) = crate::os::disk_space(path).ok()?;
    let limit = used.saturating_add(available);
    (limit > 0).then_some(Capacity { used, limit })
}

/// Linux only.
fn memory() -> Option<Capacity> {
    let used = field_bytes("/proc/self/status", "VmRSS:")?;
    let limit = used + field_bytes("/proc/meminfo", "MemAvailable:")?;
    Some(Capacity { used, limit: limit.min(cgroup_limit().unwrap_or(u64::MAX)) })
}

fn field_bytes(file: &str, name: &str) -> Option<u64> {
    let text = read_to_string(file).ok()?;
    let kilobytes = text.lines().find_map(|it| it.strip_prefix(name))?.split_whitespace().next()?;
    kilobytes.parse::<u64>().ok()?.checked_mul(1024)
}

/// The lowest `memory.max` of the process's cgroup (version 2) and its ancestors.
fn cgroup_limit() -> Option<u64> {
    let groups = read_to_string("/proc/self/cgroup").ok()?;
    let own = Path::new(groups.lines().find_map(|it| it.strip_prefix("0::/"))?);
    let limit = |group| {
        read_to_string(Path::new("/sys/fs/cgroup").join(group).join("memory.max")).ok()?.trim().parse().ok()
    };
    own.ancestors().filter_map(limit).min()
}
