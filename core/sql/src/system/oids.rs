//! Numbers of objects. PostgreSQL's have 32 bits, and programs keep no more of them. Two objects of one system relation have different
//! ones.
//!
//! | from | whose |
//! |---|---|
//! | 16,384 | what users make: eight for each id |
//! | 2,000,000,000 | functions and operators that are there from the start |
//! | 2³¹ | parts of what users make: 4,096 for each of 2¹⁹ ids, then they come again |

use orrery_types::catalog::access::{self, RoleId};
use orrery_types::catalog::{Catalog, Table, UserType, UserTypeKind};
use orrery_types::names;
use orrery_types::text_backed::{Span, TextBacked};
use std::collections::BTreeMap;

/// The first number that is a user's object's.
pub const FIRST_USER: i64 = 16_384;
/// `pg_catalog`
pub const PG_CATALOG: i64 = 11;
/// `public`
pub const PUBLIC: i64 = 2_200;
/// `information_schema`
pub const INFORMATION_SCHEMA: i64 = 13_000;
/// `orrery`
pub const SYSTEM_VIEWS_SCHEMA: i64 = 13_003;
/// The first of the functions that are there from the start.
pub const BUILT_IN: i64 = 2_000_000_000;
/// The first of the functions that read and write values of types.
pub const OF_TYPES: i64 = 2_010_000_000;
/// The first of the built-in functions that only aggregates and operators name.
pub const SUPPORT_FUNCTIONS: i64 = 2_029_000_000;
/// The first of the casts: pg_dump takes those from [`FIRST_USER`] on for a user's.
pub const CASTS: i64 = 10_000;
/// The first of the operators.
pub const OPERATORS: i64 = 2_030_000_000;
/// The first of what is written in SQL.
const WRITTEN: i64 = 2_040_000_000;
/// The first of the built-in collations of languages.
pub const COLLATIONS: i64 = 2_050_000_000;
/// The first of the parts.
const PARTS: i64 = 1 << 31;
/// What the numbers of operator classes have above those of their types.
pub const CLASSES: i64 = 1 << 31;
/// `pg_authid`
pub const AUTHID: i64 = 1_260;
/// The built-in superuser.
pub const ROLE: i64 = 10;
/// The one database.
pub const DATABASE: i64 = 5;
/// The access method of indexes.
pub const BTREE: i64 = 403;
/// That of hash indexes.
pub const HASH: i64 = 405;
/// The others.
pub const GIST: i64 = 783;
pub const GIN: i64 = 2_742;
pub const BRIN: i64 = 3_580;
pub const SPGIST: i64 = 4_000;
/// Those of the extension `vector`.
pub const HNSW: i64 = 15_101;
pub const IVFFLAT: i64 = 15_102;
/// All of indexes, with their names.
pub const INDEX_METHODS: [(i64, &str); 8] = [
    (BTREE, "btree"),
    (HASH, "hash"),
    (GIST, "gist"),
    (GIN, "gin"),
    (BRIN, "brin"),
    (SPGIST, "spgist"),
    (HNSW, "hnsw"),
    (IVFFLAT, "ivfflat"),
];
/// That of tables.
pub const HEAP: i64 = 2;

pub fn method(kind: &orrery_types::catalog::IndexKind) -> i64 {
    INDEX_METHODS.iter().find(|it| it.1 == kind.name()).map_or(BTREE, |it| it.0)
}

/// The number of a table, a view, an index, a sequence, a type or a schema of this id.
pub fn of(id: u32) -> i64 {
    match id.checked_sub(super::texts::FIRST) {
        Some(place) => WRITTEN + i64::from(place),
        None => FIRST_USER + 8 * i64::from(id),
    }
}

/// The other way round.
pub fn id_of(number: i64) -> Option<u32> {
    let offset = number.checked_sub(FIRST_USER).filter(|it| it % 8 == 0)?;
    u32::try_from(offset / 8).ok()
}

/// The same where the id may be the database's, or that of `public`.
pub fn object(id: u32) -> i64 {
    match id {
        access::DATABASE => DATABASE,
        access::PUBLIC_SCHEMA => PUBLIC,
        id => of(id),
    }
}

/// That of a role; 0 for PUBLIC.
pub fn role(role: RoleId) -> i64 {
    if role.is_created() { of(role.0) } else { role.0.into() }
}

/// That of a part of a table or a type.
pub(super) fn part(of: u32, place: usize) -> i64 {
    PARTS + (i64::from(of) * 4_096 + place as i64) % PARTS
}

/// That of a table's primary key's index, which has no tree of its own.
pub fn primary_key(table: &Table) -> i64 {
    of(table.id.0) + 1
}

/// That of the row type of a table or a view. It is the relation's own, so that a row's type has a number without the catalog.
pub fn row_type(relation: u32) -> i64 {
    of(relation)
}

/// That of a composite type in `pg_class`.
pub fn composite_relation(ty: u32) -> i64 {
    of(ty) + 2
}

/// That of the array type of a user's type.
pub fn array_type(id: u32) -> i64 {
    of(id) + 3
}

/// Those of a text-backed type and of its array type. A value of a user's multirange knows only the id of the range.
pub fn text_backed(ty: TextBacked) -> (i64, i64) {
    match ty {
        TextBacked::Range(Span::User(span)) => (of(span.id()), array_type(span.id())),
        TextBacked::Multirange(Span::User(span)) => (of(span.id()) + 4, of(span.id()) + 5),
        _ => (ty.about().oid, ty.about().array_oid),
    }
}

/// Those of a type of the catalog and of its array type.
pub fn user_type(ty: &UserType) -> (i64, i64) {
    match ty.kind {
        UserTypeKind::Backed(own) => text_backed(own),
        UserTypeKind::Vector(kind) => kind.oids(),
        _ => (of(ty.id), array_type(ty.id)),
    }
}

/// That of the rule of a view.
pub fn rule(view: u32) -> i64 {
    of(view) + 4
}

/// That of the default of a column.
pub fn default(table: &Table, ordinal: usize) -> i64 {
    part(table.id.0, ordinal)
}

/// That of a check of a table or a domain, by its id.
pub fn check(of: u32, number: usize) -> i64 {
    part(of, number)
}

/// That of a table's foreign key.
pub fn foreign_key(table: &Table, number: usize) -> i64 {
    part(table.id.0, 2_048 + number)
}

/// That of the NOT NULL constraint of a column. Those count down, towards the foreign keys.
pub fn not_null(table: &Table, ordinal: usize) -> i64 {
    part(table.id.0, 4_095 - ordinal)
}

/// That of a label of an enum type.
pub fn label(ty: u32, place: usize) -> i64 {
    part(ty, place)
}

/// The relations of `orrery`, by number.
pub fn system_views() -> impl Iterator<Item = (i64, &'static super::SystemView)> {
    super::system_views()
        .filter(|it| it.schema == super::SYSTEM_VIEW_SCHEMA)
        .zip(SYSTEM_VIEWS_SCHEMA + 1..)
        .map(|it| (it.1, it.0))
}

/// The number of the schema that something of this stored name is in.
pub fn schema(catalog: &Catalog, stored: &str) -> i64 {
    match names::schema_of(stored) {
        Some(id) => of(id),
        None if catalog.temporary.as_ref().is_some_and(|prefix| stored.starts_with(&**prefix)) => 13_001,
        None if orrery_types::catalog::is_temporary(stored) => 13_002,
        None => PUBLIC,
    }
}

/// All relations: numbers and stored names.
pub fn relations(catalog: &Catalog) -> BTreeMap<i64, &str> {
    let mut all = BTreeMap::new();
    for table in catalog.tables.values() {
        all.insert(of(table.id.0), table.name.as_str());
        if let Some(name) = &table.primary_key_name {
            all.insert(primary_key(table), name);
        }
        for index in &table.indexes {
            all.insert(of(index.id()), &index.name);
        }
        for placeholder in &table.placeholder_indexes {
            all.insert(of(placeholder.id), &placeholder.name);
        }
    }
    let views = catalog.views.values().map(|view| (of(view.id), view.name.as_str()));
    let sequences = catalog.sequences.values().filter_map(|it| Some((of(it.id), it.name.as_deref()?)));
    for (number, name) in views.chain(sequences) {
        all.insert(number, name);
    }
    all
}
