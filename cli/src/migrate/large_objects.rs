//! Makes the target's large objects equal to the source's. Logical replication does not send them, so they are compared by hashes, and
//! those that differ are copied whole. After a rehearsal, the switch copies only what has changed since.

use super::client::malformed;
use super::sql::{Sql, identifier, literal, number, select};
use super::state::{Migration, about};
use super::{REPORT_PERIOD, refused, say};
use orrerydb::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How much of an object one statement reads or writes.
const CHUNK_BYTES: u64 = 1 << 20;
/// How many objects one query compares, and one transaction copies.
const BATCH_OBJECT_COUNT: usize = 64;

/// Whether the source's role may read the object of a row of `pg_largeobject_metadata`.
const IS_READABLE: &str =
    "(current_setting('is_superuser')::boolean OR current_setting('lo_compat_privileges')::boolean
    OR EXISTS (SELECT FROM aclexplode(coalesce(lomacl, acldefault('L', lomowner)))
        WHERE privilege_type = 'SELECT' AND (grantee = 0 OR pg_has_role(grantee, 'USAGE'))))";

/// Each object's owner.
type Owners = BTreeMap<u32, String>;

#[derive(PartialEq, Eq)]
struct Fingerprint<'a> {
    owner: &'a str,
    chunk_hashes: Vec<String>,
}

/// What the copy leaves out. In Orrery, only its owner can use a large object.
pub fn losses(source: &mut dyn Sql) -> Result<Vec<String>> {
    source.values(&format!(
        "SELECT format('large objects that the role cannot read (%s)', count(*)) FROM pg_largeobject_metadata
            WHERE NOT {IS_READABLE} HAVING count(*) > 0;
        SELECT format('the privileges on large objects (%s)', count(*)) FROM pg_largeobject_metadata
            WHERE lomacl <> acldefault('L', lomowner) OR current_setting('lo_compat_privileges')::boolean HAVING count(*) > 0"
    ))
}

impl Migration<'_> {
    /// Returns how long the comparison took, which a later call needs again.
    pub fn copy_large_objects(&mut self) -> Result<Duration> {
        self.source.client.run("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")?;
        let wanted = list(&mut self.source.client, IS_READABLE)?;
        let present = list(&mut *self.target, "true")?;
        let mut comparing = Duration::ZERO;
        let mut copied_count = 0;
        let mut reported = Instant::now();
        let oids = BTreeSet::from_iter(wanted.keys().chain(present.keys()).copied());
        for batch in Vec::from_iter(oids).chunks(BATCH_OBJECT_COUNT) {
            // The application's schemas may have functions of the same names.
            self.target.run("BEGIN; SET LOCAL search_path = ''")?;
            self.save_position()?;
            let begun = Instant::now();
            let at_source = fingerprints(&mut self.source.client, &wanted, batch)?;
            let in_target = fingerprints(&mut *self.target, &present, batch)?;
            comparing += begun.elapsed();
            for oid in batch.iter().filter(|oid| at_source.get(*oid) != in_target.get(*oid)) {
                if in_target.contains_key(oid) {
                    self.target.run(&format!("SELECT lo_unlink({oid})"))?;
                }
                if let Some(expected) = at_source.get(oid) {
                    copy(&mut self.source.client, &mut *self.target, *oid, expected)
                        .map_err(|error| about(&format!("large object {oid}"), error))?;
                    copied_count += 1;
                }
            }
            self.commit()?;
            if reported.elapsed() >= REPORT_PERIOD {
                say(format_args!("comparing {} large objects: {copied_count} copied", wanted.len()));
                reported = Instant::now();
            }
        }
        self.source.client.run("COMMIT")?;
        if !wanted.is_empty() {
            say(format_args!("verified {} large objects: {copied_count} copied", wanted.len()));
        }
        Ok(comparing)
    }
}

fn list(db: &mut dyn Sql, condition: &str) -> Result<Owners> {
    let query = format!(
        "SELECT oid, pg_catalog.pg_get_userbyid(lomowner) FROM pg_catalog.pg_largeobject_metadata WHERE {condition}"
    );
    select(db, &query)?.into_iter().map(|[oid, owner]| Ok((number(&oid)?, owner))).collect()
}

/// Covers those objects of the batch that this side has.
fn fingerprints<'a>(
    db: &mut dyn Sql,
    owners: &'a Owners,
    batch: &[u32],
) -> Result<BTreeMap<u32, Fingerprint<'a>>> {
    let mut all = BTreeMap::new();
    for oid in batch {
        if let Some(owner) = owners.get(oid) {
            all.insert(*oid, Fingerprint { owner, chunk_hashes: Vec::new() });
        }
    }
    let mut unfinished = Vec::from_iter(all.keys().map(u32::to_string));
    let mut offset = 0;
    // Each round hashes the next chunk of those objects whose last chunk was full.
    while !unfinished.is_empty() {
        let query = format!(
            "SELECT id, length(chunk) = {CHUNK_BYTES}, md5(chunk)
            FROM (SELECT id, lo_get(id::oid, {offset}, {CHUNK_BYTES}) AS chunk FROM unnest(ARRAY[{}]) id) chunks",
std::mem::take(&mut unfinished).join(", "));
        for [oid, is_full, hash] in select(db, &query)? {
            all.get_mut(&number::<u32>(&oid)?).ok_or_else(malformed)?.chunk_hashes.push(hash);
            unfinished.extend((is_full == "t").then_some(oid));
        }
        offset += CHUNK_BYTES;
    }
    Ok(all)
}

/// Errors: 55000 if a chunk that is read back differs from the source's.
fn copy(source: &mut dyn Sql, target: &mut dyn Sql, oid: u32, expected: &Fingerprint<'_>) -> Result<()> {
    target.run(&format!(
        "SELECT lo_create({oid}); ALTER LARGE OBJECT {oid} OWNER TO {}",
        identifier(expected.owner)
    ))?;
    for (index, hash) in expected.chunk_hashes.iter().enumerate() {
        let offset = index as u64 * CHUNK_BYTES;
        let read = format!("lo_get({oid}, {offset}, {CHUNK_BYTES})");
        let chunk = literal(&source.value(&format!("SELECT {read}"))?);
        target.run(&format!("SELECT lo_put({oid}, {offset}, {chunk})"))?;
        if target.value(&format!("SELECT md5({read})"))? != *hash {
            return Err(refused("the target differs from the source"));
        }
    }
    Ok(())
}
