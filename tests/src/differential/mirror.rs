//! Triggers and GIN under the generated changes. Triggers keep a copy of one table's rows as `jsonb`, with inverted indexes on it.
//! Searches of the copy must find what the same conditions find in the database that has neither.

use super::tables::Table;

/// A small table, to keep a seed quick. The others stay without triggers, whose absence allows other plans.
pub fn mirrored(tables: &[Table]) -> Option<&Table> {
    tables.iter().find(|it| it.rows.len() < 100)
}

pub fn create(table: &Table) -> String {
    let name = &table.name;
    // Either kind of trigger does the same.
    let (level, old, new) = match table.columns.len() % 2 {
        0 => ("ROW", "(SELECT OLD.*)", "(SELECT NEW.*)"),
        _ => ("STATEMENT", "old_rows", "new_rows"),
    };
    let trigger = |(event, tables)| {
        format!(
            "CREATE TRIGGER on_{event} AFTER {event} ON {name} REFERENCING {tables} FOR EACH {level} EXECUTE FUNCTION {name}_copy()"
        )
    };
    let events = [
        ("insert", "NEW TABLE new_rows"),
        ("update", "OLD TABLE old_rows NEW TABLE new_rows"),
        ("delete", "OLD TABLE old_rows"),
    ];
    format!(
        "CREATE TABLE {name}_mirror AS SELECT id, to_jsonb(r) AS doc FROM {name} r;
        CREATE INDEX ON {name}_mirror (id);
        CREATE INDEX ON {name}_mirror USING gin (doc, to_tsvector('simple', doc));
        CREATE FUNCTION {name}_copy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF TG_OP <> 'INSERT' THEN DELETE FROM {name}_mirror WHERE id IN (SELECT id FROM {old} r); END IF;
            IF TG_OP <> 'DELETE' THEN INSERT INTO {name}_mirror SELECT id, to_jsonb(r) FROM {new} r; END IF;
            RETURN NULL;
        END $$;
        {}",
        events.map(trigger).join(";\n")
    )
}

/// Queries of the copy, each with its equivalent on the table.
pub fn searches(table: &Table) -> [[String; 2]; 3] {
    let (name, column) = (&table.name, &table.columns[1].name);
    let contains =
        format!("doc @> jsonb_build_object('{column}', (SELECT {column} FROM {name} ORDER BY id LIMIT 1))");
    ["doc ? 'id'", &contains, "to_tsvector('simple', doc) @@ 'a:* & !b | zz'"].map(|condition| {
        [format!("{name}_mirror"), format!("(SELECT id, to_jsonb(r) AS doc FROM {name} r) r")]
            .map(|from| format!("SELECT doc FROM {from} WHERE {condition}"))
    })
}
