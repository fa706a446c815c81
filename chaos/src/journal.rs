//! What happened in a run, a line an event: the faults, what each client heard and when, and the server's own log.

use orrery_base::task::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::{fmt, io};
use tracing::Level;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;

/// Before the part of a line that is counted.
const MARK: &str = " => ";

#[derive(Clone, Default)]
pub struct Journal(Arc<Mutex<Vec<u8>>>);

impl Journal {
    /// Runs something on this thread; answers its journal, too.
    pub fn of<T>(run: impl FnOnce(&Journal) -> T) -> (T, String) {
        let journal = Journal::default();
        let writer = journal.clone();
        let log = tracing_subscriber::fmt().without_time().with_ansi(false).with_max_level(Level::DEBUG);
        // madsim numbers its tasks through all runs of a process, so its own lines never come again.
        let sources = Targets::new().with_default(Level::DEBUG).with_target("madsim", LevelFilter::OFF);
        let log = log.with_writer(move || writer.clone()).finish().with(sources);
        let answer = tracing::subscriber::with_default(log, || run(&journal));
        (answer, journal.text())
    }

    pub fn record(&self, circumstances: impl fmt::Display, event: impl fmt::Display) {
        lock(&self.0).extend(format!("{circumstances}{MARK}{event}\n").bytes());
    }

    /// How often an event was noted so far.
    pub fn count(&self, event: &str) -> usize {
        self.text().matches(&format!("{MARK}{event}\n")).count()
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&lock(&self.0)).into_owned()
    }
}

impl io::Write for Journal {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        lock(&self.0).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// How often each event stands in journals.
#[derive(Default)]
pub struct Tally(BTreeMap<String, u64>);

impl Tally {
    pub fn add(&mut self, journal: &str) {
        for (_, event) in journal.lines().filter_map(|line| line.split_once(MARK)) {
            *self.0.entry(event.to_owned()).or_default() += 1;
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(event, count)| write!(f, "\n{count:9} {event}"))
    }
}
