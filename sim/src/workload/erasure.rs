//! The workload `erasure`: people are added, changed, deleted and erased beside checkpoints, key rotations and crashes.
//!
//! Every value of a person has [`MARKER`] and the person's number of six digits. Once an erasure is done, no file has it, and
//! from its commit on, no version of a row does. An encrypted database never has it.

use super::kv;
use super::tuning::{Shared, note, number, query};
use orrery_base::hash::hash64;
use orrery_base::rng::Rng;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_cipher::KeyChange;
use orrery_engine::{Database, Session};
use orrery_store::ScrubState;
use std::collections::BTreeSet;

pub const MARKER: &str = "person";
const INITIAL_COUNT: u64 = 10;
const STEP_COUNT_MAX: u64 = 5;
/// How often new notes repeat the name. Without new notes, the next version shares the long value.
const COPIES: [Option<usize>; 6] = [None, None, Some(1), Some(100), Some(1000), Some(1001)];
const PAUSE_MICROS_MAX: u64 = 100_000;
const CONFLICTS: &[SqlState] =
    &[SqlState::SERIALIZATION_FAILURE, SqlState::DEADLOCK_DETECTED, SqlState::SNAPSHOT_TOO_OLD];

pub async fn prepare(cx: &Cx, db: &Database) -> Result<()> {
    let session = db.session();
    for statement in [
        "CREATE SEQUENCE ids START 100000",
        "CREATE TABLE people (name text PRIMARY KEY, id int NOT NULL, mail text UNIQUE, notes text, copies int DEFAULT 0)",
        "CREATE TABLE visits (name text REFERENCES people ON DELETE CASCADE, place text)",
        "CREATE INDEX ON visits (place)",
        "CREATE TABLE erased (id int PRIMARY KEY, erasure bigint NOT NULL)",
    ] {
        query(cx, &session, statement).await?;
    }
    Ok(())
}

pub async fn user(cx: Cx, shared: Shared, mut rng: Rng) {
    let session = shared.db.session();
    loop {
        if let Err(error) = one_person(&cx, &shared, &session, &mut rng).await {
            note(&shared, "a user", &error, CONFLICTS);
            drop(query(&cx, &session, "ROLLBACK").await);
        }
    }
}

/// No digit comes first: after a shortened separator, it would complete another person's number.
fn name_of(initial: u64, person: u64) -> String {
    format!("{}{MARKER}{person}", char::from(b'a' + initial as u8))
}

/// Whether `bytes` begin with the fingerprint of a value of someone whose number differs only in its last digit. In a leaf of long
/// values, that follows the prefix which the keys share, and its first byte may look like the missing digit.
pub fn is_neighbours_fingerprint(person: u64, bytes: &[u8]) -> bool {
    let neighbours = (0..10).map(|digit| person / 10 * 10 + digit).filter(|other| *other != person);
    let mut names =
        neighbours.flat_map(|other| (0..INITIAL_COUNT).map(move |initial| name_of(initial, other)));
    names.any(|name| {
        let notes = COPIES.iter().flatten().map(|copies| name.repeat(*copies));
        let mails = (0..=STEP_COUNT_MAX).map(|step| format!("{name}@{step}"));
        notes.chain(mails).any(|value| bytes.starts_with(&hash64(0, value.as_bytes()).to_le_bytes()))
    })
}

async fn one_person(cx: &Cx, shared: &Shared, session: &Session, rng: &mut Rng) -> Result<()> {
    kv::pause(cx, rng.range(1..PAUSE_MICROS_MAX)).await;
    let id = number(&query(cx, session, "SELECT nextval('ids')").await?[0][0]);
    let name = name_of(rng.below(INITIAL_COUNT), id);
    let is_erased = rng.chance(1, 2);
    let mut statements = vec![format!("INSERT INTO people VALUES ('{name}', {id}, '{name}@0', '')")];
    let step_count = rng.range(0..STEP_COUNT_MAX + 1);
    statements.extend((1..=step_count).map(|step| {
        let copies = rng.pick(&COPIES);
        let notes = copies.map_or_else(String::new, |copies| {
            format!(", notes = repeat(name, {copies}), copies = {copies}")
        });
        format!("UPDATE people SET mail = name || '@{step}'{notes} WHERE name = '{name}'")
    }));
    if step_count > 1 && !is_erased {
        statements.push(format!("ERASE FROM people WHERE mail = '{name}@{}'", rng.range(1..step_count)));
    }
    statements.push(match rng.chance(1, 3) {
        true => format!("DELETE FROM people WHERE id = {id}"),
        false => format!("INSERT INTO visits VALUES ('{name}', '{name} was here')"),
    });
    if is_erased {
        let record = format!("INSERT INTO erased SELECT {id}, max(id) FROM orrery.erasures");
        statements.extend([
            "BEGIN".into(),
            format!("ERASE FROM people WHERE name = '{name}'"),
            record,
            "COMMIT".into(),
        ]);
    }
    for statement in statements {
        kv::pause(cx, rng.range(1..PAUSE_MICROS_MAX)).await;
        lock(&shared.findings).op_count += 1;
        query(cx, session, &statement).await?;
    }
    let wrong = if is_erased { "true" } else { "notes IS DISTINCT FROM repeat(name, copies)" };
    let versions = format!("SELECT count(*) FROM people FOR SYSTEM_TIME ALL WHERE id = {id} AND {wrong}");
    match shared.db.store().keeps_history() && number(&query(cx, session, &versions).await?[0][0]) > 0 {
        true if is_erased => Err(Error::internal(format!("the history has person {id}, who was erased"))),
        true => Err(Error::internal(format!("a version of person {id} has the notes of another"))),
        false => Ok(()),
    }
}

pub async fn operator(cx: Cx, shared: Shared, mut rng: Rng) {
    let (session, store) = (shared.db.session(), shared.db.store());
    loop {
        kv::pause(&cx, rng.range(1..5 * PAUSE_MICROS_MAX)).await;
        let outcome = match store.keyring().is_some_and(|it| !it.has_older_keys()) && rng.chance(1, 2) {
            true => store.scrubber().change_keys(&cx, &KeyChange::Rotate).await,
            false => {
                query(&cx, &session, rng.pick::<&str>(&["CHECKPOINT", "ANALYZE people", "ANALYZE visits"]))
                    .await
                    .map(drop)
            }
        };
        outcome.unwrap_or_else(|error| note(&shared, "the operator", &error, CONFLICTS));
    }
}

/// The people whose erasure is done, after all erasures were finished if `finishes`.
pub async fn erased_people(cx: &Cx, db: &Database, finishes: bool) -> Result<BTreeSet<u64>> {
    if finishes && db.store().scrubber().scrub(cx).await? != ScrubState::Done {
        return Err(Error::internal(format!(
            "an idle database cannot finish its scrub: {:?}",
            db.store().scrubber().scrub_state()
        )));
    }
    let done = format!(
        "SELECT p.id FROM erased p JOIN orrery.erasures e ON e.id = erasure WHERE state = 'done' OR {finishes}"
    );
    Ok(query(cx, &db.session(), &done).await?.iter().map(|row| number(&row[0])).collect())
}
