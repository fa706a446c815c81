//! What the machine has left. The core cannot ask the operating system (L1), so its host reports these figures.

/// How much of something is in use, and how much there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    pub used: u64,
    pub limit: u64,
}

/// `None` means that the host does not know.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    /// The file system that holds the data file.
    pub disk_bytes: Option<Capacity>,
    /// The process's resident memory, and how large it could become.
    pub memory_bytes: Option<Capacity>,
    pub core_count: Option<u64>,
}
