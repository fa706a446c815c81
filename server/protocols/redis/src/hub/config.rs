//! The parameters of CONFIG GET and CONFIG SET. They last until the server stops.

use crate::args::integer;
use crate::fault::{Answer, formatted, shown};
use crate::reply::{OK, Reply};
use crate::{Bytes, glob};
use orrery_base::task::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

const EVENTS: &str = "notify-keyspace-events";
/// The letters of [`EVENTS`], by their bits.
const CLASSES: &str = "g$lshzxetdnKEm";
/// What `A` stands for.
const COMMON_CLASSES: &str = "g$lshzxetd";

/// How this server behaves, in Redis's terms. They can be set only to these values.
const FIXED: &[(&str, &str)] = &[
    ("appendfsync", "always"),
    ("appendonly", "yes"),
    ("databases", "16"),
    ("maxmemory", "0"),
    ("maxmemory-policy", "noeviction"),
    ("proto-max-bulk-len", "67108864"),
    ("save", ""),
];

/// Hints for Redis's layouts in memory. They change no command's meaning, so they are only remembered.
const HINTS: &[(&str, i64)] = &[
    ("hash-max-listpack-entries", 128),
    ("hash-max-listpack-value", 64),
    ("hash-max-ziplist-entries", 128),
    ("hash-max-ziplist-value", 64),
    ("list-compress-depth", 0),
    ("list-max-listpack-size", -2),
    ("list-max-ziplist-size", -2),
    ("set-max-intset-entries", 512),
    ("set-max-listpack-entries", 128),
    ("set-max-listpack-value", 64),
    ("stream-node-max-bytes", 4096),
    ("stream-node-max-entries", 100),
    ("zset-max-listpack-entries", 128),
    ("zset-max-listpack-value", 64),
    ("zset-max-ziplist-entries", 128),
    ("zset-max-ziplist-value", 64),
];

#[derive(Default)]
pub(crate) struct Config {
    events: AtomicU32,
    hints: Mutex<BTreeMap<String, i64>>,
}

impl Config {
    pub(crate) fn notifies(&self, class: char) -> bool {
        let events = self.events.load(Ordering::Relaxed);
        events != 0 && CLASSES.find(class).is_some_and(|bit| events >> bit & 1 == 1)
    }

    pub(crate) fn get(&self, patterns: &[Bytes]) -> Reply {
        let events: String = CLASSES.chars().filter(|it| self.notifies(*it)).collect();
        let hints = lock(&self.hints).clone();
        let all = (FIXED.iter().map(|(name, value)| (*name, (*value).into())))
            .chain(
                HINTS
                    .iter()
                    .map(|(name, value)| (*name, hints.get(*name).unwrap_or(value).to_string().into())),
            )
            .chain([(EVENTS, events.replace(COMMON_CLASSES, "A").into())]);
        let patterns: Vec<_> = patterns.iter().map(|it| it.to_ascii_lowercase()).collect();
        Reply::record(all.filter(|(name, _)| {
            patterns.iter().any(|it| glob::matches(it, name.as_bytes()).unwrap_or(false))
        }))
    }

    /// Sets all, or none.
    pub(crate) fn set(&self, pairs: &[[Bytes; 2]]) -> Answer {
        let (mut events, mut hints) = (None, BTreeMap::new());
        for [name, value] in pairs {
            let (name, text) = (shown(name).to_ascii_lowercase(), shown(value));
            let failed = formatted(format!(
                "ERR CONFIG SET failed: '{name}' with the value '{text}' is not supported"
            ));
            if name == EVENTS {
                let add = |bits, class| Some(bits | 1 << CLASSES.find(class).filter(|_| class != 'm')?);
                events = Some(text.replace('A', COMMON_CLASSES).chars().try_fold(0, add).ok_or(failed)?);
            } else if HINTS.iter().any(|it| it.0 == name) {
                hints.insert(name, integer(value).ok_or(failed)?);
            } else if !FIXED.contains(&(&name, &text)) {
                return Err(failed);
            }
        }
        events.inspect(|it| self.events.store(*it, Ordering::Relaxed));
        lock(&self.hints).append(&mut hints);
        Ok(OK)
    }
}
