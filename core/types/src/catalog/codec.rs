//! The byte format of catalog rows. All integers are little-endian; `str` is u32 length then UTF-8; `list` is
//! u32 count then the items; `opt` is u8 0 or 1 then the item; `bool` is u8 0 or 1; `bits` are several in a u8,
//! the first the lowest. Nothing may follow the last field. An expression or a query is a `str`: see [`crate::catalog::Definition`].
//!
//! ```text
//! type        u8 tag: 0 unknown, 1 boolean, 2 smallint, 3 integer, 4 bigint, 5 real, 6 double, 7 numeric,
//!             8 numeric(p,s) + u8 p + u8 s, 9 text, 10 varchar + opt u32, 11 bytea, 12 date, 13 timestamp,
//!             14 timestamptz, 15 interval, 16 uuid, …, 24 row + u32 id, 25 enum + u32 id, 27 own + u32 `TextBacked::code`,
//!             29 vector, 30 halfvec, 31 sparsevec, each + u32 dimensions or 0, 32 + u8 place in `Reg::NAMED`
//! table       u8 version = 2, u32 id, u32 tree, str name, u32 schema version, list column, list u32 primary key,
//!             opt str primary key name, opt u32 row-id sequence, list index, list check; version 1 ends here;
//!             list column more, list index more, list foreign key; version 2 ends here, version 3 has: list u32 parents,
//!             opt bound, opt (u8 strategy: 0 list, 1 range, 2 hash, list (str text, bool is column, type)), list u32 local columns;
//!             version 3 ends here, version 4 has: list (u32 id, str name, str text) of indexes without entries;
//!             version 4 ends here, version 5 has: list str options, bool unlogged, opt str replica identity, list u32 columns that
//!             the primary key includes, list str its options, then a declared column, a declared index and the bits "skips the
//!             check" and "skips actions" for each column, index and foreign key; versions 5 and 6 end here, version 7 has:
//!             bool captured; for each column bits virtual, and NO INHERIT, NOT VALID and redeclared of its NOT NULL, opt str name of that;
//!             for each index bits primary and WITHOUT OVERLAPS; for each check bool not enforced; for each foreign key bits not
//!             enforced and PERIOD, list opt str language; if it is partitioned, bits PostgreSQL's hash and presumed, and for each key opt str collation, opt str
//!             language and bool nondeterministic
//! decl. col.  opt str collation, bool precision 6, opt str storage, opt u32 statistics target
//! decl. index list (opt str collation, opt str operator class), list str options
//! extension   u8 version = 1, u32 id, str name, opt u32 schema
//! bound       u8 0 default; or u8 1, list datum; or u8 2, list edge from, list edge to; or u8 3, u32 modulus, u32 remainder
//! edge        u8 0 MINVALUE, 2 MAXVALUE; or u8 1, datum
//! column      str name, type, bool not null, opt str default, opt (bool always, u32 sequence)
//! index       u32 tree, str name, list (u32 ordinal, bits descending and other NULLs), kind, bits is constraint, NULLS NOT
//!             DISTINCT, DEFERRABLE, INITIALLY DEFERRED, and of NULLS NOT DISTINCT: entries are sound (not there: see
//!             [`crate::catalog::Entries`]), rows repeat; USING hash; sparse
//! kind        u8: 0 B-tree, 1 unique B-tree, 2 GIN, 3 exclusion constraint + str method + list str operators; before it may stand
//!             u8 7, u32 first tree, and then u8 6, bool automatic
//! check       str name, str expression
//! column more bits hidden, of a domain and virtual, u32 domain if so, opt str generated, datum of rows from before the column
//! index more  opt str predicate, list u32 included columns
//! foreign key str name, list u32 columns, u32 target table, list u32 target columns, bool match full, u8 on delete, u8 on
//!             update (0 no action, 1 restrict, 2 cascade, 3 set null, 4 set default), list u32 columns set on delete,
//!             bool deferrable, bool initially deferred
//! sequence    u8 version = 2, u32 id, i64 start, i64 increment, u32 cache; version 1 ends here; u32 value id, opt str name,
//!             type, i64 min, i64 max, bool cycle, opt (u32 owning table, u32 column), i64 last value, bool is called;
//!             i64 CACHE if that is not 1
//! view        u8 version = 2 of a materialized one, else 1, u32 id, str name, list (str name, str inner name, type), str text,
//!             list u32 depends; version 1 ends here; bool populated
//! user's type u8 version = 1, u32 id, str name, u8 kind: 0 enum + list str labels; 1 composite + list (str name, type, opt u32
//!             domain); 2 domain + type, bits not null and over a domain, u32 that domain if so, opt str default,
//!             list (str name, str check)
//! schema      u8 version = 1, u32 id, str name
//! function    u8 version = 1, u32 id, str name, list parameter, value type, bool set, str body,
//!             bits written as RETURN or ATOMIC and procedure, u8 volatility (0 immutable, 1 stable, 2 volatile), bool strict
//! parameter   opt str name, u8 mode (0 in, 1 out, 2 inout, 3 variadic, 4 column of a table), value type, opt str default
//! value type  u8 0, type; or u8 1, type, u32 domain; or u8 2, u8 place among `catalog::PSEUDO_TYPES`
//! statistics  u8 version = 2, u64 rows, u64 bytes, list column statistics; version 1 ends here; list (list u32 columns, f64 distinct)
//! column st.  f64 null fraction, f64 distinct, f64 width, list (datum, f64), list datum, f64 correlation
//! datum       u8 tag: 0 NULL, 1 boolean u8, 2 i16, 3 i32, 4 i64, 5 f32, 6 f64, 7 numeric (str of its wide form),
//!             9 text str, 11 bytea (u32 length, bytes), 12 date i32, 13 timestamp i64, 14 timestamptz i64,
//!             15 interval (i32 months, i32 days, i64 µs), 16 uuid (16 bytes)
//! ```

use super::{IndexKind, IndexOrigin};
use crate::catalog::{
    Check, CheckOption, Column, Definition, Entries, Identity, Index, IndexColumn, Inheritance, LiveRows,
    PlaceholderIndex, Table, View, ViewColumn,
};
use crate::datum::{Datum, Interval};
use crate::numeric::Numeric;
use crate::{Reg, SqlType, Typmod};
use orrery_base::{Error, Result, TreeId};

mod access;
mod comments;
mod constraints;
mod declared;
mod format_12;
mod functions;
mod inheritance;
mod names;
mod rules;
mod sequences;
mod statistics;
mod triggers;
mod types;

pub use access::{decode_role, decode_security, encode_role, encode_security};
pub use comments::{decode_comment, decode_commented, encode_comment, encode_commented};
pub use declared::{decode_extension, encode_extension};
pub use functions::{decode_function, encode_function};
pub use names::{implied_origin, looks_temporary};
pub use sequences::{decode_sequence, encode_sequence};
pub use statistics::{decode_statistics, encode_statistics};
pub use types::{
    decode_schema, decode_text_object, decode_type, encode_schema, encode_text_object, encode_type,
};

const VERSION: u8 = 1;
/// Of tables and sequences.
const VERSION_2: u8 = 2;
/// Of tables that others inherit from, or that inherit.
const VERSION_3: u8 = 3;
/// Of tables with indexes of methods that are not built.
const VERSION_4: u8 = 4;
/// Of tables with declarations that change nothing, or with foreign keys that are switched off.
const VERSION_5: u8 = 5;
/// The fields of version 5, of a captured table. An earlier release would write to it without logging the changes.
const VERSION_6: u8 = 6;
/// Of tables that [need format 12](Table::needs_format_12).
const VERSION_7: u8 = 7;
/// Comes before the kind of an index whose name implies another origin.
const STATES_ORIGIN: u8 = 6;
/// Comes before that, in an index that has been built anew.
const STATES_FIRST_TREE: u8 = 7;
/// The tag of `regclass` and the like.
const NAMED_OID: u8 = 32;
/// Ends the stored text of a placeholder index that has failed.
const FAILED_MARK: &str = " /* failed */";
/// Begins the name of a hidden column that belonged to a dropped index.
pub const OF_DROPPED_INDEX: &str = "........index.";

/// Encodes a table. Its statistics are stored in a row of their own.
pub fn encode_table(table: &Table) -> Vec<u8> {
    let Table {
        id,
        tree,
        name,
        schema_version,
        columns,
        primary_key,
        primary_key_name,
        row_id_sequence,
        indexes,
        checks,
        foreign_keys,
        inheritance,
        statistics: _,
        live_rows: _,
        placeholder_indexes,
        declared: _,
    } = table;
    let version = match () {
        () if table.needs_format_12() => VERSION_7,
        () if table.declared.is_captured => VERSION_6,
        () if declared::is_needed(table) => VERSION_5,
        () if !placeholder_indexes.is_empty() => VERSION_4,
        () if *inheritance != Inheritance::default() => VERSION_3,
        () => VERSION_2,
    };
    let mut out = Writer(vec![version]);
    out.u32(id.0);
    out.u32(tree.0);
    out.name(name);
    out.u32(*schema_version);
    out.list(columns, |out, column| {
        let Column {
            name,
            ty: _,
            modifier: _,
            domain: _,
            not_null,
            default,
            identity,
            generated: _,
            hidden: _,
            is_virtual: _,
            is_of_dropped_index,
            missing: _,
            declared: _,
        } = column;
        debug_assert!(!is_of_dropped_index || name.starts_with(OF_DROPPED_INDEX));
        out.str(name);
        out.ty(column.assigned());
        out.bool(*not_null);
        out.opt(default.as_ref(), Writer::definition);
        out.opt(identity.as_ref(), |out, identity| {
            out.bool(identity.always);
            out.u32(identity.sequence);
        });
    });
    out.list(primary_key, |out, ordinal| out.u32(*ordinal as u32));
    out.opt(primary_key_name.as_ref(), |out, name| out.name(name));
    out.opt(row_id_sequence.as_ref(), |out, sequence| out.u32(*sequence));
    out.list(indexes, encode_index);
    out.list(checks, encode_check);
    constraints::encode(&mut out, columns, indexes, foreign_keys);
    if version >= VERSION_3 {
        inheritance::encode(&mut out, inheritance);
    }
    if version >= VERSION_4 {
        out.list(placeholder_indexes, |out, placeholder| {
            out.u32(placeholder.id);
            out.name(&placeholder.name);
            out.str(
                &[placeholder.text.as_str(), if placeholder.has_failed { FAILED_MARK } else { "" }].concat(),
            );
        });
    }
    if version >= VERSION_5 {
        declared::encode(&mut out, table);
    }
    if version >= VERSION_7 {
        format_12::encode(&mut out, table);
    }
    out.0
}

fn encode_index(out: &mut Writer, index: &Index) {
    let Index {
        tree,
        name,
        columns,
        unique,
        nulls_equal,
        timing: (deferrable, deferred),
        is_constraint,
        predicate: _,
        include: _,
        entries,
        kind,
        is_sparse,
        origin,
        limits_keys: _,
        first_tree,
        declared: _,
    } = index;
    out.u32(tree.0);
    out.name(name);
    out.list(columns, |out, column| {
        out.u32(column.ordinal as u32);
        out.bits(&[column.descending, column.other_nulls]);
    });
    if let Some(TreeId(first_tree)) = first_tree {
        out.0.push(STATES_FIRST_TREE);
        out.u32(*first_tree);
    }
    if *origin != implied_origin(index) {
        out.0.push(STATES_ORIGIN);
        out.bool(index.is_automatic());
    }
    match kind {
        IndexKind::BTree | IndexKind::Hash => out.bool(*unique),
        IndexKind::Gin => out.0.push(2),
        IndexKind::Hnsw => out.0.push(4),
        IndexKind::IvfFlat => out.0.push(5),
        IndexKind::Gist => out.0.push(8),
        IndexKind::SpGist => out.0.push(9),
        IndexKind::Brin => out.0.push(10),
        IndexKind::Exclusion { method, operators } => {
            out.0.push(3);
            out.str(method);
            out.list(operators, |out, it| out.str(it));
        }
    }
    let is_marked = *nulls_equal != (*entries == Entries::Unchecked);
    let is_repeated = *entries == Entries::Repeated;
    let flags = [
        *is_constraint,
        *nulls_equal,
        *deferrable,
        *deferred,
        is_marked,
        is_repeated,
        *kind == IndexKind::Hash,
        *is_sparse,
    ];
    out.bits(&flags);
}

/// The other way round; XX001 for bytes that are no table.
pub fn decode_table(bytes: &[u8]) -> Result<Table> {
    let (mut input, version) = match bytes.split_first() {
        Some((&version @ (VERSION_3..=VERSION_7), rest)) => (Reader(rest), version),
        _ => Reader::versioned(bytes)?,
    };
    let mut table = Table {
        id: TreeId(input.u32()?),
        tree: TreeId(input.u32()?),
        name: input.name()?,
        schema_version: input.u32()?,
        columns: input.list(|input| {
            let (name, ty) = (input.str()?, input.ty()?);
            Ok(Column {
                not_null: input.bool()?,
                default: input.opt(Reader::definition)?,
                identity: input
                    .opt(|input| Ok(Identity { always: input.bool()?, sequence: input.u32()? }))?,
                ..Column::new(&name, ty)
            })
        })?,
        primary_key: input.list(|input| Ok(input.u32()? as usize))?,
        primary_key_name: input.opt(Reader::name)?,
        row_id_sequence: input.opt(Reader::u32)?,
        indexes: input.list(decode_index)?,
        checks: input.list(decode_check)?,
        foreign_keys: Vec::new(),
        inheritance: Inheritance::default(),
        statistics: None,
        live_rows: LiveRows::default(),
        placeholder_indexes: Vec::new(),
        declared: Default::default(),
    };
    if version >= VERSION_2 {
        constraints::decode(&mut input, &mut table)?;
    }
    if version >= VERSION_3 {
        table.inheritance = inheritance::decode(&mut input)?;
    }
    if version >= VERSION_4 {
        table.placeholder_indexes = input.list(|input| {
            let id = input.u32()?;
            let name = input.name()?;
            let stored = input.str()?;
            let text = stored.strip_suffix(FAILED_MARK).unwrap_or(&stored).to_owned();
            Ok(PlaceholderIndex { id, name, has_failed: text.len() < stored.len(), text })
        })?;
    }
    if version >= VERSION_5 {
        declared::decode(&mut input, &mut table)?;
        table.declared.is_captured = version == VERSION_6;
    }
    if version >= VERSION_7 {
        format_12::decode(&mut input, &mut table)?;
    }
    input.end()?;
    if table.primary_key.is_empty() {
        // Their entries were always made in one way.
        let is_of_nulls = |index: &&mut Index| index.entries == Entries::Unchecked && index.nulls_equal;
        let unchecked = table.indexes.iter_mut().filter(is_of_nulls);
        unchecked.for_each(|index| index.entries = Entries::Sound);
    }
    let count = table.columns.len();
    let ordinals = table.indexes.iter().flat_map(|index| index.columns.iter().map(|column| column.ordinal));
    let referencing = table.foreign_keys.iter().flat_map(|key| key.columns.iter().copied());
    if table.primary_key.iter().copied().chain(ordinals).chain(referencing).any(|ordinal| ordinal >= count) {
        return Err(damaged());
    }
    Ok(table)
}

fn encode_check(out: &mut Writer, check: &Check) {
    let Check { name, expression, unchecked, no_inherit, inherited, not_enforced: _ } = check;
    // Marks that no name begins with.
    let marks = [(*unchecked, UNCHECKED), (*no_inherit, NO_INHERIT), (*inherited, INHERITED)];
    let mut marked: String = marks.iter().filter(|it| it.0).map(|it| it.1).collect();
    marked.push_str(&names::encoded(name));
    out.str(&marked);
    out.definition(expression);
}

fn decode_index(input: &mut Reader<'_>) -> Result<Index> {
    let (tree, name) = (TreeId(input.u32()?), input.name()?);
    let columns = input.list(|input| {
        let ordinal = input.u32()? as usize;
        let [descending, other_nulls] = input.bits()?;
        Ok(IndexColumn { ordinal, descending, other_nulls })
    })?;
    let mut tag = input.u8()?;
    let mut first_tree = None;
    if tag == STATES_FIRST_TREE {
        first_tree = Some(TreeId(input.u32()?));
        tag = input.u8()?;
    }
    let mut origin = None;
    if tag == STATES_ORIGIN {
        origin = Some(if input.bool()? { IndexOrigin::Tuning } else { IndexOrigin::User });
        tag = input.u8()?;
    }
    let (unique, kind) = match tag {
        unique @ (0 | 1) => (unique == 1, IndexKind::BTree),
        2 => (false, IndexKind::Gin),
        3 => (false, IndexKind::Exclusion { method: input.str()?, operators: input.list(Reader::str)? }),
        4 => (false, IndexKind::Hnsw),
        5 => (false, IndexKind::IvfFlat),
        8 => (false, IndexKind::Gist),
        9 => (false, IndexKind::SpGist),
        10 => (false, IndexKind::Brin),
        _ => return Err(damaged()),
    };
    let [is_constraint, nulls_equal, deferrable, deferred, is_marked, is_repeated, hash, is_sparse] =
        input.bits()?;
    let kind = if hash { IndexKind::Hash } else { kind };
    let entries = match (nulls_equal, is_marked, is_repeated) {
        (true, false, _) | (false, true, _) => Entries::Unchecked,
        (_, _, true) => Entries::Repeated,
        _ => Entries::Sound,
    };
    let index = Index {
        tree,
        name,
        columns,
        unique,
        nulls_equal,
        timing: (deferrable, deferred),
        is_constraint,
        predicate: None,
        include: Vec::new(),
        entries,
        kind,
        is_sparse,
        origin: IndexOrigin::User,
        limits_keys: false,
        first_tree,
        declared: Default::default(),
    };
    Ok(Index { origin: origin.unwrap_or_else(|| implied_origin(&index)), ..index })
}

fn decode_check(input: &mut Reader<'_>) -> Result<Check> {
    let (name, expression) = (input.str()?, input.definition()?);
    let mut own = name.as_str();
    let mut is_marked = |mark: char| match own.strip_prefix(mark) {
        Some(rest) => {
            own = rest;
            true
        }
        None => false,
    };
    let (unchecked, no_inherit) = (is_marked(UNCHECKED), is_marked(NO_INHERIT));
    let inherited = is_marked(INHERITED);
    Ok(Check {
        name: names::decoded(own.to_owned()),
        expression,
        unchecked,
        no_inherit,
        inherited,
        not_enforced: false,
    })
}

/// What the stored name of a CHECK begins with that is NOT VALID.
const UNCHECKED: char = '\u{3}';
/// And, after that mark, that of a CHECK that is NO INHERIT.
const NO_INHERIT: char = '\u{4}';
/// And of one that the table has of a parent.
const INHERITED: char = '\u{5}';

/// Encodes a view.
pub fn encode_view(view: &View) -> Vec<u8> {
    let View { id, name, columns, query, depends, materialized, check_option } = view;
    let is_plain = materialized.is_none() && check_option.is_none();
    let mut out = Writer(vec![if is_plain { VERSION } else { VERSION_2 }]);
    out.u32(*id);
    out.name(name);
    out.list(columns, |out, column| {
        out.str(&column.name);
        out.str(&column.inner_name);
        out.ty(column.ty);
    });
    out.definition(query);
    out.list(depends, |out, id| out.u32(*id));
    match (materialized, check_option) {
        (Some(populated), _) => out.bool(*populated),
        (None, Some(CheckOption::Local)) => out.0.push(2),
        (None, Some(CheckOption::Cascaded)) => out.0.push(3),
        (None, None) => {}
    }
    out.0
}

/// The other way round; XX001 for bytes that are no view.
pub fn decode_view(bytes: &[u8]) -> Result<View> {
    let (mut input, version) = Reader::versioned(bytes)?;
    let mut view = View {
        id: input.u32()?,
        name: input.name()?,
        columns: input
            .list(|input| Ok(ViewColumn { name: input.str()?, inner_name: input.str()?, ty: input.ty()? }))?,
        query: input.definition()?,
        depends: input.list(Reader::u32)?,
        materialized: None,
        check_option: None,
    };
    if version == VERSION_2 {
        match input.u8()? {
            populated @ (0 | 1) => view.materialized = Some(populated == 1),
            2 => view.check_option = Some(CheckOption::Local),
            3 => view.check_option = Some(CheckOption::Cascaded),
            _ => return Err(damaged()),
        }
    }
    input.end()?;
    Ok(view)
}

struct Writer(Vec<u8>);

impl Writer {
    fn bool(&mut self, value: bool) {
        self.0.push(u8::from(value));
    }

    /// Truths in one byte, the first in its lowest bit.
    fn bits(&mut self, values: &[bool]) {
        self.0.push(values.iter().rev().fold(0, |bits, &value| bits << 1 | u8::from(value)));
    }

    fn u32(&mut self, value: u32) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    fn u64(&mut self, value: u64) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    fn i64(&mut self, value: i64) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    fn f64(&mut self, value: f64) {
        self.0.extend_from_slice(&value.to_bits().to_le_bytes());
    }

    fn bytes(&mut self, value: &[u8]) {
        self.u32(value.len() as u32);
        self.0.extend_from_slice(value);
    }

    fn str(&mut self, value: &str) {
        self.bytes(value.as_bytes());
    }

    fn definition(&mut self, value: &Definition) {
        self.str(&value.encode());
    }

    fn list<T>(&mut self, items: &[T], mut item: impl FnMut(&mut Self, &T)) {
        self.u32(items.len() as u32);
        for it in items {
            item(self, it);
        }
    }

    fn ordinals(&mut self, ordinals: &[usize]) {
        self.list(ordinals, |out, ordinal| out.u32(*ordinal as u32));
    }

    fn opt<T>(&mut self, value: Option<&T>, item: impl FnOnce(&mut Self, &T)) {
        self.bool(value.is_some());
        if let Some(value) = value {
            item(self, value);
        }
    }

    fn ty(&mut self, ty: SqlType) {
        if let Some(place) = Reg::NAMED.iter().position(|&kind| ty == SqlType::Reg(kind)) {
            return self.0.extend([NAMED_OID, place as u8]);
        }
        let tag = ty.tag();
        self.0.push(tag);
        match ty {
            SqlType::Decimal { precision, scale } => self.0.extend_from_slice(&[precision, scale]),
            SqlType::Varchar(limit) | SqlType::Char(limit) => {
                self.opt(limit.as_ref(), |out, limit| out.u32(*limit));
            }
            SqlType::Array(element) => self.ty(element.ty()),
            SqlType::Record(id) | SqlType::Enum(id) => self.u32(id),
            SqlType::TextBacked(own) => self.u32(own.code()),
            SqlType::Vector(_, dimensions) => self.u32(dimensions.map_or(0, Into::into)),
            SqlType::Typmod(typmod) => {
                let (tag, precision, scale) = typmod.parts();
                self.0.push(tag);
                self.0.extend_from_slice(&precision.to_le_bytes());
                self.0.extend_from_slice(&scale.to_le_bytes());
            }
            _ => {}
        }
    }

    fn datum(&mut self, value: &Datum) {
        let mut fixed = |tag: u8, bytes: &[u8]| {
            self.0.push(tag);
            self.0.extend_from_slice(bytes);
        };
        match value {
            Datum::Null => fixed(0, &[]),
            Datum::Bool(value) => fixed(1, &[u8::from(*value)]),
            Datum::Int2(value) => fixed(2, &value.to_le_bytes()),
            Datum::Int4(value) => fixed(3, &value.to_le_bytes()),
            Datum::Int8(value) => fixed(4, &value.to_le_bytes()),
            Datum::Float4(value) => fixed(5, &value.to_bits().to_le_bytes()),
            Datum::Float8(value) => fixed(6, &value.to_bits().to_le_bytes()),
            Datum::Date(value) => fixed(12, &value.to_le_bytes()),
            Datum::Timestamp(value) => fixed(13, &value.to_le_bytes()),
            Datum::Timestamptz(value) => fixed(14, &value.to_le_bytes()),
            Datum::Uuid(value) => fixed(16, value),
            Datum::Time(value) => fixed(17, &value.to_le_bytes()),
            Datum::Jsonb(value) => {
                self.0.push(20);
                self.bytes(value.as_bytes());
            }
            Datum::Array(value) => {
                self.0.push(21);
                self.bytes(&value.encode());
            }
            Datum::Record(value) => {
                self.0.push(24);
                self.bytes(&value.encode());
            }
            Datum::Interval(Interval { months, days, micros }) => {
                fixed(15, &months.to_le_bytes());
                self.0.extend_from_slice(&days.to_le_bytes());
                self.0.extend_from_slice(&micros.to_le_bytes());
            }
            Datum::Numeric(value) => {
                self.0.push(7);
                self.bytes(&value.to_wide());
            }
            Datum::Text(value) => {
                self.0.push(9);
                self.str(value);
            }
            Datum::Bytea(value) => {
                self.0.push(11);
                self.bytes(value);
            }
        }
    }
}

struct Reader<'a>(&'a [u8]);

#[cold]
fn damaged() -> Error {
    Error::corrupt("a catalog row cannot be read")
}

impl<'a> Reader<'a> {
    /// Over a row; its version must be ours.
    fn new(bytes: &'a [u8]) -> Result<Self> {
        let mut input = Reader(bytes);
        let version = input.u8()?;
        if version != VERSION {
            return Err(Error::corrupt(format!("a catalog row has the unknown version {version}")));
        }
        Ok(input)
    }

    /// Over a row of any version we know, with that version.
    fn versioned(bytes: &'a [u8]) -> Result<(Self, u8)> {
        let mut input = Reader(bytes);
        match input.u8()? {
            version @ (VERSION | VERSION_2) => Ok((input, version)),
            version => Err(Error::corrupt(format!("a catalog row has the unknown version {version}"))),
        }
    }

    fn ordinals(&mut self) -> Result<Vec<usize>> {
        self.list(|input| Ok(input.u32()? as usize))
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8]> {
        if self.0.len() < len {
            return Err(damaged());
        }
        let (taken, rest) = self.0.split_at(len);
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("take gives the length asked for"))
    }

    fn end(&self) -> Result<()> {
        if self.0.is_empty() { Ok(()) } else { Err(damaged()) }
    }

    fn u8(&mut self) -> Result<u8> {
        Ok(self.array::<1>()?[0])
    }

    fn bits<const N: usize>(&mut self) -> Result<[bool; N]> {
        let bits = self.u8()?;
        if u16::from(bits) >> N != 0 {
            return Err(damaged());
        }
        Ok(std::array::from_fn(|place| bits >> place & 1 != 0))
    }

    fn bool(&mut self) -> Result<bool> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(damaged()),
        }
    }

    fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_le_bytes)
    }

    fn i32(&mut self) -> Result<i32> {
        self.array().map(i32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }

    fn i64(&mut self) -> Result<i64> {
        self.array().map(i64::from_le_bytes)
    }

    fn f64(&mut self) -> Result<f64> {
        self.array().map(|bytes| f64::from_bits(u64::from_le_bytes(bytes)))
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let len = self.u32()? as usize;
        self.take(len)
    }

    fn definition(&mut self) -> Result<Definition> {
        Ok(Definition::decode(&self.str()?))
    }

    fn str(&mut self) -> Result<String> {
        String::from_utf8(self.bytes()?.to_vec()).map_err(|_| damaged())
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let count = self.u32()?;
        // A damaged count must not reserve memory: each item takes at least a byte.
        if count as usize > self.0.len() {
            return Err(damaged());
        }
        (0..count).map(|_| item(self)).collect()
    }

    fn opt<T>(&mut self, item: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        if self.bool()? { item(self).map(Some) } else { Ok(None) }
    }

    fn ty(&mut self) -> Result<SqlType> {
        Ok(match self.u8()? {
            8 => {
                let [precision, scale] = self.array()?;
                if !(1..=38).contains(&precision) || scale > precision {
                    return Err(damaged());
                }
                SqlType::Decimal { precision, scale }
            }
            10 => SqlType::Varchar(self.opt(Reader::u32)?),
            18 => SqlType::Char(self.opt(Reader::u32)?),
            21 => {
                // Nobody writes arrays of arrays: a damaged byte must not go deep.
                let element = if self.0.first() == Some(&21) { None } else { Some(self.ty()?) };
                element.and_then(|element| element.array()).ok_or_else(damaged)?
            }
            23 => {
                let [tag] = self.array()?;
                let (precision, scale) =
                    (u16::from_le_bytes(self.array()?), i16::from_le_bytes(self.array()?));
                SqlType::Typmod(Typmod::of_parts(tag, precision, scale).ok_or_else(damaged)?)
            }
            NAMED_OID => SqlType::Reg(*Reg::NAMED.get(usize::from(self.u8()?)).ok_or_else(damaged)?),
            24 => SqlType::Record(self.u32()?),
            25 => SqlType::Enum(self.u32()?),
            27 => {
                SqlType::TextBacked(crate::text_backed::TextBacked::of_code(self.u32()?).ok_or_else(damaged)?)
            }
            tag => match SqlType::of_tag(tag).ok_or_else(damaged)? {
                SqlType::Vector(kind, _) => SqlType::Vector(kind, std::num::NonZeroU32::new(self.u32()?)),
                ty => ty,
            },
        })
    }

    fn datum(&mut self) -> Result<Datum> {
        Ok(match self.u8()? {
            0 => Datum::Null,
            1 => Datum::Bool(self.bool()?),
            2 => Datum::Int2(i16::from_le_bytes(self.array()?)),
            3 => Datum::Int4(self.i32()?),
            4 => Datum::Int8(self.i64()?),
            5 => Datum::Float4(f32::from_bits(self.u32()?)),
            6 => Datum::Float8(self.f64()?),
            7 => Datum::Numeric(Numeric::from_wide(self.bytes()?).ok_or_else(damaged)?),
            9 => Datum::Text(self.str()?.into()),
            11 => Datum::Bytea(self.bytes()?.into()),
            12 => Datum::Date(self.i32()?),
            13 => Datum::Timestamp(self.i64()?),
            14 => Datum::Timestamptz(self.i64()?),
            15 => Datum::Interval(Interval { months: self.i32()?, days: self.i32()?, micros: self.i64()? }),
            16 => Datum::Uuid(self.array()?),
            17 => Datum::Time(self.i64()?),
            20 => Datum::Jsonb(self.str()?.into()),
            21 => {
                let array = crate::array::ArrayValue::decode(self.bytes()?).map_err(|_| damaged())?;
                Datum::Array(std::sync::Arc::new(array))
            }
            24 => {
                let record = crate::record::RecordValue::decode(self.bytes()?).map_err(|_| damaged())?;
                Datum::Record(std::sync::Arc::new(record))
            }
            _ => return Err(damaged()),
        })
    }
}

/// For messages between nodes.
macro_rules! stored_as_in_catalog {
    ($($name:ty: $write:expr, $read:ident;)*) => {$(
        impl orrery_base::codec::Stored for $name {
            fn put(&self, out: &mut Vec<u8>) {
                let mut writer = Writer(std::mem::take(out));
                $write(&mut writer, self);
                *out = writer.0;
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                let mut reader = Reader(input);
                reader.$read().ok().inspect(|_| *input = reader.0)
            }
        }
    )*};
}

stored_as_in_catalog! {
    SqlType: |out: &mut Writer, it: &SqlType| out.ty(it.as_numbers()), ty;
    Datum: Writer::datum, datum;
}

#[cfg(test)]
mod tests;
