//! Values of the key-value interface that are longer than the database's memory: written and read as streams, in a file.
//!
//! It is a program of its own, because one test reads the peak memory of the whole process.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use orrerydb::{Database, Options};
use std::io::{Read, Write};
use std::time::SystemTime;

const PIECE_BYTES: usize = 1 << 16;

/// Piece `number` of a value: no two are alike.
fn piece(seed: u64, number: u64) -> Vec<u8> {
    let words = (0..PIECE_BYTES as u64 / 8).map(|word| (number << 32 | word).wrapping_mul(seed | 1));
    words.flat_map(u64::to_le_bytes).collect()
}

fn write(db: &Database, key: &[u8], seed: u64, piece_count: u64) {
    let mut writer = db.key_value().writer(key).unwrap();
    for number in 0..piece_count {
        writer.write_all(&piece(seed, number)).unwrap();
    }
    assert_eq!(writer.finish().unwrap(), piece_count * PIECE_BYTES as u64);
}

fn assert_holds(db: &Database, key: &[u8], seed: u64, piece_count: u64) {
    let mut reader = db.key_value().reader_of(key).unwrap().unwrap();
    let mut found = vec![0; PIECE_BYTES];
    for number in 0..piece_count {
        reader.read_exact(&mut found).unwrap();
        assert!(found == piece(seed, number), "piece {number}");
    }
    assert_eq!(reader.read(&mut found).unwrap(), 0, "nothing comes after it");
}

/// The most memory that the process ever had, in MiB, without the program's code, whose size depends on the build.
fn peak_mib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kib = |name| {
        status
            .lines()
            .find_map(|line| line.strip_prefix(name))?
            .split_whitespace()
            .next()?
            .parse::<u64>()
            .ok()
    };
    Some((kib("VmHWM:")? - kib("RssFile:")?) >> 10)
}

/// `ORRERY_VALUE_MIB` is the value's length, up to 1024; its memory is the same for all.
#[test]
fn a_value_longer_than_the_memory() {
    let mib = std::env::var("ORRERY_VALUE_MIB").map_or(160, |mib| mib.parse().unwrap());
    let piece_count = mib * 16;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("long.orrery");
    let options = Options { memory_bytes: 32 << 20, ..Options::default() };
    let db = Database::open_with(&path, &options).unwrap();
    db.key_value().set(b"film", b"short").unwrap();
    write(&db, b"film", 3, piece_count);
    // A writer that does not finish leaves the value.
    let mut given_up = db.key_value().writer(b"film").unwrap();
    given_up.write_all(&piece(9, 0)).unwrap();
    drop(given_up);
    assert_holds(&db, b"film", 3, piece_count);
    db.close().unwrap();
    let db = Database::open_with(&path, &options).unwrap();
    assert_holds(&db, b"film", 3, piece_count);
    assert_eq!(db.check().unwrap().1, []);
    if let Some(peak) = peak_mib() {
        assert!(peak < 110, "{peak} MiB of memory for a value of {mib} MiB");
    }
}

#[test]
fn versions_of_long_values() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("versions.orrery");
    let options = Options { memory_bytes: 256 << 20, ..Options::default() };
    let db = Database::open_with(&path, &options).unwrap();
    let (pairs, whole) = (db.key_value(), |seed| [0, 1, 2, 3, 4].map(|number| piece(seed, number)).concat());
    write(&db, b"k", 1, 5);
    db.checkpoint().unwrap();
    let from = SystemTime::now();
    assert!(pairs.history_since().unwrap() < from);
    write(&db, b"k", 2, 5);
    db.checkpoint().unwrap();
    pairs.set(b"k", b"short").unwrap();
    let versions = pairs.versions(b"", from, SystemTime::now()).unwrap();
    // The first was written before the period, and was current in it.
    let values: Vec<&[u8]> = versions.iter().map(|version| &*version.value).collect();
    assert!(values == [&whole(1)[..], &whole(2), b"short"]);
    assert!(versions[0].since < from && versions[2].until.is_none());
    assert_eq!(pairs.list(b"", 10).unwrap(), [(b"k".to_vec(), b"short".to_vec())]);
}
