//! The defaults, checks, indexes and foreign keys of SQLite's tables. One that Orrery refuses is noted, and the import goes on.

use super::sql::{self, Token};
use super::{SqliteTable, Transfer};
use crate::db::from_database;
use crate::error::Result;
use orrerydb::{Error, SqlState};

impl Transfer<'_> {
    /// Adds all but the foreign keys.
    pub(super) fn constrain(&mut self, table: &SqliteTable) -> Result<()> {
        let alter = format!("ALTER TABLE {}", sql::name(&table.name));
        for column in &table.columns {
            let Some(default) = &column.default else { continue };
            let value = sql::default(default, column.type_name());
            let what = format!("the default {default} of {}.{}", table.name, column.name);
            // A default that does not fit would fail only at each insert.
            match self.attempt(&format!("SELECT ({value})::{}", column.type_name()))? {
                None => self.add(
                    &what,
                    &format!("{alter} ALTER {} SET DEFAULT {value}", sql::column_name(&column.name)),
                )?,
                refusal => self.note_refusal(&what, refusal),
            }
        }
        let tokens = sql::tokens(&table.definition);
        for (place, token) in tokens.iter().enumerate() {
            let rest = &tokens[place + 1..];
            if token.is("check") {
                let condition = sql::translated(sql::enclosed(rest), &table.columns);
                self.add(
                    &format!("CHECK ({condition}) of {}", table.name),
                    &format!("{alter} ADD CHECK ({condition})"),
                )?;
            } else if let [next, ..] = rest
                && (token.is("collate") && !next.is("binary") || token.is("on") && next.is("conflict"))
            {
                self.notes.push(format!(
                    "{} in {} was left out",
                    sql::translated(&tokens[place..place + 2], &[]),
                    table.name
                ));
            }
        }
        self.add_indexes(table)
    }

    fn add_indexes(&mut self, table: &SqliteTable) -> Result<()> {
        let query = r#"SELECT list.name, "unique", origin = 'pk', sql FROM pragma_index_list(?) list
            LEFT JOIN sqlite_schema item ON item.name = list.name AND item.type = 'index' ORDER BY seq DESC"#;
        for (name, is_unique, is_primary, definition) in
            self.rows::<(String, bool, bool, Option<String>)>(query, [&table.name])?
        {
            let tokens = sql::tokens(definition.as_deref().unwrap_or_default());
            let written = sql::items(sql::enclosed(&tokens));
            let query =
                r#"SELECT name, "desc", upper(coll) FROM pragma_index_xinfo(?) WHERE key ORDER BY seqno"#;
            let mut keys = Vec::new();
            let mut is_collated = false;
            for (place, (column, is_descending, collation)) in
                self.rows::<(Option<String>, bool, String)>(query, [&name])?.into_iter().enumerate()
            {
                let key = column.map_or_else(
                    || {
                        format!(
                            "({})",
                            sql::key_expression(
                                written.get(place).copied().unwrap_or_default(),
                                &table.columns
                            )
                        )
                    },
                    |column| sql::column_name(&column),
                );
                // These keep a unique index as strict as it was.
                let function = match collation.as_str() {
                    "NOCASE" => Some("lower"),
                    "RTRIM" => Some("rtrim"),
                    _ => None,
                }
                .filter(|_| is_unique);
                is_collated |= function.is_some();
                keys.push(
                    function.map_or(key.clone(), |function| format!("{function}({key})"))
                        + if is_descending && definition.is_some() { " DESC" } else { "" },
                );
            }
            let keys = keys.join(", ");
            let on = sql::name(&table.name);
            let statement = match definition {
                None if is_collated => format!("CREATE UNIQUE INDEX ON {on} ({keys})"),
                None if is_primary => continue,
                None => format!("ALTER TABLE {on} ADD UNIQUE ({keys})"),
                Some(_) => {
                    let predicate = tokens
                        .iter()
                        .position(|token| token.is("where"))
                        .map_or(String::new(), |start| sql::translated(&tokens[start..], &table.columns));
                    format!(
                        "CREATE {}INDEX {} ON {on} ({keys}) {predicate}",
                        if is_unique { "UNIQUE " } else { "" },
                        sql::name(&name)
                    )
                }
            };
            self.add(&format!("index {name} on {} ({keys})", table.name), &statement)?;
        }
        Ok(())
    }

    pub(super) fn add_foreign_keys(&mut self, table: &SqliteTable) -> Result<()> {
        // SQLite numbers them from the last, and only the text says which are deferred.
        let tokens = sql::tokens(&table.definition);
        let mut clauses = tokens.rsplit(|token| token.is("references"));
        let query = r#"SELECT id, "table", on_update, on_delete FROM pragma_foreign_key_list(?) WHERE seq = 0 ORDER BY id"#;
        for (id, parent, on_update, on_delete) in
            self.rows::<(i64, String, String, String)>(query, [&table.name])?
        {
            let query = r#"SELECT "from", "to" FROM pragma_foreign_key_list(?) WHERE id = ? ORDER BY seq"#;
            let pairs = self.rows::<(String, Option<String>)>(query, (&table.name, id))?;
            let own = Vec::from_iter(pairs.iter().map(|(own, _)| sql::column_name(own))).join(", ");
            let referenced: Option<Vec<_>> =
                pairs.iter().map(|(_, referenced)| referenced.as_deref().map(sql::column_name)).collect();
            let referenced = referenced.map_or(String::new(), |names| format!("({})", names.join(", ")));
            let timing =
                if clauses.next().is_some_and(is_deferred) { "DEFERRABLE INITIALLY DEFERRED" } else { "" };
            let statement = format!(
                "ALTER TABLE {} ADD FOREIGN KEY ({own}) REFERENCES {} {referenced} ON UPDATE {on_update} ON DELETE {on_delete} {timing}",
                sql::name(&table.name),
                sql::name(&parent)
            );
            let what = format!("the foreign key from {} ({own}) to {parent}", table.name);
            match self.attempt(&statement)? {
                // SQLite checks foreign keys only if a program asks it to.
                Some(refusal) if refusal.code() == SqlState::FOREIGN_KEY_VIOLATION => {
                    self.notes.push(format!(
                        "{what} holds only for new rows (NOT VALID): {}",
                        refusal.detail().unwrap_or(refusal.message())
                    ));
                    self.add(&what, &format!("{statement} NOT VALID"))?;
                }
                refusal => self.note_refusal(&what, refusal),
            }
        }
        Ok(())
    }

    fn add(&mut self, what: &str, statement: &str) -> Result<()> {
        self.attempt(statement).map(|refusal| self.note_refusal(what, refusal))
    }

    fn note_refusal(&mut self, what: &str, refusal: Option<Error>) {
        self.notes.extend(refusal.map(|refusal| format!("{what} was left out: {}", refusal.message())));
    }

    /// Returns the error of a statement that is refused for what it says. Any other, such as a full disk, ends the import.
    fn attempt(&mut self, statement: &str) -> Result<Option<Error>> {
        self.execute("SAVEPOINT attempt")?;
        let refusal = self.session.execute_one(statement).err();
        match &refusal {
            Some(error)
                if ["08", "40", "53", "57", "58", "XX"]
                    .iter()
                    .any(|class| error.code().as_str().starts_with(class)) =>
            {
                return Err(from_database(error.clone()));
            }
            Some(_) => self.execute("ROLLBACK TO attempt")?,
            None => {}
        }
        self.execute("RELEASE attempt").map(|()| refusal)
    }
}

fn is_deferred(clause: &[Token]) -> bool {
    clause.windows(4).any(|words| !words[0].is("not") && words[1].is("deferrable") && words[3].is("deferred"))
}
