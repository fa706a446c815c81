//! SHOW and DESCRIBE, as queries of the system catalogue under the client's own role.

use super::lexer::{Kind, Token};
use super::variables::{self, Context};
use super::{Parser, Translated, literal, translate};
use crate::login::APPLICATION;
use orrery_base::{Error, Result};
use orrery_gateway::served::quote_name;

/// A query, and the names under which its first columns are shown. It is sorted by the column `place` after them.
struct Listing {
    columns: Vec<String>,
    /// How many of the columns are shown.
    shown_count: usize,
    query: String,
}

impl Listing {
    fn new(columns: &str, query: impl Into<String>) -> Listing {
        let columns: Vec<_> = columns.split(' ').map(str::to_owned).collect();
        Listing { shown_count: columns.len(), columns, query: query.into() }
    }

    /// Each row is a list of expressions.
    fn of_rows(columns: &str, rows: impl Iterator<Item = String>) -> Listing {
        let rows: Vec<_> = rows.enumerate().map(|(place, row)| format!("({row}, {place})")).collect();
        match rows.is_empty() {
            true => Listing::new(
                columns,
                format!("SELECT {}0 WHERE false", "'', ".repeat(columns.split(' ').count())),
            ),
            false => Listing::new(columns, format!("VALUES {}", rows.join(", "))),
        }
    }

    /// The condition sees the columns in lower case.
    fn filtered(&self, condition: &str) -> Translated {
        let inner: Vec<_> = self.columns.iter().map(|it| quote_name(&it.to_ascii_lowercase())).collect();
        let shown = inner
            .iter()
            .zip(&self.columns[..self.shown_count])
            .map(|(inner, name)| format!("{inner} AS {}", quote_name(name)));
        let (shown, inner) = (shown.collect::<Vec<_>>().join(", "), inner.join(", "));
        let sql = format!(
            "SELECT /*+ builtin */ {shown} FROM ({}) AS listing({inner}, place) WHERE {condition} ORDER BY place",
            self.query
        );
        Translated { sql, is_volatile: true, ..Translated::default() }
    }
}

pub(super) fn describe(parser: &mut Parser<'_>) -> Result<Translated> {
    Ok(columns(&parser.table()?, false).filtered("true"))
}

pub(super) fn show(parser: &mut Parser<'_>, cx: &Context<'_>) -> Result<Translated> {
    let is_full = parser.take_any(&["FULL", "SESSION", "GLOBAL"]) == Some("FULL");
    let subject = parser.name()?;
    let listing = match subject.as_str() {
        "databases" | "schemas" => Listing::new(
            "Database",
            "SELECT datname, datname FROM pg_catalog.pg_database WHERE NOT datistemplate",
        ),
        "tables" => tables(schema(parser, cx)?.as_deref(), is_full, cx),
        "columns" | "fields" => columns(&table(parser, cx)?, is_full),
        "index" | "indexes" | "keys" => indexes(&table(parser, cx)?),
        "processlist" => processes(),
        "variables" => {
            let row = |name| Ok(format!("'{name}', {}", literal(&variables::value(name, cx)?)));
            Listing::of_rows(
                "Variable_name Value",
                variables::NAMES.split(' ').map(row).collect::<Result<Vec<_>>>()?.into_iter(),
            )
        }
        "warnings" | "errors" => {
            let chosen = cx.warnings.iter().filter(|it| subject == "warnings" || it.0 == "Error");
            let rows = chosen.map(|(level, it)| {
                format!("'{level}', {}, {}", crate::errors::number(it).0, literal(it.message()))
            });
            return Ok(Translated {
                keeps_warnings: true,
                ..Listing::of_rows("Level Code Message", rows).filtered("true")
            });
        }
        _ if parser.take(".") => return Ok(setting(&format!("{subject}.{}", parser.name()?))),
        _ if cx.settings.show(&subject).is_ok() => return Ok(setting(&subject)),
        _ => return Err(Error::unsupported(format!("SHOW {}", subject.to_ascii_uppercase()))),
    };
    let Some(keyword) = parser.take_any(&["LIKE", "WHERE"]) else { return Ok(listing.filtered("true")) };
    let rest = std::mem::take(&mut parser.0);
    // Names such as `Key` and `Null` need backticks, which would keep their case.
    let folded: Vec<_> =
        rest.iter().map(|it| (it.kind == Kind::Name).then(|| it.text.to_ascii_lowercase())).collect();
    let rest: Vec<_> = rest
        .iter()
        .zip(&folded)
        .map(|(it, text)| Token { text: text.as_deref().unwrap_or(it.text), ..*it })
        .collect();
    let Translated { mut sql, parameter_count, .. } = translate::statement(&rest, cx)?;
    if keyword == "LIKE" {
        sql = format!("{} ILIKE {sql}", quote_name(&listing.columns[0].to_ascii_lowercase()));
    }
    Ok(Translated { parameter_count, ..listing.filtered(&sql) })
}

fn setting(name: &str) -> Translated {
    Translated { sql: format!("SHOW {}", quote_name(name)), ..Translated::default() }
}

/// `FROM name`, where the current database stands for the search path.
fn schema(parser: &mut Parser<'_>, cx: &Context<'_>) -> Result<Option<String>> {
    Ok(parser.take_any(&["FROM", "IN"]).map(|_| parser.name()).transpose()?.filter(|it| it != cx.database))
}

fn table(parser: &mut Parser<'_>, cx: &Context<'_>) -> Result<String> {
    parser.expect(&["FROM", "IN"])?;
    let table = parser.table()?;
    Ok(schema(parser, cx)?.map_or_else(String::new, |it| quote_name(&it) + ".") + &table)
}

fn tables(schema: Option<&str>, is_full: bool, cx: &Context<'_>) -> Listing {
    let is_chosen = match schema {
        Some(schema) => format!("n.oid = {}::regnamespace", literal(&quote_name(schema))),
        None => "nspname = ANY (current_schemas(false))".to_owned(),
    };
    Listing {
        columns: vec![format!("Tables_in_{}", schema.unwrap_or(cx.database)), "Table_type".to_owned()],
        shown_count: 1 + usize::from(is_full),
        query: format!(
            "SELECT relname, CASE WHEN relkind IN ('v', 'm') THEN 'VIEW' ELSE 'BASE TABLE' END, relname \
             FROM pg_catalog.pg_class JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
             WHERE relkind IN ('r', 'p', 'v', 'm') AND {is_chosen}"
        ),
    }
}

fn columns(table: &str, is_full: bool) -> Listing {
    let (table, in_full) = (literal(table), |text| if is_full { text } else { "" });
    let index = "EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = attrelid AND";
    let (collation, more) =
        (in_full("NULL::text,"), in_full("NULL::text, coalesce(col_description(attrelid, attnum), ''),"));
    Listing::new(
        &format!(
            "Field Type{} Null Key Default Extra{}",
            in_full(" Collation"),
            in_full(" Privileges Comment")
        ),
        format!(
            "SELECT attname, format_type(atttypid, atttypmod), {collation} CASE WHEN attnotnull THEN 'NO' ELSE 'YES' END, \
               CASE WHEN {index} indisprimary AND attnum = ANY (indkey)) THEN 'PRI' \
                 WHEN {index} indisunique AND indnkeyatts = 1 AND attnum = indkey[0]) THEN 'UNI' \
                 WHEN {index} attnum = indkey[0]) THEN 'MUL' ELSE '' END, \
               pg_get_expr(adbin, adrelid), \
               CASE WHEN attidentity <> '' OR pg_get_expr(adbin, adrelid) LIKE 'nextval(%' THEN 'auto_increment' ELSE '' END, {more} attnum \
             FROM pg_catalog.pg_attribute LEFT JOIN pg_catalog.pg_attrdef ON adrelid = attrelid AND adnum = attnum \
             WHERE attrelid = {table}::regclass AND attnum > 0 AND NOT attisdropped"
        ),
    )
}

fn indexes(table: &str) -> Listing {
    let query = format!(
        "SELECT t.relname, (NOT indisunique)::int, CASE WHEN indisprimary THEN 'PRIMARY' ELSE i.relname END, n, \
           pg_get_indexdef(indexrelid, n, true), row_number() OVER (ORDER BY NOT indisprimary, i.relname, n) \
         FROM pg_catalog.pg_index JOIN pg_catalog.pg_class t ON t.oid = indrelid JOIN pg_catalog.pg_class i ON i.oid = indexrelid, \
           generate_series(1, indnkeyatts) AS n \
         WHERE indrelid = {}::regclass",
        literal(table)
    );
    Listing::new("Table Non_unique Key_name Seq_in_index Column_name", query)
}

fn processes() -> Listing {
    let query = format!(
        "SELECT substring(application_name FROM '^{APPLICATION}([0-9]{{1,10}})$')::bigint, usename, client_addr, datname, \
           CASE state WHEN 'active' THEN 'Query' ELSE 'Sleep' END, extract(epoch FROM clock_timestamp() - query_start)::int, state, query, pid \
         FROM pg_catalog.pg_stat_activity"
    );
    Listing::new("Id User Host db Command Time State Info", query)
}
