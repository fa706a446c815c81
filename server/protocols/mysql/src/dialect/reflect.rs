//! Describes tables with MySQL's types: SHOW CREATE TABLE, SHOW COLUMNS, SHOW INDEX and `information_schema`. These tell what every role
//! can read in `pg_catalog`.

use super::collation::Collation;
use super::define::keys::{Key, PRIMARY, actions, rule};
use super::from::Named;
use super::marks::{Mark, table_collation};
use super::query::Rows;
use super::relation::{self, Written};
use super::value::{Class, Value, quoted};
use super::{Translator, refusal};
use crate::sql::{Parser, literal};
use orrery_base::Result;
use orrery_types::catalog::{Column, Commented, CommentedPart, ForeignKey, Table, is_temporary, is_visible};
use orrery_types::{SqlType, names};

/// A table of texts and numbers. Each row is a list of expressions.
struct Listing {
    /// The names, with spaces between them. That of a number begins with `#`.
    columns: &'static str,
    rows: Vec<String>,
}

impl Listing {
    fn rows(&self) -> Rows {
        let named = |name: &str| Named {
            name: name.trim_start_matches('#').replace('+', " "),
            value: Value::new(
                "",
                if name.starts_with('#') { Class::Integer } else { Class::Text(Collation::EXACT) },
            ),
        };
        let columns = Vec::from_iter(self.columns.split(' ').map(named));
        let items = columns.iter().enumerate().map(|(index, column)| {
            format!(
                "column{}::{} AS {}",
                index + 1,
                if column.value.class == Class::Integer { "bigint" } else { "text" },
                quoted(&column.name)
            )
        });
        let (rows, filter) = match self.rows.is_empty() {
            true => (vec!["NULL"; columns.len()].join(", "), " WHERE false"),
            false => (self.rows.join("), ("), ""),
        };
        Rows {
            sql: format!(
                "SELECT {} FROM (VALUES ({rows})) AS listing{filter}",
                Vec::from_iter(items).join(", ")
            ),
            columns,
        }
    }
}

/// A column as MySQL describes it.
struct Described<'c> {
    column: &'c Column,
    ty: String,
    collation: Option<&'static str>,
    key: &'static str,
    /// An expression.
    default: String,
    extra: &'static str,
    comment: &'c str,
}

impl Described<'_> {
    fn nullable(&self) -> &'static str {
        if self.column.not_null { "NO" } else { "YES" }
    }
}

impl<'a> Translator<'a> {
    /// The query for a statement that describes a table. `None` for any other.
    pub(super) fn listing(&self, mut parser: Parser<'_>) -> Result<Option<String>> {
        let forms = &[
            "SHOW CREATE TABLE",
            "SHOW COLUMNS",
            "SHOW FIELDS",
            "SHOW FULL COLUMNS",
            "SHOW FULL FIELDS",
            "SHOW INDEX",
            "SHOW INDEXES",
            "SHOW KEYS",
            "DESCRIBE",
            "DESC",
        ];
        let Some(form) = parser.take_any(forms) else { return Ok(None) };
        parser.take_any(&["FROM", "IN"]);
        let (mut schema, name) = self.table_name(&mut parser)?;
        if parser.take_any(&["FROM", "IN"]).is_some() {
            schema = Some(parser.next()?.value()?).filter(|schema| schema != self.cx.database);
        }
        let written = Written { schema: schema.as_deref(), name: &name };
        let stored = self.find(written).ok_or_else(|| self.unknown_table(written))?;
        // A view is described as in the other dialect.
        let Some(table) = self.catalog.table(&stored) else { return Ok(None) };
        let listing = match form {
            "SHOW CREATE TABLE" => Listing {
                columns: "Table Create+Table",
                rows: vec![format!("{}, {}", literal(&name), self.create_statement(table))],
            },
            "SHOW INDEX" | "SHOW INDEXES" | "SHOW KEYS" => Listing {
                columns: "Table #Non_unique Key_name #Seq_in_index Column_name Collation Index_type",
                rows: index_rows(table, &literal(names::last(&table.name))),
            },
            _ => self.columns(table, form.contains("FULL")),
        };
        let rows = listing.rows();
        let filter = match parser.take_any(&["LIKE", "WHERE"]) {
            Some("LIKE") => format!(
                " WHERE {} ILIKE {}",
                quoted(&rows.columns[0].name),
                literal(&parser.next()?.value()?)
            ),
            Some(_) => {
                let field = parser.next()?.value()?;
                let column = rows.columns.iter().find(|column| relation::is_same_name(&column.name, &field));
                let column = quoted(&column.ok_or_else(|| relation::unknown_column(&field))?.name);
                parser.expect(&["="])?;
                format!(" WHERE lower({column}::text) = lower({})", literal(&parser.next()?.value()?))
            }
            None => String::new(),
        };
        parser.end()?;
        Ok(Some(format!("SELECT * FROM ({}) AS listing{filter}", rows.sql)))
    }

    fn columns(&self, table: &'a Table, is_full: bool) -> Listing {
        let row = |described: Described<'_>| {
            let (name, ty, nullable) =
                (literal(&described.column.name), literal(&described.ty), described.nullable());
            let common =
                format!("'{nullable}', '{}', {}, '{}'", described.key, described.default, described.extra);
            match is_full {
                true => format!(
                    "{name}, {ty}, {}, {common}, '', {}",
                    text_or_null(described.collation),
                    literal(described.comment)
                ),
                false => format!("{name}, {ty}, {common}"),
            }
        };
        let columns = if is_full {
            "Field Type Collation Null Key Default Extra Privileges Comment"
        } else {
            "Field Type Null Key Default Extra"
        };
        Listing { columns, rows: self.described(table).into_iter().map(row).collect() }
    }

    pub(super) fn information_schema(&self, name: &str) -> Result<Rows> {
        let place = |stored: &str| self.place(stored, names::last(stored));
        let tables = self.catalog.tables.values().filter(|table| !is_temporary(&table.name));
        let listing = match name.to_ascii_lowercase().as_str() {
            "tables" => {
                let views = self
                    .catalog
                    .views
                    .values()
                    .map(|view| format!("{}, 'VIEW', NULL, NULL, 'VIEW'", place(&view.name)));
                let row = |table: &std::sync::Arc<Table>| {
                    let comment = self.comment(table.id.0, CommentedPart::Whole).unwrap_or_default();
                    let collation = table_collation(table).name();
                    format!(
                        "{}, 'BASE TABLE', 'InnoDB', '{collation}', {}",
                        place(&table.name),
                        literal(comment)
                    )
                };
                let columns =
                    "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME TABLE_TYPE ENGINE TABLE_COLLATION TABLE_COMMENT";
                Listing { columns, rows: tables.map(row).chain(views).collect() }
            }
            "columns" => Listing {
                columns: "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME #ORDINAL_POSITION COLUMN_DEFAULT IS_NULLABLE DATA_TYPE \
                    #CHARACTER_MAXIMUM_LENGTH COLLATION_NAME COLUMN_TYPE COLUMN_KEY EXTRA COLUMN_COMMENT",
                rows: tables.flat_map(|table| self.column_rows(table, &place(&table.name))).collect(),
            },
            "key_column_usage" => Listing {
                columns: "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME COLUMN_NAME \
                    #ORDINAL_POSITION REFERENCED_TABLE_SCHEMA REFERENCED_TABLE_NAME REFERENCED_COLUMN_NAME",
                rows: tables.flat_map(|table| self.key_rows(table)).collect(),
            },
            "referential_constraints" => Listing {
                columns: "CONSTRAINT_CATALOG CONSTRAINT_SCHEMA TABLE_NAME CONSTRAINT_NAME UPDATE_RULE DELETE_RULE REFERENCED_TABLE_NAME",
                rows: tables.flat_map(|table| self.reference_rows(table)).collect(),
            },
            "statistics" => Listing {
                columns: "TABLE_CATALOG TABLE_SCHEMA TABLE_NAME #NON_UNIQUE INDEX_NAME #SEQ_IN_INDEX COLUMN_NAME COLLATION INDEX_TYPE",
                rows: tables.flat_map(|table| index_rows(table, &place(&table.name))).collect(),
            },
            _ => return Err(refusal(&format!("information_schema.{name}"))),
        };
        Ok(listing.rows())
    }

    /// The schema of what is stored under a name, as a constant. The search path stands for the current database.
    fn schema_of(&self, stored: &str) -> String {
        literal(if is_visible(self.catalog, stored) {
            self.cx.database
        } else {
            self.catalog.schema_name(stored)
        })
    }

    /// The catalog and the schema of a table, and a name in them.
    fn place(&self, table: &str, name: &str) -> String {
        format!("'def', {}, {}", self.schema_of(table), literal(name))
    }

    fn key_rows(&self, table: &Table) -> Vec<String> {
        let (own, mut rows) = (self.place(&table.name, names::last(&table.name)), Vec::new());
        let head = |key: &str, column: &str, place: usize| {
            format!("{}, {own}, {}, {}", self.place(&table.name, key), literal(column), place + 1)
        };
        for key in Key::all_of(table).iter().filter(|key| key.is_unique) {
            rows.extend(
                key.columns
                    .iter()
                    .enumerate()
                    .map(|(place, column)| head(&key.name, column, place) + ", NULL, NULL, NULL"),
            );
        }
        for (key, target) in self.references(table) {
            let referenced =
                format!("{}, {}", self.schema_of(&target.name), literal(names::last(&target.name)));
            for (place, (&column, &referred)) in key.columns.iter().zip(&key.target_columns).enumerate() {
                let head = head(&key.name, &table.columns[column].name, place);
                rows.push(format!("{head}, {referenced}, {}", literal(&target.columns[referred].name)));
            }
        }
        rows
    }

    fn reference_rows(&self, table: &Table) -> Vec<String> {
        let own = self.place(&table.name, names::last(&table.name));
        let row = |(key, target): (&ForeignKey, &Table)| {
            format!(
                "{own}, {}, '{}', '{}', {}",
                literal(&key.name),
                rule(&key.on_update),
                rule(&key.on_delete),
                literal(names::last(&target.name))
            )
        };
        self.references(table).map(row).collect()
    }

    /// A table's foreign keys, each with its target.
    fn references<'t>(&'t self, table: &'t Table) -> impl Iterator<Item = (&'t ForeignKey, &'t Table)> {
        table.foreign_keys.iter().filter_map(|key| Some((key, &**self.catalog.table_by_id(key.target)?)))
    }

    fn column_rows(&self, table: &'a Table, place: &str) -> Vec<String> {
        let row = |(index, described): (usize, Described<'_>)| {
            let length =
                if let SqlType::Varchar(Some(length)) | SqlType::Char(Some(length)) = described.column.ty {
                    length.to_string()
                } else {
                    "NULL::int".to_owned()
                };
            format!(
                "{place}, {}, {}, {}, '{}', {}, {length}, {}, {}, '{}', '{}', {}",
                literal(&described.column.name),
                index + 1,
                described.default,
                described.nullable(),
                literal(described.ty.split(['(', ' ']).next().unwrap_or_default()),
                text_or_null(described.collation),
                literal(&described.ty),
                described.key,
                described.extra,
                literal(described.comment)
            )
        };
        self.described(table).into_iter().enumerate().map(row).collect()
    }

    fn described(&self, table: &'a Table) -> Vec<Described<'a>> {
        let keys = Key::all_of(table);
        let describe = |(ordinal, column): (usize, &'a Column)| {
            let mut leading = keys.iter().filter(|key| key.columns.first() == Some(&column.name));
            let key = match () {
                () if keys.iter().any(|key| key.name == PRIMARY && key.columns.contains(&column.name)) => {
                    "PRI"
                }
                () if leading.clone().any(|key| key.is_unique && key.columns.len() == 1) => "UNI",
                () => leading.next().map_or("", |_| "MUL"),
            };
            let extra = match () {
                () if relation::counter(table) == Some(ordinal) => "auto_increment",
                () if Mark::OnUpdate.is_on(table, column) => "on update CURRENT_TIMESTAMP",
                () => column.generated.as_ref().map_or("", |_| "STORED GENERATED"),
            };
            let class = relation::class_of(table, column);
            let collation = class.is_text().then(|| class.collation().rules.name());
            let has_default = column.default.is_some() && extra != "auto_increment";
            let default =
                if has_default { self.default_text(table, column) } else { "NULL::text".to_owned() };
            let comment = self.column_comment(table.id.0, ordinal).unwrap_or_default();
            Described { column, ty: self.type_name(table, column), collation, key, default, extra, comment }
        };
        table.visible().map(describe).collect()
    }

    /// An expression for a column's default as MySQL shows it: a constant without quotes and casts, or CURRENT_TIMESTAMP.
    fn default_text(&self, table: &Table, column: &Column) -> String {
        format!(
            "(SELECT CASE WHEN sql ~ '(statement_timestamp|now)\\(\\)|^CURRENT_TIMESTAMP' THEN 'CURRENT_TIMESTAMP{}' \
               ELSE coalesce(replace(substring(sql FROM '^''(.*)''::[^'']+$'), '''''', ''''), sql) END \
             FROM pg_catalog.pg_attrdef JOIN pg_catalog.pg_attribute ON attrelid = adrelid AND attnum = adnum, \
               pg_get_expr(adbin, adrelid) AS sql WHERE adrelid = {}::regclass AND attname = {})",
            digits(relation::class_of(table, column)),
            literal(&self.name_of(table)),
            literal(&column.name)
        )
    }

    fn type_name(&self, table: &Table, column: &Column) -> String {
        let class = relation::class_of(table, column);
        let mark = Mark::of(table, column)
            .find(|mark| !matches!(mark, Mark::OnUpdate | Mark::NotNegative | Mark::Labels(_)));
        let name = match (column.ty, mark) {
            (SqlType::Varchar(Some(length)), Some(Mark::Char)) | (SqlType::Char(Some(length)), _) => {
                format!("char({length})")
            }
            (SqlType::Varchar(Some(length)), _) => format!("varchar({length})"),
            (_, Some(mark @ (Mark::FixedFloat | Mark::FixedDouble))) => {
                column.assigned().to_string().replace("numeric", &mark.words())
            }
            (_, Some(mark)) => mark.words().into_owned(),
            (SqlType::Bool, _) => Mark::Boolean.words().into_owned(),
            (SqlType::Int4, _) => "int".to_owned(),
            (SqlType::Float4, _) => "float".to_owned(),
            (SqlType::Float8, _) => "double".to_owned(),
            (SqlType::Timestamp, _) => format!("datetime{}", digits(class)),
            (SqlType::Timestamptz, _) => format!("timestamp{}", digits(class)),
            (SqlType::Time, _) => format!("time{}", digits(class)),
            (SqlType::Bytea, _) => "blob".to_owned(),
            (SqlType::Jsonb, _) => "json".to_owned(),
            (SqlType::Enum(id), _) => {
                let labels = relation::enumeration(self.catalog, id).map_or(&[][..], |(_, labels)| labels);
                format!("enum({})", Vec::from_iter(labels.iter().map(|label| literal(label))).join(","))
            }
            _ => column.assigned().to_string().replace("numeric", "decimal"),
        };
        if Mark::NotNegative.is_on(table, column) { name + " unsigned" } else { name }
    }

    /// An expression for the text of SHOW CREATE TABLE, in MySQL's layout, which SQLAlchemy parses.
    fn create_statement(&self, table: &'a Table) -> String {
        let collation = table_collation(table).name();
        let mut lines =
            Vec::from_iter(self.described(table).iter().map(|described| column_line(described, collation)));
        let list = |names: &mut dyn Iterator<Item = &String>| {
            Vec::from_iter(names.map(|name| backquoted(name))).join(",")
        };
        for key in Key::all_of(table) {
            let kind = match (key.name.as_str(), key.is_unique) {
                (PRIMARY, _) => "PRIMARY KEY".to_owned(),
                (name, true) => format!("UNIQUE KEY {}", backquoted(name)),
                (name, false) => format!("KEY {}", backquoted(name)),
            };
            lines.push(literal(&format!("{kind} ({})", list(&mut key.columns.iter()))));
        }
        for (key, target) in self.references(table) {
            lines.push(literal(&format!(
                "CONSTRAINT {} FOREIGN KEY ({}) REFERENCES {} ({}){}",
                backquoted(&key.name),
                list(&mut key.columns.iter().map(|&ordinal| &table.columns[ordinal].name)),
                backquoted(names::last(&target.name)),
                list(&mut key.target_columns.iter().map(|&ordinal| &target.columns[ordinal].name)),
                actions(key)
            )));
        }
        let comment = self
            .comment(table.id.0, CommentedPart::Whole)
            .map_or_else(String::new, |text| format!(" COMMENT={}", escaped(text)));
        let head = literal(&format!("CREATE TABLE {} (\n  ", backquoted(names::last(&table.name))));
        let tail =
            literal(&format!("\n) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation}{comment}"));
        format!("{head} || array_to_string(ARRAY[{}], ',\n  ') || {tail}", lines.join(", "))
    }

    pub(super) fn column_comment(&self, object: u32, ordinal: usize) -> Option<&'a str> {
        self.comment(object, CommentedPart::Column(ordinal))
    }

    fn comment(&self, object: u32, part: CommentedPart) -> Option<&'a str> {
        self.catalog.comments.get(&Commented { object, part }).map(String::as_str)
    }
}

/// An expression for a column's line in SHOW CREATE TABLE.
fn column_line(described: &Described<'_>, of_table: &str) -> String {
    let collation = described
        .collation
        .filter(|name| *name != of_table)
        .map_or_else(String::new, |name| format!(" COLLATE {name}"));
    let required = if described.column.not_null { " NOT NULL" } else { "" };
    let head = format!("{} {}{collation}{required}", backquoted(&described.column.name), described.ty);
    let extra = match described.extra {
        "" | "STORED GENERATED" => String::new(),
        extra => format!(" {}", extra.to_ascii_uppercase()),
    };
    let comment = if described.comment.is_empty() {
        String::new()
    } else {
        format!(" COMMENT {}", escaped(described.comment))
    };
    let default = format!(
        "(SELECT CASE WHEN shown LIKE 'CURRENT\\_TIMESTAMP%' THEN ' DEFAULT ' || shown \
           ELSE ' DEFAULT ''' || replace(replace(shown, '\\', '\\\\'), '''', '''''') || '''' END FROM (SELECT {}) AS own(shown))",
        described.default
    );
    let no_default = if described.column.not_null { "''" } else { "' DEFAULT NULL'" };
    format!("{} || coalesce({default}, {no_default}) || {}", literal(&head), literal(&(extra + &comment)))
}

/// A row for each column of each index. `place` are the expressions that name the table.
fn index_rows(table: &Table, place: &str) -> Vec<String> {
    let mut rows = Vec::new();
    for key in Key::all_of(table) {
        let head = format!("{place}, {}, {}", u8::from(!key.is_unique), literal(&key.name));
        rows.extend(
            key.columns
                .iter()
                .zip(1..)
                .map(|(column, place)| format!("{head}, {place}, {}, 'A', 'BTREE'", literal(column))),
        );
    }
    rows
}

/// The precision of a time, in parentheses unless it is 0.
fn digits(class: Class) -> String {
    if class.precision() == 0 { String::new() } else { format!("({})", class.precision()) }
}

fn text_or_null(text: Option<&str>) -> String {
    text.map_or_else(|| "NULL::text".to_owned(), literal)
}

fn backquoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A text as a constant of MySQL's.
fn escaped(text: &str) -> String {
    literal(&text.replace('\\', "\\\\").replace('\n', "\\n"))
}
