//! Types: their numbers, and `pg_type`.

use super::{BOOL, CatalogView, INT2, INT4, NAME, OID, TEXT, int4, oid, oids, text};
use crate::bind::print::{self, Style};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::access::RoleId;

use orrery_types::catalog::{Catalog, Column, UserTypeKind};
use orrery_types::datum::Datum;
use orrery_types::names;
use orrery_types::text_backed::{TextBacked, built_in};
use orrery_types::vector::VectorKind;
use orrery_types::{Element, Reg, SqlType, Typmod};
use std::collections::BTreeMap;

/// A type of ours as PostgreSQL numbers it.
pub(super) struct Builtin {
    number: i64,
    array: i64,
    name: &'static str,
    ty: SqlType,
    /// Bytes of a value; -1: as many as it takes.
    pub(super) length: i16,
    category: &'static str,
}

const fn builtin(
    number: i64,
    array: i64,
    name: &'static str,
    ty: SqlType,
    length: i16,
    category: &'static str,
) -> Builtin {
    Builtin { number, array, name, ty, length, category }
}

const BUILTIN: &[Builtin] = &[
    builtin(16, 1000, "bool", SqlType::Bool, 1, "B"),
    builtin(17, 1001, "bytea", SqlType::Bytea, -1, "U"),
    builtin(18, 1002, "char", SqlType::QuotedChar, 1, "Z"),
    builtin(19, 1003, "name", SqlType::Name, 64, "S"),
    builtin(20, 1016, "int8", SqlType::Int8, 8, "N"),
    builtin(21, 1005, "int2", SqlType::Int2, 2, "N"),
    builtin(22, 1006, "int2vector", SqlType::Array(Element::INT2_VECTOR), -1, "A"),
    builtin(23, 1007, "int4", SqlType::Int4, 4, "N"),
    builtin(24, 1008, "regproc", SqlType::Reg(Reg::Proc), 4, "N"),
    builtin(25, 1009, "text", SqlType::Text, -1, "S"),
    builtin(26, 1028, "oid", SqlType::Reg(Reg::Oid), 4, "N"),
    builtin(30, 1013, "oidvector", SqlType::Array(Element::OID_VECTOR), -1, "A"),
    builtin(114, 199, "json", SqlType::Json, -1, "U"),
    builtin(700, 1021, "float4", SqlType::Float4, 4, "N"),
    builtin(701, 1022, "float8", SqlType::Float8, 8, "N"),
    builtin(1042, 1014, "bpchar", SqlType::Char(None), -1, "S"),
    builtin(1043, 1015, "varchar", SqlType::Varchar(None), -1, "S"),
    builtin(1082, 1182, "date", SqlType::Date, 4, "D"),
    builtin(1083, 1183, "time", SqlType::Time, 8, "D"),
    builtin(1114, 1115, "timestamp", SqlType::Timestamp, 8, "D"),
    builtin(1184, 1185, "timestamptz", SqlType::Timestamptz, 8, "D"),
    builtin(1186, 1187, "interval", SqlType::Interval, 16, "T"),
    builtin(1700, 1231, "numeric", SqlType::Numeric, -1, "N"),
    builtin(2202, 2207, "regprocedure", SqlType::Reg(Reg::Procedure), 4, "N"),
    builtin(2204, 2209, "regoperator", SqlType::Reg(Reg::Operator), 4, "N"),
    builtin(2205, 2210, "regclass", SqlType::Reg(Reg::Class), 4, "N"),
    builtin(2206, 2211, "regtype", SqlType::Reg(Reg::Type), 4, "N"),
    builtin(2950, 2951, "uuid", SqlType::Uuid, 16, "U"),
    builtin(3802, 3807, "jsonb", SqlType::Jsonb, -1, "U"),
    builtin(4089, 4090, "regnamespace", SqlType::Reg(Reg::Namespace), 4, "N"),
    builtin(4096, 4097, "regrole", SqlType::Reg(Reg::Role), 4, "N"),
];

/// The number of `void`, whose one value is an empty text here.
pub const VOID_OID: i64 = 2278;

/// Types that no value has here, with their lengths. Signatures have some, and programs compare with the numbers of others.
const PSEUDO: [(i64, &str, i16); 19] = [
    (705, "unknown", -2),
    (2276, "any", 4),
    (2277, "anyarray", -1),
    (VOID_OID, "void", 4),
    (2279, "trigger", 4),
    (2280, "language_handler", 4),
    (2281, "internal", 8),
    (2283, "anyelement", 4),
    (2776, "anynonarray", 4),
    (3115, "fdw_handler", 4),
    (3500, "anyenum", 4),
    (3831, "anyrange", -1),
    (3838, "event_trigger", 4),
    (4537, "anymultirange", -1),
    (4538, "anycompatiblemultirange", -1),
    (5077, "anycompatible", 4),
    (5078, "anycompatiblearray", -1),
    (5079, "anycompatiblenonarray", 4),
    (5080, "anycompatiblerange", -1),
];

/// The number of the pseudo-type that a text names.
pub fn pseudo_type(text: &str) -> Option<i64> {
    let name = text.strip_prefix("pg_catalog.").unwrap_or(text).trim_matches('"');
    PSEUDO.iter().find(|it| it.1.eq_ignore_ascii_case(name)).map(|it| it.0)
}

/// Where `text` is among them.
const TEXT_PLACE: usize = 9;

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: "pg_catalog",
        name: "pg_range",
        columns: &[("rngtypid", OID), ("rngsubtype", OID), ("rngmultitypid", OID), ("rngcollation", OID)],
        rows: ranges,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_type",
        columns: &[
            ("oid", OID),
            ("typname", NAME),
            ("typnamespace", OID),
            ("typowner", OID),
            ("typlen", INT2),
            ("typbyval", BOOL),
            ("typtype", TEXT),
            ("typcategory", TEXT),
            ("typispreferred", BOOL),
            ("typisdefined", BOOL),
            ("typdelim", TEXT),
            ("typrelid", OID),
            ("typelem", OID),
            ("typarray", OID),
            ("typnotnull", BOOL),
            ("typbasetype", OID),
            ("typtypmod", INT4),
            ("typndims", INT4),
            ("typcollation", OID),
            ("typdefault", TEXT),
            ("typacl", super::TEXTS),
        ],
        rows: types,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_enum",
        columns: &[("oid", OID), ("enumtypid", OID), ("enumsortorder", SqlType::Float4), ("enumlabel", NAME)],
        rows: labels,
    },
];

/// What is known of a type. Of users' types as of their texts.
pub(super) fn describe(ty: SqlType) -> &'static Builtin {
    let plain = plain(ty);
    BUILTIN.iter().find(|it| it.ty == plain).unwrap_or(&BUILTIN[TEXT_PLACE])
}

/// `typname` of a built-in type.
pub(super) fn short_name(ty: SqlType) -> &'static str {
    match ty {
        SqlType::TextBacked(own) => own.about().short,
        SqlType::Vector(kind, _) => kind.name(),
        _ => describe(ty).name,
    }
}

/// The type without its modifier.
fn plain(ty: SqlType) -> SqlType {
    match ty.layout() {
        SqlType::Varchar(_) => SqlType::Varchar(None),
        SqlType::Char(_) => SqlType::Char(None),
        SqlType::Decimal { .. } => SqlType::Numeric,
        other => other,
    }
}

/// The number of a type.
pub fn type_oid(ty: SqlType) -> i64 {
    match ty {
        SqlType::Typmod(typmod) => type_oid(typmod.layout()),
        SqlType::Enum(id) => oids::of(id),
        SqlType::Record(0) | SqlType::Unknown => 2249,
        SqlType::Record(id) => oids::of(id),
        SqlType::Array(Element::OID) => describe(OID).array,
        SqlType::Array(element) if !ty.is_vector() => match element.ty() {
            SqlType::Enum(id) | SqlType::Record(id) if id > 0 => oids::array_type(id),
            SqlType::Record(_) => 2287,
            SqlType::TextBacked(own) => oids::text_backed(own).1,
            SqlType::Vector(kind, _) => kind.oids().1,
            ty => describe(ty).array,
        },
        SqlType::TextBacked(own) => oids::text_backed(own).0,
        SqlType::Vector(kind, _) => kind.oids().0,
        ty => describe(ty).number,
    }
}

/// The number of a type that may have been declared as a domain, or as an array of one.
pub fn declared_oid(catalog: &Catalog, ty: SqlType, domain: Option<u32>) -> i64 {
    match domain {
        Some(id) if catalog.is_array_of_domain(ty, id) => oids::array_type(id),
        Some(id) => oids::of(id),
        None => type_oid(ty),
    }
}

/// The type of a number that a client gave; of a domain, the type under it; `Unknown` for 0. Errors: 42704.
pub fn type_of_oid(catalog: &Catalog, oid: u32) -> Result<SqlType> {
    const UNKNOWN: i64 = 705;
    let oid = i64::from(oid);
    if oid == 0 || oid == UNKNOWN {
        return Ok(SqlType::Unknown);
    }
    let builtin = BUILTIN.iter().map(|it| (it.number, it.array, it.ty));
    let text_backed = built_in().map(|it| (it.oid, it.array_oid, SqlType::TextBacked(it.own)));
    let users = catalog.types.values().map(|it| {
        let ty = match &it.kind {
            UserTypeKind::Enum(_) => SqlType::Enum(it.id),
            UserTypeKind::Backed(own) => SqlType::TextBacked(*own),
            UserTypeKind::Vector(kind) => kind.ty(),
            UserTypeKind::Composite(_) => SqlType::Record(it.id),
            UserTypeKind::Domain(domain) => domain.base.base_of_value(),
        };
        (oids::user_type(it).0, oids::user_type(it).1, ty)
    });
    let relations = [oid, oid - (oids::array_type(0) - oids::of(0))]
        .into_iter()
        .filter_map(oids::id_of)
        .filter(|id| catalog.table_by_id(*id).is_some() || catalog.view_by_id(*id).is_some());
    let rows = relations.map(|id| (oids::row_type(id), oids::array_type(id), SqlType::Record(id)));
    let mut all =
        builtin.chain(text_backed).chain([(2249, 2287, SqlType::Record(0))]).chain(users).chain(rows);
    let found = all.find(|it| it.0 == oid || it.1 == oid);
    let found = found.and_then(|(own, _, ty)| if own == oid { Some(ty) } else { ty.array() });
    found.ok_or_else(|| Error::new(SqlState::UNDEFINED_OBJECT, format!("type with OID {oid} does not exist")))
}

/// `typlen`: bytes of a value in PostgreSQL; -1: as many as it takes.
pub fn type_length(ty: SqlType) -> i16 {
    match ty {
        SqlType::TextBacked(TextBacked::Money | TextBacked::PgLsn) => 8,
        SqlType::TextBacked(TextBacked::Timetz(_)) => 12,
        SqlType::TextBacked(TextBacked::Macaddr | TextBacked::Tid) => 6,
        SqlType::TextBacked(TextBacked::Point) => 16,
        SqlType::TextBacked(TextBacked::Circle) => 24,
        SqlType::TextBacked(TextBacked::Box) => 32,
        SqlType::TextBacked(TextBacked::Cstring) => -2,
        SqlType::Enum(_) => 4,
        _ => describe(ty).length,
    }
}

/// PostgreSQL's bits of an interval's fields.
const INTERVAL_BITS: [u32; 6] = [2, 1, 3, 10, 11, 12];

/// The modifier of a type as `atttypmod` has it; -1: none.
pub fn modifier(ty: SqlType) -> i64 {
    let inner = ty.element().unwrap_or(ty);
    match inner {
        SqlType::Varchar(Some(limit)) | SqlType::Char(Some(limit)) => i64::from(limit) + 4,
        SqlType::TextBacked(
            TextBacked::Bit(Some(length))
            | TextBacked::Varbit(Some(length))
            | TextBacked::Timetz(Some(length)),
        ) => i64::from(length),
        SqlType::Vector(_, Some(dimensions)) => dimensions.get().into(),
        SqlType::Decimal { precision, scale } => (i64::from(precision) << 16 | i64::from(scale)) + 4,
        SqlType::Typmod(typmod) if typmod.interval_fields().is_some() => {
            let (first, last) = typmod.interval_fields().unwrap_or_default();
            let mask: i64 = INTERVAL_BITS[first..=last].iter().map(|bit| 1 << bit).sum();
            mask << 16 | i64::from(typmod.digits().unwrap_or(0xffff))
        }
        SqlType::Typmod(typmod) => {
            // `numeric(p,s)` or `time(p)` as its name has it.
            let name = typmod.name();
            let digits = name.split_once('(').and_then(|it| it.1.split_once(')')).map_or("", |it| it.0);
            let mut parts = digits.split(',').filter_map(|it| it.trim().parse::<i64>().ok());
            match (typmod.layout(), parts.next(), parts.next()) {
                (SqlType::Numeric, Some(precision), Some(scale)) => (precision << 16 | (scale & 0x7ff)) + 4,
                // All fields.
                (SqlType::Interval, Some(precision), _) => 0x7fff << 16 | precision,
                (_, Some(precision), _) => precision,
                _ => -1,
            }
        }
        _ => -1,
    }
}

/// `atttypmod` of a column.
pub fn column_modifier(column: &Column) -> i64 {
    let (plain, ty) = (modifier(column.assigned()), column.ty.element().unwrap_or(column.ty));
    match (column.declared.has_full_precision, ty) {
        (false, _) => plain,
        (true, SqlType::Interval) => plain & 0x7fff_0000 | 6,
        (true, _) => 6,
    }
}

/// The number of the collation that was declared, or else of the type's.
pub(super) fn collation_of(catalog: &Catalog, declared: Option<&String>, ty: SqlType) -> i64 {
    declared.map_or_else(|| collation(ty), |name| super::collations::number(catalog, name))
}

/// The collation of a type; 0: it has none.
pub(super) fn collation(ty: SqlType) -> i64 {
    match ty.element().unwrap_or(ty) {
        SqlType::Name => 950,
        SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_) => 100,
        _ => 0,
    }
}

/// All types' names by number, as `format_type` gives them without a modifier.
pub(super) fn type_names(catalog: &Catalog) -> BTreeMap<i64, String> {
    let mut all = BTreeMap::new();
    for it in BUILTIN {
        let name = if it.ty == SqlType::Char(None) { "character" } else { it.ty.base_name() };
        all.insert(it.number, name.to_owned());
        all.insert(it.array, format!("{name}[]"));
    }
    for it in built_in() {
        all.insert(it.oid, it.name.to_owned());
        all.insert(it.array_oid, it.array_name.to_owned());
    }
    all.extend(PSEUDO.map(|(number, name, _)| (number, name.to_owned())));
    for (number, name) in [(18, "\"char\""), (2249, "record"), (2287, "record[]"), (2276, "\"any\"")] {
        all.insert(number, name.to_owned());
    }
    for ty in catalog.types.values() {
        let name = shown_name(catalog, &ty.name);
        all.insert(oids::user_type(ty).1, format!("{name}[]"));
        all.insert(oids::user_type(ty).0, name);
    }
    let relations = catalog.tables.values().map(|it| (it.id.0, &it.name));
    for (id, name) in relations.chain(catalog.views.values().map(|it| (it.id, &it.name))) {
        let name = shown_name(catalog, name);
        all.insert(oids::array_type(id), format!("{name}[]"));
        all.insert(oids::row_type(id), name);
    }
    all
}

/// A user's type by its stored name. It needs its schema if a built-in type hides it.
fn shown_name(catalog: &Catalog, stored: &str) -> String {
    let own = names::last(stored);
    match BUILTIN.iter().any(|it| it.name == own) || TextBacked::named(own).is_some() {
        true => super::full_name(catalog, stored),
        false => super::visible_name(catalog, stored),
    }
}

/// The types that are there from the start, without arrays and ranges.
pub(super) fn plain_types() -> Vec<(i64, SqlType)> {
    let extras = built_in().filter(|it| !matches!(it.own, TextBacked::Range(_) | TextBacked::Multirange(_)));
    let extras = extras.map(|it| (it.oid, SqlType::TextBacked(it.own)));
    BUILTIN.iter().map(|it| (it.number, it.ty)).chain(extras).collect()
}

/// Numbers, schemas and names of types, as `pg_type` has them.
pub(super) fn short_names(catalog: &Catalog) -> Vec<(i64, String, String)> {
    let schemas = super::schemas(catalog);
    let parts = |row: Vec<Datum>| match row.as_slice() {
        [Datum::Int8(number), Datum::Text(name), Datum::Int8(schema), ..] => {
            let schema = schemas.iter().find(|it| it.0 == *schema)?;
            Some((*number, schema.1.clone(), (**name).to_owned()))
        }
        _ => None,
    };
    types(catalog).into_iter().filter_map(parts).collect()
}

/// The types whose values have functions of their own to read and write them, with what the names of those begin with.
pub(super) fn io_stems() -> impl Iterator<Item = (i64, String, SqlType)> {
    const PLAIN: [&str; 13] = [
        "bool", "bytea", "char", "name", "int8", "int2", "int4", "text", "float4", "float8", "bpchar",
        "varchar", "oid",
    ];
    const OF_KINDS: [(i64, &str); 8] = [
        (2249, "record"),
        (2276, "domain"),
        (2277, "anyarray"),
        (2287, "array"),
        (VOID_OID, "void"),
        (3500, "enum"),
        (3831, "range"),
        (4537, "multirange"),
    ];
    let stem = |name: &str| {
        if PLAIN.contains(&name) || name.starts_with("reg") { name.to_owned() } else { format!("{name}_") }
    };
    let own = BUILTIN.iter().map(move |it| (it.number, stem(it.name), it.ty));
    let extras =
        orrery_types::text_backed::ABOUT.iter().filter(|it| it.category != "R" && it.own != TextBacked::Void);
    let extras = extras.map(|it| {
        (
            it.oid,
            match it.own {
                TextBacked::Money => "cash_".to_owned(),
                TextBacked::Polygon => "poly_".to_owned(),
                TextBacked::Tid => "tid".to_owned(),
                _ => format!("{}_", it.short),
            },
            SqlType::TextBacked(it.own),
        )
    });
    let kinds = OF_KINDS.iter().map(|(family, stem)| (*family, format!("{stem}_"), SqlType::Unknown));
    own.chain(extras)
        .chain(kinds)
        .chain(VectorKind::ALL.map(|it| (it.oids().0, format!("{}_", it.name()), it.ty())))
}

/// A type's name with its modifier, as `format_type` gives it.
pub fn format_type(number: i64, name: &str, modifier: Option<i64>) -> String {
    let (plain, array) = name.strip_suffix("[]").map_or((name, ""), |plain| (plain, "[]"));
    let Some(modifier) = modifier.filter(|it| *it >= 0) else {
        // `char(n)` without its n is another type.
        let is_char = matches!(number, 1042 | 1014) && modifier.is_some();
        return format!("{}{array}", if is_char { "bpchar" } else { plain });
    };
    let digits = modifier - 4;
    match number {
        1043 | 1015 | 1042 | 1014 => format!("{plain}({digits}){array}"),
        1700 | 1231 => {
            let scale = ((digits & 0x7ff) ^ 1024) - 1024;
            format!("{plain}({},{scale}){array}", digits >> 16 & 0xffff)
        }
        1083 | 1114 | 1184 | 1183 | 1115 | 1185 | 1266 | 1270 => match plain.split_once(' ') {
            Some((first, rest)) => format!("{first}({modifier}) {rest}{array}"),
            None => format!("{plain}({modifier}){array}"),
        },
        1186 | 1187 if modifier >> 16 == 0x7fff => format!("{plain}({}){array}", modifier & 0xffff),
        1186 | 1187 if modifier >> 16 != 0 => {
            let has = |place: &usize| modifier >> 16 >> INTERVAL_BITS[*place] & 1 == 1;
            let (first, last) = ((0..6).find(has).unwrap_or(0), (0..6).rfind(has).unwrap_or(5));
            let digits = if modifier & 0xffff == 0xffff { 6 } else { modifier as u8 };
            let name = SqlType::Typmod(Typmod::interval(first, last, digits)).name();
            let precision = if modifier & 0xffff == 6 { "(6)" } else { "" };
            format!("{name}{precision}{array}")
        }
        1186 | 1187 | 1560..=1563 => format!("{plain}({modifier}){array}"),
        _ if VectorKind::ALL.iter().any(|it| number == it.oids().0 || number == it.oids().1) => {
            format!("{plain}({modifier}){array}")
        }
        _ => name.to_owned(),
    }
}

struct Row<'a> {
    number: i64,
    name: String,
    schema: i64,
    length: i16,
    kind: &'a str,
    category: &'a str,
    relation: i64,
    element: i64,
    array: i64,
    not_null: bool,
    base: i64,
    base_modifier: i64,
    collation: i64,
    default: Option<String>,
    owner: RoleId,
    acl: Datum,
}

fn row(row: Row<'_>) -> Vec<Datum> {
    vec![
        oid(row.number),
        text(row.name),
        oid(row.schema),
        oid(oids::role(row.owner)),
        Datum::Int2(row.length),
        Datum::Bool(row.length > 0 && row.length <= 8),
        text(row.kind),
        text(row.category),
        Datum::Bool(matches!(row.number, 16 | 25 | 701 | 1184 | 1186)),
        Datum::Bool(true),
        text(if [row.number, row.element].contains(&TextBacked::Box.about().oid) { ";" } else { "," }),
        oid(row.relation),
        oid(row.element),
        oid(row.array),
        Datum::Bool(row.not_null),
        oid(row.base),
        int4(row.base_modifier),
        int4(0),
        oid(row.collation),
        super::opt_text(row.default),
        row.acl,
    ]
}

fn types(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let plain = |number: i64, name: String, schema: i64| Row {
        number,
        name,
        schema,
        length: -1,
        kind: "b",
        category: "U",
        relation: 0,
        element: 0,
        array: 0,
        not_null: false,
        base: 0,
        base_modifier: -1,
        collation: 0,
        default: None,
        owner: RoleId::BUILT_IN,
        acl: Datum::Null,
    };
    let array = |number: i64, element: i64, name: &str, schema: i64, collation: i64| Row {
        category: "A",
        element,
        collation,
        ..plain(number, format!("_{name}"), schema)
    };
    let mut rows = Vec::new();
    for it in BUILTIN {
        let Builtin { number, array: of, name, ty, length, category } = *it;
        let collation = collation(ty);
        let own = plain(number, name.to_owned(), oids::PG_CATALOG);
        let element = match ty {
            SqlType::Array(Element::INT2_VECTOR) => 21,
            SqlType::Array(Element::OID_VECTOR) => 26,
            _ => 0,
        };
        rows.push(row(Row { length, category, element, array: of, collation, ..own }));
        rows.push(row(array(of, number, name, oids::PG_CATALOG, collation)));
    }
    for it in built_in() {
        let length = type_length(SqlType::TextBacked(it.own));
        let kind = kind_letter(it.own);
        let own = plain(it.oid, it.short.to_owned(), oids::PG_CATALOG);
        rows.push(row(Row { length, kind, category: it.category, array: it.array_oid, ..own }));
        rows.push(row(array(it.array_oid, it.oid, it.short, oids::PG_CATALOG, 0)));
    }
    let pseudo = |number, name: &str| Row {
        kind: "p",
        category: "P",
        ..plain(number, name.to_owned(), oids::PG_CATALOG)
    };
    rows.push(row(Row { array: 2287, ..pseudo(2249, "record") }));
    rows.push(row(Row { element: 2249, ..pseudo(2287, "_record") }));
    rows.extend(PSEUDO.map(|(number, name, length)| row(Row { length, ..pseudo(number, name) })));
    for ty in catalog.types.values() {
        let (number, schema) = (oids::user_type(ty).0, oids::schema(catalog, &ty.name));
        let name = names::last(&ty.name);
        let own = Row {
            array: oids::user_type(ty).1,
            owner: catalog.access.of(ty.id).owner,
            acl: super::access::acl(catalog, ty.id),
            ..plain(number, name.to_owned(), schema)
        };
        rows.push(row(match &ty.kind {
            UserTypeKind::Backed(of) => Row { kind: kind_letter(*of), category: of.about().category, ..own },
            UserTypeKind::Vector(_) => own,
            UserTypeKind::Enum(_) => Row { length: 4, kind: "e", category: "E", ..own },
            UserTypeKind::Composite(_) => {
                Row { kind: "c", category: "C", relation: oids::composite_relation(ty.id), ..own }
            }
            UserTypeKind::Domain(domain) => Row {
                length: type_length(domain.base),
                kind: "d",
                category: describe(domain.base).category,
                not_null: domain.not_null,
                base: domain.parent.map_or_else(|| type_oid(domain.base), oids::of),
                base_modifier: modifier(domain.base),
                collation: collation_of(catalog, domain.collation.as_ref(), domain.base),
                default: domain.default.as_ref().map(|it| print::expression(catalog, it, Style::Catalog)),
                ..own
            },
        }));
        rows.push(row(array(oids::user_type(ty).1, number, name, schema, 0)));
    }
    let tables = catalog.tables.values().filter(|it| super::relations::is_seen(catalog, &it.name));
    let relations = tables.map(|it| (it.id.0, &it.name));
    for (id, name) in relations.chain(super::relations::seen_views(catalog).map(|it| (it.id, &it.name))) {
        let own = plain(oids::row_type(id), names::last(name).to_owned(), oids::schema(catalog, name));
        let owner = catalog.access.of(id).owner;
        let of = array(oids::array_type(id), own.number, &own.name, own.schema, 0);
        rows.extend(
            [Row { kind: "c", category: "C", relation: oids::of(id), array: of.number, owner, ..own }, of]
                .map(row),
        );
    }
    rows
}

/// `typtype`
fn kind_letter(ty: TextBacked) -> &'static str {
    match ty {
        TextBacked::Range(_) => "r",
        TextBacked::Multirange(_) => "m",
        TextBacked::Cstring => "p",
        _ => "b",
    }
}

fn ranges(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let users = catalog
        .types
        .values()
        .filter_map(|it| if let UserTypeKind::Backed(own) = it.kind { Some(own) } else { None });
    let row = |own| {
        let TextBacked::Range(span) = own else { return None };
        let multirange = oids::text_backed(TextBacked::Multirange(span)).0;
        // Bounds compare by bytes, which a dump must say where that is not the database's order.
        let differs = span.element() == SqlType::Text && catalog.locale.rules.language.is_some();
        let order = if differs { super::collations::number(catalog, "C") } else { collation(span.element()) };
        Some([oids::text_backed(own).0, type_oid(span.element()), multirange, order].map(oid).to_vec())
    };
    built_in().map(|it| it.own).chain(users).filter_map(row).collect()
}

fn labels(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for ty in catalog.types.values() {
        let UserTypeKind::Enum(labels) = &ty.kind else { continue };
        for (place, label) in labels.iter().enumerate() {
            rows.push(vec![
                oid(oids::label(ty.id, place)),
                oid(oids::of(ty.id)),
                Datum::Float4(place as f32 + 1.0),
                text(label),
            ]);
        }
    }
    rows
}
