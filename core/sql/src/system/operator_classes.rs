//! Operator classes. Whichever an index names, its entries are in the order of the type: in the locale C that holds for patterns, too.

use super::{BOOL, CatalogView, NAME, OID, oid, oids, text, types};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Name;
use orrery_types::catalog::DISTANCES;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::vector::VectorKind;
use orrery_types::{Reg, SqlType};
use std::sync::LazyLock;

pub(super) const VIEWS: &[CatalogView] = &[CatalogView {
    schema: "pg_catalog",
    name: "pg_opclass",
    columns: &[("oid", OID), ("opcmethod", OID), ("opcname", NAME), ("opcintype", OID), ("opcdefault", BOOL)],
    rows: |_| {
        let row = |it: &Class| {
            vec![oid(it.number), oid(it.method), text(&it.name), oid(it.input), Datum::Bool(it.is_default)]
        };
        ALL.iter().map(row).collect()
    },
}];

struct Class {
    number: i64,
    method: i64,
    name: String,
    /// The number of the type that it takes.
    input: i64,
    is_default: bool,
}

const ANY_ARRAY: i64 = 2277;
const ANY_ENUM: i64 = 3500;
const ANY_RANGE: i64 = 3831;
const ANY_MULTIRANGE: i64 = 4537;
const RECORD: i64 = 2249;
const TEXT: i64 = 25;
const BIT: i64 = 1560;
const BPCHAR: i64 = 1042;
const INET: i64 = 869;
const JSONB: i64 = 3802;
const INT4_ARRAY: i64 = 1007;
const CITEXT: i64 = 15_001;
const HSTORE: i64 = 15_003;

/// Those of `btree` and `hash` that are not the default of a type with their name: what the name begins with, the input, and whether
/// it is the default.
const ORDERED: [(&str, i64, bool); 12] = [
    ("array", ANY_ARRAY, true),
    ("enum", ANY_ENUM, true),
    ("range", ANY_RANGE, true),
    ("multirange", ANY_MULTIRANGE, true),
    ("record", RECORD, true),
    ("varchar", TEXT, false),
    ("cidr", INET, false),
    ("citext", CITEXT, true),
    ("citext_pattern", CITEXT, false),
    ("text_pattern", TEXT, false),
    ("varchar_pattern", TEXT, false),
    ("bpchar_pattern", BPCHAR, false),
];

/// Likewise of the other methods.
const OTHERS: [(i64, &str, i64, bool); 14] = [
    (oids::GIN, "array", ANY_ARRAY, true),
    (oids::GIN, "jsonb", JSONB, true),
    (oids::GIN, "jsonb_path", JSONB, false),
    (oids::GIN, "gin_trgm", TEXT, false),
    (oids::GIST, "gist_trgm", TEXT, false),
    (oids::GIN, "gin_hstore", HSTORE, true),
    (oids::GIST, "range", ANY_RANGE, true),
    (oids::GIST, "multirange", ANY_MULTIRANGE, true),
    (oids::GIST, "inet", INET, false),
    (oids::SPGIST, "range", ANY_RANGE, true),
    (oids::SPGIST, "text", TEXT, true),
    (oids::SPGIST, "inet", INET, true),
    (oids::BRIN, "range_inclusion", ANY_RANGE, true),
    (oids::BRIN, "inet_inclusion", INET, true),
];

/// Those of types whose numbers are in their own table.
const TEXT_BACKED: [(i64, &str, TextBacked, bool); 14] = [
    (oids::GIST, "point", TextBacked::Point, true),
    (oids::GIST, "box", TextBacked::Box, true),
    (oids::GIST, "circle", TextBacked::Circle, true),
    (oids::GIST, "poly", TextBacked::Polygon, true),
    (oids::GIST, "tsvector", TextBacked::Tsvector, true),
    (oids::GIST, "tsquery", TextBacked::Tsquery, true),
    (oids::GIST, "gist_hstore", TextBacked::Hstore, true),
    (oids::GIST, "gist_ltree", TextBacked::Ltree, true),
    (oids::GIST, "gist_cube", TextBacked::Cube, true),
    (oids::SPGIST, "quad_point", TextBacked::Point, true),
    (oids::SPGIST, "kd_point", TextBacked::Point, false),
    (oids::SPGIST, "box", TextBacked::Box, true),
    (oids::SPGIST, "poly", TextBacked::Polygon, true),
    (oids::BRIN, "box_inclusion", TextBacked::Box, true),
];

static ALL: LazyLock<Vec<Class>> = LazyLock::new(|| {
    let mut all: Vec<Class> = Vec::new();
    let mut add = |method, stem: &str, input, is_default| {
        // `pg_range` finds the default class of a type by the type's number.
        let place = if method == oids::BTREE && is_default { input } else { 100_000 + all.len() as i64 };
        all.push(Class {
            number: oids::CLASSES + place,
            method,
            name: format!("{stem}_ops"),
            input,
            is_default,
        });
    };
    for (number, ty) in types::plain_types() {
        if input_of(ty) != number
            || ty == SqlType::Json
            || matches!(ty, SqlType::TextBacked(kind) if !kind.has_order())
        {
            continue;
        }
        let name = types::short_name(ty);
        add(oids::BTREE, name, number, true);
        add(oids::HASH, name, number, true);
        if ty != SqlType::Jsonb {
            add(oids::GIN, name, number, true);
        }
        if ty != SqlType::Jsonb && !TEXT_BACKED.iter().any(|(_, _, kind, _)| ty == SqlType::TextBacked(*kind))
        {
            add(oids::GIST, &format!("gist_{name}"), number, true);
        }
        if !matches!(ty, SqlType::Bool | SqlType::Jsonb) {
            add(oids::BRIN, &format!("{name}_minmax"), number, number != INET);
            add(oids::BRIN, &format!("{name}_minmax_multi"), number, false);
            add(oids::BRIN, &format!("{name}_bloom"), number, false);
        }
    }
    for kind in orrery_types::vector::VectorKind::ALL {
        add(oids::BTREE, kind.name(), kind.oids().0, true);
    }
    for (stem, input, is_default) in ORDERED {
        add(oids::BTREE, stem, input, is_default);
        add(oids::HASH, stem, input, is_default);
    }
    OTHERS.into_iter().for_each(|(method, stem, input, is_default)| add(method, stem, input, is_default));
    for (method, stem, input) in vector_classes() {
        add(method, &stem, input, method == oids::IVFFLAT && stem == "vector_l2");
    }
    for (method, stem, kind, is_default) in TEXT_BACKED {
        add(method, stem, kind.about().oid, is_default);
    }
    add(oids::GIST, "gist__ltree", TextBacked::Ltree.about().array_oid, true);
    add(oids::GIST, "gist__int", INT4_ARRAY, true);
    add(oids::GIST, "gist__intbig", INT4_ARRAY, false);
    add(oids::GIN, "gin__int", INT4_ARRAY, false);
    all
});

/// Those of pgvector: method, stem and input type.
fn vector_classes() -> Vec<(i64, String, i64)> {
    let mut all = Vec::new();
    for (name, input) in VectorKind::ALL.map(|it| (it.name(), it.oids().0)).into_iter().chain([("bit", BIT)])
    {
        for (_, word) in
            DISTANCES.into_iter().filter(|it| matches!(it.1, "hamming" | "jaccard") == (input == BIT))
        {
            all.push((oids::HNSW, format!("{name}_{word}"), input));
            if name != "sparsevec" && !matches!(word, "l1" | "jaccard") {
                all.push((oids::IVFFLAT, format!("{name}_{word}"), input));
            }
        }
    }
    all
}

/// The input of the default class for a column of this type.
fn input_of(ty: SqlType) -> i64 {
    match ty {
        SqlType::Array(_) => ANY_ARRAY,
        SqlType::Enum(_) => ANY_ENUM,
        SqlType::Record(_) => RECORD,
        SqlType::TextBacked(TextBacked::Range(_)) => ANY_RANGE,
        SqlType::TextBacked(TextBacked::Multirange(_)) => ANY_MULTIRANGE,
        SqlType::TextBacked(TextBacked::Cidr) => INET,
        SqlType::Varchar(_) => TEXT,
        SqlType::Reg(_) => types::type_oid(SqlType::Reg(Reg::Oid)),
        other => types::type_oid(other),
    }
}

/// The number of the class with this name, or of the type's default one; 0 if there is none.
pub(super) fn number(method: i64, name: Option<&str>, ty: SqlType) -> i64 {
    let inputs = [input_of(ty), types::type_oid(ty)];
    let is_it = |class: &&Class| {
        name.map_or(class.is_default && inputs.contains(&class.input), |name| class.name == name)
    };
    ALL.iter().filter(|it| it.method == method).find(is_it).map_or(0, |it| it.number)
}

/// The name of a class as the catalog keeps it: `None` for the type's default. Errors: 42704; 42804 for a class of another type.
pub fn declared(method: i64, name: &Name, ty: SqlType) -> Result<Option<String>> {
    let Some(class) = ALL.iter().find(|it| it.method == method && it.name == name.text) else {
        let method = oids::INDEX_METHODS.iter().find(|it| it.0 == method).map_or("", |it| it.1);
        let message =
            format!("operator class \"{}\" does not exist for access method \"{method}\"", name.text);
        return Err(Error::new(SqlState::UNDEFINED_OBJECT, message));
    };
    if [input_of(ty), types::type_oid(ty)].contains(&class.input)
        || class.input == BIT && matches!(ty, SqlType::TextBacked(TextBacked::Varbit(_)))
        || extension_of(&class.name) == Some("pg_trgm") && ty == SqlType::TextBacked(TextBacked::Citext)
    {
        return Ok((!class.is_default).then(|| class.name.clone()));
    }
    // `name`, `"char"` and `text` have the same bytes here, but PostgreSQL would not take the class.
    if ty.base() == SqlType::Text && matches!(class.input, 18 | 19 | TEXT) {
        return Ok(None);
    }
    let message = format!("operator class \"{}\" does not accept data type {ty}", name.text);
    Err(Error::new(SqlState::DATATYPE_MISMATCH, message))
}

/// The classes that a definition may name and an extension brings, but for those of vectors.
pub(super) const OF_EXTENSIONS: [(&str, &str); 10] = [
    ("gin_trgm_ops", "pg_trgm"),
    ("gist_trgm_ops", "pg_trgm"),
    ("citext_pattern_ops", "citext"),
    ("gist_hstore_ops", "hstore"),
    ("gist_ltree_ops", "ltree"),
    ("gist__ltree_ops", "ltree"),
    ("gist_cube_ops", "cube"),
    ("gin__int_ops", "intarray"),
    ("gist__int_ops", "intarray"),
    ("gist__intbig_ops", "intarray"),
];

pub(crate) fn extension_of(class: &str) -> Option<&'static str> {
    OF_EXTENSIONS.into_iter().find(|(name, _)| *name == class).map(|(_, extension)| extension)
}
