//! Changes the schema, the roles and the storage beside the clients. None of it may change an answer.

use super::actor::Actor;
use super::features::Feature;
use super::schema;
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_cipher::KeyChange;
use orrery_engine::Session;

const STEP_COUNT: u64 = 8;
const PAUSE_MICROS_MAX: Micros = 250_000;

/// Each is one or more statements.
const UPKEEP: [&str; 4] = ["CHECKPOINT", "CHECKPOINT", "ANALYZE", "VACUUM items"];
const DEFINITIONS: [&str; 8] = [
    "ALTER TABLE items ADD IF NOT EXISTS added int DEFAULT 7",
    "ALTER TABLE items DROP IF EXISTS added",
    "ALTER TABLE items ADD IF NOT EXISTS added int; ALTER TABLE items ALTER added TYPE bigint USING added + 0",
    "CREATE INDEX IF NOT EXISTS by_mail ON items (amount, mail)",
    "CREATE INDEX CONCURRENTLY IF NOT EXISTS by_mail ON items (amount, mail)",
    "DROP INDEX IF EXISTS by_mail",
    "REINDEX TABLE items",
    "BEGIN; ALTER TABLE items RENAME mail TO address; ALTER TABLE items RENAME address TO mail; COMMIT",
];
const ROLE_CHANGES: [&str; 4] = [
    "ALTER ROLE visitor LOGIN",
    "DROP ROLE IF EXISTS guest; CREATE ROLE guest IN ROLE visitor",
    "GRANT SELECT ON items TO visitor",
    "REVOKE SELECT ON items FROM visitor",
];

pub(super) async fn run(mut actor: Actor) -> Result<()> {
    let session = actor.db.session();
    for _ in 0..STEP_COUNT {
        actor.pause(PAUSE_MICROS_MAX).await;
        if let Err(error) = step(&mut actor, &session).await {
            actor.recover(&session, error).await?;
        }
    }
    Ok(())
}

async fn step(actor: &mut Actor, session: &Session) -> Result<()> {
    use Feature::*;
    let subjects = [Ddl, Ddl, RoleChanges, MaintainedView, ColumnLayout, Tiers, Shards, Encryption];
    let subject =
        Some(*actor.rng.pick(&subjects)).filter(|feature| actor.has(*feature) && actor.rng.chance(3, 4));
    let table = actor.rng.pick(&schema::stored_tables(&actor.features)).clone();
    let rng = &mut actor.rng;
    let script = match subject {
        Some(Ddl) => (*rng.pick(&DEFINITIONS)).to_owned(),
        Some(RoleChanges) => (*rng.pick(&ROLE_CHANGES)).to_owned(),
        Some(MaintainedView) if rng.chance(1, 2) => "REFRESH MATERIALIZED VIEW totals".to_owned(),
        Some(MaintainedView) => {
            format!("BEGIN; DROP MATERIALIZED VIEW totals; {}; COMMIT", schema::create_view().join(";"))
        }
        Some(ColumnLayout) => format!(
            "ALTER TABLE {table} SET (layout = {}); CHECKPOINT",
            rng.pick(&["row", "auto", "column", "column"])
        ),
        Some(Tiers) => format!(
            "ALTER TABLE {table} SET (tier = {}); CHECKPOINT",
            rng.pick(&["memory", "uncached", "object", "object"])
        ),
        Some(Shards) => format!(
            "ALTER TABLE {table} UNSHARD; ALTER TABLE {table} SHARD BY HASH (id); ALTER TABLE {table} SPLIT INTO 2"
        ),
        Some(Encryption) if actor.db.store().keyring().is_some_and(|keyring| !keyring.has_older_keys()) => {
            return actor.db.store().scrubber().change_keys(&actor.cx, &KeyChange::Rotate).await;
        }
        _ => (*rng.pick(&UPKEEP)).to_owned(),
    };
    for statement in script.split(';') {
        actor.run(session, statement).await?;
    }
    if subject == Some(RoleChanges) {
        // A server tells each of its databases so.
        actor.db.follow_roles();
    }
    subject
        .filter(|feature| matches!(feature, Ddl | RoleChanges))
        .inspect(|feature| actor.note_use(*feature));
    Ok(())
}
