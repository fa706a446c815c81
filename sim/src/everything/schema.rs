//! The definitions that a seed's features add to the table `items`.

use super::features::{Feature, Features};
use super::model::{CLIENT_COUNT, GROUP_COUNT, OWNER_WIDTH, PARTITION_WIDTH};

/// Self-tuning leaves small tables alone.
const FILLER_ROW_COUNT: u64 = 1100;
const PARTITION_COUNT: u64 = (CLIENT_COUNT + 1) * OWNER_WIDTH / PARTITION_WIDTH;

/// The statements that make the database, in order.
pub(super) fn definitions(features: &Features) -> Vec<String> {
    let partitioning = if features.has(Feature::Partitions) { "PARTITION BY RANGE (t)" } else { "" };
    let generated = if features.has(Feature::GeneratedColumn) {
        ", shown text GENERATED ALWAYS AS (mail || '/' || amount::text) STORED"
    } else {
        ""
    };
    let mut statements = vec![
        "CREATE EXTENSION vector".to_owned(),
        format!(
            "CREATE TABLE items (id int, t int, grp int NOT NULL, amount int CHECK (amount >= 0), mail text, tags int[], v vector(2) {generated},
             PRIMARY KEY (id, t)) {partitioning}"
        ),
        "CREATE TABLE erased (id int PRIMARY KEY, client int)".to_owned(),
    ];
    statements.extend(features.iter().flat_map(|feature| definitions_of(feature, features)));
    statements.push("GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC".to_owned());
    statements
}

/// The tables that store the rows of `items`, as far as statements name them.
pub(super) fn stored_tables(features: &Features) -> Vec<String> {
    match features.has(Feature::Partitions) {
        true => (0..PARTITION_COUNT).map(|number| format!("part{number}")).collect(),
        false => vec!["items".to_owned()],
    }
}

pub(super) fn create_partition(number: u64) -> String {
    let from = number * PARTITION_WIDTH;
    format!(
        "CREATE TABLE part{number} PARTITION OF items FOR VALUES FROM ({from}) TO ({})",
        from + PARTITION_WIDTH
    )
}

/// The view keeps a marker too, which an erasure must reach.
pub(super) fn create_view() -> Vec<String> {
    vec![
        format!(
            "CREATE MATERIALIZED VIEW totals WITH (incremental) AS
             SELECT t / {OWNER_WIDTH} AS owner, grp, count(*) AS n, sum(amount) AS total, max(mail) AS mail FROM items GROUP BY 1, 2"
        ),
        "GRANT SELECT ON totals TO PUBLIC".to_owned(),
    ]
}

fn definitions_of(feature: Feature, features: &Features) -> Vec<String> {
    let list =
        |statements: &[&str]| Vec::from_iter(statements.iter().map(|statement| (*statement).to_owned()));
    let alter_stored = |change: &str| {
        Vec::from_iter(
            stored_tables(features).iter().step_by(2).map(|table| format!("ALTER TABLE {table} {change}")),
        )
    };
    match feature {
        Feature::Partitions => (0..PARTITION_COUNT).map(create_partition).collect(),
        Feature::Hypertable => list(&["CREATE EXTENSION timescaledb", &format!("SELECT create_hypertable('items', by_range('t', {PARTITION_WIDTH}))")]),
        Feature::ColumnLayout => alter_stored("SET (layout = column)"),
        Feature::Tiers => alter_stored("SET (tier = object)"),
        Feature::PartialIndex => list(&["CREATE INDEX ON items (grp, lower(mail)) WHERE amount > 2"]),
        Feature::UniqueIndex => list(&["CREATE UNIQUE INDEX ON items (mail, t)"]),
        Feature::Gin => list(&["CREATE INDEX ON items USING gin (tags)", "CREATE INDEX ON items USING gin ((ARRAY[mail]))"]),
        Feature::VectorIndex => list(&["CREATE INDEX ON items USING ivfflat (v vector_l2_ops)"]),
        Feature::ForeignKey => list(&[
            "CREATE TABLE groups (id int PRIMARY KEY)",
            &format!("INSERT INTO groups SELECT generate_series(0, {GROUP_COUNT} - 1)"),
            "ALTER TABLE items ADD FOREIGN KEY (grp) REFERENCES groups",
        ]),
        Feature::Cascade => list(&["CREATE TABLE notes (id int, t int, mail text, FOREIGN KEY (id, t) REFERENCES items ON DELETE CASCADE ON UPDATE CASCADE)"]),
        Feature::Triggers => list(&[
            "CREATE TABLE deltas (t int, delta int)",
            "CREATE FUNCTION log_delta() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
               INSERT INTO deltas VALUES (coalesce(NEW.t, OLD.t), coalesce(NEW.amount, 0) - coalesce(OLD.amount, 0)); RETURN NULL; END $$",
            "CREATE TRIGGER log_insert AFTER INSERT ON items FOR EACH ROW WHEN (NEW.amount > 0) EXECUTE FUNCTION log_delta()",
            "CREATE TRIGGER log_change AFTER UPDATE OR DELETE ON items FOR EACH ROW EXECUTE FUNCTION log_delta()",
        ]),
        Feature::RowSecurity => (0..CLIENT_COUNT)
            .flat_map(|client| [
                format!("CREATE ROLE client{client}"),
                format!("CREATE POLICY own{client} ON items TO client{client} USING (t / {OWNER_WIDTH} = {client})"),
            ])
            .chain(["ALTER TABLE items ENABLE ROW LEVEL SECURITY".to_owned()])
            .collect(),
        Feature::MaintainedView => create_view(),
        Feature::Stream => list(&["ALTER TABLE items SET (changes = '1d')"]),
        Feature::Tuning => list(&[
            &format!(
                "INSERT INTO items (id, t, grp, amount, mail) SELECT n, {CLIENT_COUNT} * {OWNER_WIDTH}, 0, 0, 'filler' || n FROM generate_series(1, {FILLER_ROW_COUNT}) n"
            ),
            "ALTER SYSTEM SET orrery.tuning = auto",
        ]),
        Feature::Audit => list(&["AUDIT ALL"]),
        Feature::Shards => alter_stored("SHARD BY HASH (id)"),
        Feature::RoleChanges => list(&["CREATE ROLE visitor"]),
        // These are in the table's own definition, in the machines' options, or in what the actors do.
        Feature::GeneratedColumn | Feature::Encryption | Feature::Cluster | Feature::LiveQuery | Feature::ResultCache
        | Feature::TwoPhaseCommit | Feature::Ddl | Feature::Erase | Feature::Restore | Feature::Crashes => Vec::new(),
    }
}
