//! Functions: those that users defined, and in `pg_proc` those that are there from the start.

use super::{
    BOOL, CatalogView, INT2, NAME, OID, OID_VECTOR, OIDS, TEXT, TEXTS, access, int2, oid, oid_vector, oids,
    relations, text, type_oid,
};
use crate::bind::print::{self, Style};
use orrery_expr::functions::{self, ResultType, Volatility};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::declared::Extension;
use orrery_types::catalog::{Catalog, Function, FunctionParameter, ParameterMode, Pseudo, ValueType};
use orrery_types::datum::Datum;
use orrery_types::names;
use std::sync::Arc;

pub(super) const VIEWS: &[CatalogView] = &[CatalogView {
    schema: "pg_catalog",
    name: "pg_proc",
    columns: &[
        ("oid", OID),
        ("proname", NAME),
        ("pronamespace", OID),
        ("proowner", OID),
        ("prokind", TEXT),
        ("prosecdef", BOOL),
        ("proleakproof", BOOL),
        ("proisstrict", BOOL),
        ("proretset", BOOL),
        ("provolatile", TEXT),
        ("proparallel", TEXT),
        ("pronargs", INT2),
        ("pronargdefaults", INT2),
        ("prorettype", OID),
        ("proargtypes", OID_VECTOR),
        ("proallargtypes", OIDS),
        ("proargmodes", TEXTS),
        ("proargnames", TEXTS),
        ("proargdefaults", TEXT),
        ("prosrc", TEXT),
        ("proconfig", TEXTS),
        ("proacl", TEXTS),
        ("prolang", OID),
        ("procost", SqlType::Float4),
        ("prorows", SqlType::Float4),
    ],
    rows: functions,
}];

fn seen(catalog: &Catalog) -> impl Iterator<Item = &Arc<Function>> {
    catalog.functions.values().filter(|it| it.is_routine() && relations::is_seen(catalog, &it.name))
}

pub(super) fn number_of(catalog: &Catalog, ty: ValueType) -> i64 {
    match ty {
        ValueType::Plain(ty) => type_oid(ty),
        ValueType::Domain(ty, id) => super::declared_oid(catalog, ty, Some(id)),
        ValueType::Pseudo(pseudo) => match pseudo {
            Pseudo::AnyElement => 2283,
            Pseudo::AnyArray => 2277,
            Pseudo::AnyNonArray => 2776,
            Pseudo::AnyEnum => 3500,
            Pseudo::AnyCompatible => 5077,
            Pseudo::AnyCompatibleArray => 5078,
            Pseudo::AnyCompatibleNonArray => 5079,
            Pseudo::Record => 2249,
            Pseudo::Void => 2278,
            Pseudo::Trigger => 2279,
            Pseudo::AnyRange => 3831,
            Pseudo::AnyMultirange => 4537,
            Pseudo::AnyCompatibleRange => 5080,
            Pseudo::AnyCompatibleMultirange => 4538,
        },
    }
}

/// What it gives; a row of its own is `record`.
fn result(function: &Function) -> ValueType {
    if function.outputs().len() > 1 { ValueType::Pseudo(Pseudo::Record) } else { function.value_type() }
}

fn functions(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |function: &Arc<Function>| {
        let inputs = function.inputs();
        let all_of = |is_told: bool, ty: SqlType, of: &dyn Fn(&FunctionParameter) -> Datum| match is_told {
            true => Datum::Array(ArrayValue::of(ty, function.parameters.iter().map(of).collect()).into()),
            false => Datum::Null,
        };
        let defaults: Vec<String> = inputs
            .iter()
            .flat_map(|it| &it.default)
            .map(|it| print::expression(catalog, it, Style::Catalog))
            .collect();
        let has_outputs = !function.outputs().is_empty();
        let has_names = function.parameters.iter().any(|it| it.name.is_some());
        vec![
            oid(oids::of(function.id)),
            text(names::last(&function.name)),
            oid(oids::schema(catalog, &function.name)),
            access::owner(catalog, function.id),
            text(&function.word()[..1]),
            Datum::Bool(catalog.access.of(function.id).is_definer),
            Datum::Bool(false),
            Datum::Bool(function.strict),
            Datum::Bool(function.is_set),
            text(letter(function.volatility)),
            text(&function.hints.parallel.word()[..1]),
            int2(inputs.len()),
            int2(inputs.iter().filter(|it| it.default.is_some()).count()),
            oid(number_of(catalog, result(function))),
            oid_vector(inputs.iter().map(|it| number_of(catalog, it.ty))),
            all_of(has_outputs, SqlType::Int8, &|it| oid(number_of(catalog, it.ty))),
            all_of(has_outputs, SqlType::Text, &|it| text(mode(it.mode))),
            all_of(has_names, SqlType::Text, &|it| text(it.name.as_deref().unwrap_or_default())),
            super::opt_text((!defaults.is_empty()).then(|| defaults.join(", "))),
            text(if function.is_standard { "" } else { function.body.code() }),
            access::function_settings(catalog.access.of(function.id), &function.settings),
            access::acl(catalog, function.id),
            oid(if function.language == orrery_types::catalog::Language::Sql { 14 } else { 13563 }),
            Datum::Float4(function.hints.cost),
            Datum::Float4(if function.is_set { function.hints.rows } else { 0.0 }),
        ]
    };
    seen(catalog)
        .map(row)
        .chain(
            system_rows(catalog)
                .map(|row| [row, vec![Datum::Null, Datum::Float4(1.0), Datum::Float4(0.0)]].concat()),
        )
        .collect()
}

/// A function that is there from the start. The numbers are not PostgreSQL's.
pub(super) struct SystemFunction {
    /// The extension that it belongs to, if that was created.
    pub(super) extension: Option<Extension>,
    pub(super) number: i64,
    pub(super) name: String,
    kind: &'static str,
    pub(super) args: Vec<ValueType>,
    pub(super) result: ValueType,
    strict: bool,
    volatility: Volatility,
}

pub(super) fn value_type(ty: SqlType) -> ValueType {
    match ty {
        SqlType::Unknown => ValueType::Pseudo(Pseudo::AnyElement),
        ty if ty == SqlType::ANY_ARRAY => ValueType::Pseudo(Pseudo::AnyArray),
        ty => ValueType::Plain(ty),
    }
}

/// All of them.
pub(super) fn of_system(catalog: &Catalog) -> impl Iterator<Item = SystemFunction> {
    let is_called =
        |name: &&str| name.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'_');
    let rows = functions::names().into_iter().filter(is_called).flat_map(|name| {
        let plain =
            functions::scalars(name).iter().map(|it| ("f", it.args, it.result, it.strict, it.volatility));
        let aggregates = functions::aggregates(name).iter();
        let aggregates = aggregates.map(|it| ("a", it.args, it.result, false, Volatility::Immutable));
        plain.chain(aggregates).map(|overload| (name, None, overload)).collect::<Vec<_>>()
    });
    let of_extensions = functions::extensions::all()
        .filter(move |(_, function)| is_called(&function.name))
        .map(|(extension, function)| {
            (
                function.name,
                Some(extension),
                ("f", function.args, function.result, function.strict, function.volatility),
            )
        });
    // They are numbered before those of missing extensions are left out, so that no number changes.
    let called = rows.chain(of_extensions).enumerate().filter_map(|(place, (name, needed, overload))| {
        let (kind, args, result, strict, volatility) = overload;
        let extension = match needed {
            Some(extension) => Some(catalog.extensions.get(extension)?.clone()),
            None => functions::extensions::of_function(name)
                .and_then(|extension| catalog.extensions.get(extension.name))
                .cloned(),
        };
        let result = match result {
            ResultType::Fixed(ty) => value_type(ty),
            ResultType::From(_) => ValueType::Pseudo(Pseudo::AnyElement),
        };
        let (number, args) = (oids::BUILT_IN + place as i64, args.iter().map(|ty| value_type(*ty)).collect());
        Some(SystemFunction {
            extension,
            number,
            name: name.to_owned(),
            kind,
            args,
            result,
            strict,
            volatility,
        })
    });
    called.chain(of_types()).chain(of_large_objects())
}

/// Drivers look up their numbers, to call them by those.
fn of_large_objects() -> impl Iterator<Item = SystemFunction> {
    super::large_objects::FUNCTIONS.iter().map(|function| SystemFunction {
        extension: None,
        number: function.oid.into(),
        name: function.name.to_owned(),
        kind: "f",
        args: function.args.iter().copied().map(value_type).collect(),
        result: value_type(function.result),
        strict: true,
        volatility: Volatility::Volatile,
    })
}

/// Whether a created extension or the system has a function of this name as it was written, with so many arguments if that is given.
pub(crate) fn is_built_in_function(catalog: &Catalog, written: &str, argument_count: Option<usize>) -> bool {
    let (schema, name) = orrery_types::names::split_written(written).unwrap_or(("pg_catalog", written));
    // pgcrypto has a copy of this one in its own schema.
    let is_in_reach =
        schema == "pg_catalog" || name == "gen_random_uuid" && catalog.extensions.contains_key("pgcrypto");
    let mut listed = of_system(catalog).filter(|function| function.name == name).peekable();
    if listed.peek().is_none() {
        // The binder writes some functions of extensions itself, and `pg_proc` does not list those.
        return functions::extensions::of_function(name)
            .is_some_and(|extension| catalog.extensions.contains_key(extension.name));
    }
    listed.any(|function| {
        (function.extension.is_some() || is_in_reach)
            && argument_count.is_none_or(|count| count == function.args.len())
    })
}

/// What `typinput` and the like name: the functions that read and write the values of types. Drivers look for some by name.
fn of_types() -> impl Iterator<Item = SystemFunction> {
    const PARTS: [(&str, SqlType); 4] =
        [("in", SqlType::Text), ("out", SqlType::Text), ("recv", SqlType::Bytea), ("send", SqlType::Bytea)];
    super::types::io_stems().flat_map(|(family, stem, ty)| {
        PARTS.iter().enumerate().map(move |(place, (part, text))| {
            let (of, other) = (value_type(ty), value_type(*text));
            let (arg, result) = if place % 2 == 0 { (other, of) } else { (of, other) };
            SystemFunction {
                extension: None,
                number: oids::OF_TYPES + 4 * family + place as i64,
                name: format!("{stem}{part}"),
                kind: "f",
                args: vec![arg],
                result,
                strict: true,
                volatility: Volatility::Immutable,
            }
        })
    })
}

fn system_rows(catalog: &Catalog) -> impl Iterator<Item = Vec<Datum>> {
    of_system(catalog).map(|it| {
        vec![
            oid(it.number),
            text(&it.name),
            oid(it
                .extension
                .as_ref()
                .map_or(oids::PG_CATALOG, |extension| extension.schema.map_or(oids::PUBLIC, oids::of))),
            oid(10),
            text(it.kind),
            Datum::Bool(false),
            Datum::Bool(false),
            Datum::Bool(it.strict),
            Datum::Bool(false),
            text(letter(it.volatility)),
            text("s"),
            int2(it.args.len()),
            int2(0),
            oid(number_of(catalog, it.result)),
            oid_vector(it.args.iter().map(|ty| number_of(catalog, *ty))),
            Datum::Null,
            Datum::Null,
            Datum::Null,
            Datum::Null,
            text(it.name),
            Datum::Null,
            Datum::Null,
        ]
    })
}

/// As `proargmodes` has it.
fn mode(mode: ParameterMode) -> &'static str {
    match mode {
        ParameterMode::In => "i",
        ParameterMode::Out => "o",
        ParameterMode::InOut => "b",
        ParameterMode::Variadic => "v",
        ParameterMode::Table => "t",
    }
}

fn letter(volatility: Volatility) -> &'static str {
    match volatility {
        Volatility::Immutable => "i",
        Volatility::Stable => "s",
        Volatility::Volatile => "v",
    }
}
