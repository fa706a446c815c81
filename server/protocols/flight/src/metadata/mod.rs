//! Flight SQL's commands about the catalogue, as queries under the client's own role. The only catalog is the session's database.

mod sql_info;

use crate::internal;
use crate::ipc_out::{schema_bytes, schema_of};
use crate::protobuf::Fields;
use arrow_array::builder::{ListBuilder, StringBuilder};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int16Type, UInt8Type};
use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{DataType, Field, Schema};
use orrery_base::{Error, Result};
use orrery_engine::Host;
use orrery_gateway::served::{ServedSession, Table};
use orrery_types::SqlType;
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use std::sync::Arc;

const TABLE_TYPES: [&str; 4] = ["MATERIALIZED VIEW", "SYSTEM TABLE", "TABLE", "VIEW"];

const SCHEMAS: &str = "SELECT current_database(), nspname FROM pg_catalog.pg_namespace \
    WHERE coalesce(current_database() = $1::text, true) AND nspname LIKE coalesce($2::text, '%') ORDER BY 2";

const TABLES: &str = "SELECT current_database(), nspname, relname, \
      CASE WHEN nspname IN ('pg_catalog', 'information_schema', 'orrery') THEN 'SYSTEM TABLE' \
        WHEN relkind = 'v' THEN 'VIEW' WHEN relkind = 'm' THEN 'MATERIALIZED VIEW' ELSE 'TABLE' END, c.oid::bigint \
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
    WHERE relkind IN ('r', 'p', 'v', 'm') AND coalesce(current_database() = $1::text, true) \
      AND nspname LIKE coalesce($2::text, '%') AND relname LIKE coalesce($3::text, '%') \
      AND has_schema_privilege(n.oid, 'USAGE') ORDER BY 2, 3";

const COLUMNS: &str = "SELECT attname, format_type(atttypid, atttypmod), attnotnull FROM pg_catalog.pg_attribute \
    WHERE attrelid = $1::bigint::oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum";

const PRIMARY_KEYS: &str = "SELECT current_database(), nspname, relname, attname, array_position(conkey, attnum), conname \
    FROM pg_catalog.pg_constraint JOIN pg_catalog.pg_class c ON c.oid = conrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
      JOIN pg_catalog.pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey) \
    WHERE contype = 'p' AND coalesce(current_database() = $1::text, true) AND coalesce(nspname = $2::text, true) AND relname = $3::text \
    ORDER BY 2, 5";

/// The letters of the actions stand in the order of Flight SQL's numbers.
const FOREIGN_KEYS: &str = "SELECT current_database(), pn.nspname, p.relname, pa.attname, current_database(), fn.nspname, f.relname, fa.attname, \
      array_position(conkey, fa.attnum), conname, (SELECT relname FROM pg_catalog.pg_class i WHERE i.oid = conindid), \
      (strpos('crnad', confupdtype::text) - 1)::smallint, (strpos('crnad', confdeltype::text) - 1)::smallint \
    FROM pg_catalog.pg_constraint \
      JOIN pg_catalog.pg_class p ON p.oid = confrelid JOIN pg_catalog.pg_namespace pn ON pn.oid = p.relnamespace \
      JOIN pg_catalog.pg_class f ON f.oid = conrelid JOIN pg_catalog.pg_namespace fn ON fn.oid = f.relnamespace \
      JOIN pg_catalog.pg_attribute fa ON fa.attrelid = conrelid AND fa.attnum = ANY (conkey) \
      JOIN pg_catalog.pg_attribute pa ON pa.attrelid = confrelid AND pa.attnum = confkey[array_position(conkey, fa.attnum)] \
    WHERE contype = 'f' \
      AND coalesce(current_database() = $1::text, true) AND coalesce(pn.nspname = $2::text, true) AND coalesce(p.relname = $3::text, true) \
      AND coalesce(current_database() = $4::text, true) AND coalesce(fn.nspname = $5::text, true) AND coalesce(f.relname = $6::text, true) \
    ORDER BY 2, 3, 6, 7, 10, 9";

const FOREIGN_KEY_NAMES: &str = "pk_catalog_name? pk_db_schema_name? pk_table_name pk_column_name fk_catalog_name? fk_db_schema_name? \
    fk_table_name fk_column_name key_sequence fk_key_name? pk_key_name? update_rule delete_rule";

/// The codes are ODBC's.
const TYPES: &str = "SELECT name, code, size, quote, quote, params, 1, code IN (1, 12), 3, false, false, false, name, \
      NULL::int, NULL::int, code, NULL::int, CASE WHEN quote IS NULL AND code <> -7 THEN 10 END, NULL::int \
    FROM (VALUES ('boolean', -7, 1, NULL, NULL::text[]), ('bigint', -5, 19, NULL, NULL), ('bytea', -3, NULL, '''', NULL), \
      ('char', 1, NULL, '''', '{length}'), ('numeric', 2, 1000, NULL, '{precision,scale}'), ('integer', 4, 10, NULL, NULL), \
      ('smallint', 5, 5, NULL, NULL), ('real', 7, 6, NULL, NULL), ('double precision', 8, 15, NULL, NULL), \
      ('interval', 10, NULL, '''', NULL), ('text', 12, NULL, '''', NULL), ('varchar', 12, NULL, '''', '{length}'), \
      ('date', 91, 10, '''', NULL), ('time', 92, 15, '''', NULL), ('timestamp', 93, 26, '''', NULL), ('timestamptz', 93, 32, '''', NULL) \
    ) AS t(name, code, size, quote, params) WHERE coalesce(code = $1::int, true) ORDER BY 2, 1";

const TYPE_NAMES: &str = "type_name data_type column_size? literal_prefix? literal_suffix? create_params? nullable case_sensitive searchable \
    unsigned_attribute? fixed_prec_scale auto_increment? local_type_name? minimum_scale? maximum_scale? sql_data_type datetime_subcode? \
    num_prec_radix? interval_precision?";

/// Errors: 0A000 for any other command.
pub(crate) async fn answer(
    served: &mut ServedSession<impl Host>,
    name: &str,
    command: Fields<'_>,
) -> Result<RecordBatch> {
    // The texts in the command's first fields: a catalog, a schema and a table.
    let filters = |count: u64| -> Result<Vec<Datum>> {
        (1..=count)
            .map(|field| Ok(command.optional_text(field)?.map_or(Datum::Null, |it| Datum::Text(it.into()))))
            .collect()
    };
    let (sql, params, names) = match name {
        "CommandGetSqlInfo" => return sql_info::answer(command),
        "CommandGetTables" => return tables(served, command, filters(3)?).await,
        "CommandGetCatalogs" => ("SELECT current_database()", Vec::new(), "catalog_name"),
        "CommandGetDbSchemas" => (SCHEMAS, filters(2)?, "catalog_name? db_schema_name"),
        "CommandGetTableTypes" => (
            "SELECT unnest(string_to_array($1, ','))",
            vec![Datum::Text(TABLE_TYPES.join(",").into())],
            "table_type",
        ),
        "CommandGetPrimaryKeys" => (
            PRIMARY_KEYS,
            filters(3)?,
            "catalog_name? db_schema_name? table_name column_name key_sequence key_name?",
        ),
        "CommandGetExportedKeys" | "CommandGetCrossReference" => {
            (FOREIGN_KEYS, filters(6)?, FOREIGN_KEY_NAMES)
        }
        "CommandGetImportedKeys" => {
            (FOREIGN_KEYS, [vec![Datum::Null; 3], filters(3)?].concat(), FOREIGN_KEY_NAMES)
        }
        "CommandGetXdbcTypeInfo" => (
            TYPES,
            vec![command.integers(1).last().map_or(Datum::Null, |it| Datum::Int4(it as i32))],
            TYPE_NAMES,
        ),
        _ => return Err(Error::unsupported(name)),
    };
    batch(&served.query(sql, params).await?, names)
}

async fn tables(
    served: &mut ServedSession<impl Host>,
    command: Fields<'_>,
    filters: Vec<Datum>,
) -> Result<RecordBatch> {
    const NAMES: &str = "catalog_name? db_schema_name? table_name table_type";
    let (types, includes_schema) = (|| command.all(4), command.integer(5) != 0);
    let wanted: Vec<_> = TABLE_TYPES
        .into_iter()
        .filter(|ty| types().next().is_none() || types().any(|it| it == ty.as_bytes()))
        .collect();
    let mut tables = served.query(TABLES, filters).await?;
    tables.rows.retain(|row| wanted.contains(&text(&row[3])));
    if !includes_schema {
        return batch(&tables, NAMES);
    }
    // Each table's schema takes the place of its OID.
    tables.fields[4].ty = SqlType::Bytea;
    for row in &mut tables.rows {
        row[4] = Datum::Bytea(schema_bytes(&table_schema(served, row[4].clone()).await?)?.into());
    }
    batch(&tables, &format!("{NAMES} table_schema"))
}

/// It describes casts to the columns' types, since the client may have no right to select from the table.
async fn table_schema(served: &mut ServedSession<impl Host>, oid: Datum) -> Result<Schema> {
    let columns = served.query(COLUMNS, vec![oid]).await?.rows;
    let casts: Vec<_> = columns.iter().map(|it| format!("NULL::{}", text(&it[1]))).collect();
    let prepared = served.session.prepare(&format!("SELECT {}", casts.join(", ")))?;
    let types = schema_of(&served.describe(&prepared).await?.fields.unwrap_or_default());
    let field = |(field, column): (&Arc<Field>, &Vec<Datum>)| {
        let mut field = Field::clone(field)
            .with_name(text(&column[0]))
            .with_nullable(matches!(column[2], Datum::Bool(false)));
        field.metadata_mut().insert("ARROW:FLIGHT:SQL:TYPE_NAME".to_owned(), text(&column[1]).to_owned());
        field
    };
    Ok(Schema::new(types.fields().iter().zip(&columns).map(field).collect::<Vec<_>>()))
}

/// The first columns under these names, of which those with `?` are nullable. `smallint` stands for Arrow's `uint8`.
fn batch(table: &Table, names: &str) -> Result<RecordBatch> {
    let mut columns = Vec::new();
    for (index, name) in names.split(' ').enumerate() {
        let values = table.rows.iter().map(|row| &row[index]);
        let column: ArrayRef = match table.fields[index].ty {
            ty @ SqlType::Int2 => Arc::new(
                array_of(values, ty)?.as_primitive::<Int16Type>().unary::<_, UInt8Type>(|it| it as u8),
            ),
            SqlType::Array(_) => {
                let mut lists = ListBuilder::new(StringBuilder::new())
                    .with_field(Field::new_list_field(DataType::Utf8, false));
                lists.extend(values.map(|it| {
                    if let Datum::Array(list) = it {
                        Some(list.items.iter().map(|it| Some(text(it))))
                    } else {
                        None
                    }
                }));
                Arc::new(lists.finish())
            }
            ty => array_of(values, ty)?,
        };
        columns.push((name.trim_end_matches('?'), column, name.ends_with('?')));
    }
    RecordBatch::try_from_iter_with_nullable(columns).map_err(internal)
}

fn text(value: &Datum) -> &str {
    if let Datum::Text(text) = value { text } else { "" }
}
