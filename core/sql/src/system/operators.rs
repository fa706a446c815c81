//! Operators and casts: `pg_operator` and `pg_cast`.

use super::functions::number_of;
use super::{BOOL, CatalogView, NAME, OID, TEXT, oid, oids, text, types};
use orrery_expr::functions::{self, CastContext, ResultType, Scalar};
use orrery_types::SqlType;
use orrery_types::catalog::declared::Extension;
use orrery_types::catalog::{Catalog, FunctionKind};
use orrery_types::datum::Datum;

/// The number of `pg_operator` itself.
pub(super) const CLASS: i64 = 2617;

const ALL: &[CatalogView] = &[
    CatalogView {
        schema: "pg_catalog",
        name: "pg_cast",
        columns: &[
            ("oid", OID),
            ("castsource", OID),
            ("casttarget", OID),
            ("castfunc", OID),
            ("castcontext", TEXT),
            ("castmethod", TEXT),
        ],
        rows: casts,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_operator",
        columns: &[
            ("oid", OID),
            ("oprname", NAME),
            ("oprnamespace", OID),
            ("oprowner", OID),
            ("oprkind", TEXT),
            ("oprcanmerge", BOOL),
            ("oprcanhash", BOOL),
            ("oprleft", OID),
            ("oprright", OID),
            ("oprresult", OID),
            ("oprcom", OID),
            ("oprnegate", OID),
            ("oprcode", OID),
            ("oprrest", OID),
            ("oprjoin", OID),
        ],
        rows: operators,
    },
];

/// Only programs that connect ask for them.
pub(super) const VIEWS: &[CatalogView] = ALL;

fn casts(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let all = types::plain_types();
    let mut rows = Vec::new();
    for (source, from) in &all {
        for (target, to) in all.iter().filter(|it| it.0 != *source) {
            let context = match functions::cast_context(*from, *to) {
                Some(CastContext::Implicit) => "i",
                Some(CastContext::Assignment) => "a",
                Some(CastContext::Explicit) => "e",
                None => continue,
            };
            let is_same = from.layout() == to.layout() || from.base() == to.base();
            let number = oid(oids::CASTS + rows.len() as i64);
            let method = text(if is_same { "b" } else { "f" });
            rows.push(vec![number, oid(*source), oid(*target), oid(0), text(context), method]);
        }
    }
    rows.extend(super::casts::rows(catalog));
    rows
}

/// An operator that no user has created.
pub(super) struct SystemOperator<'c> {
    pub(super) number: i64,
    pub(super) extension: Option<&'c Extension>,
    function: &'static Scalar,
}

/// The built-in operators, and those of the extensions that were created.
pub(super) fn of_system(catalog: &Catalog) -> impl Iterator<Item = SystemOperator<'_>> {
    let is_operator = |function: &Scalar| {
        matches!(function.args.len(), 1 | 2)
            && function.name.bytes().all(|byte| b"+-*/<>=~!@#%^&|`?".contains(&byte))
    };
    let built_in =
        functions::names().into_iter().flat_map(functions::scalars).map(|function| (None, *function));
    let of_extensions = functions::extensions::all().map(|(extension, function)| (Some(extension), function));
    // They are numbered before those of missing extensions are left out, so that no number changes.
    let numbered = built_in
        .chain(of_extensions)
        .filter(move |(_, function)| is_operator(function))
        .zip(oids::OPERATORS..);
    numbered.filter_map(|((needed, function), number)| {
        let extension = match needed {
            Some(name) => Some(catalog.extensions.get(name)?),
            None => None,
        };
        Some(SystemOperator { number, extension, function })
    })
}

fn operators(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let type_number = |ty: SqlType| number_of(catalog, super::functions::value_type(ty));
    let mut rows = Vec::new();
    for SystemOperator { number, extension, function } in of_system(catalog) {
        let (kind, left, right) = match *function.args {
            [right] => ("l", 0, type_number(right)),
            [left, right] => ("b", type_number(left), type_number(right)),
            _ => continue,
        };
        let result = match function.result {
            ResultType::Fixed(ty) => type_number(ty),
            ResultType::From(_) => type_number(SqlType::Unknown),
        };
        let schema =
            extension.map_or(oids::PG_CATALOG, |extension| extension.schema.map_or(oids::PUBLIC, oids::of));
        let is_equality = Datum::Bool(function.is_equality());
        let mut row = vec![oid(number), text(function.name), oid(schema)];
        row.extend([oid(oids::ROLE), text(kind), is_equality.clone(), is_equality]);
        row.extend([left, right, result, 0, 0, 0, 0, 0].map(oid));
        rows.push(row);
    }
    for operator in catalog.functions.values() {
        let FunctionKind::Operator(function) = &operator.kind else { continue };
        let (kind, left, right) = match &operator.parameters[..] {
            [right] => ("l", 0, number_of(catalog, right.ty)),
            [left, right] => ("b", number_of(catalog, left.ty), number_of(catalog, right.ty)),
            _ => continue,
        };
        let mut row = vec![
            oid(oids::of(operator.id)),
            text(orrery_types::names::last(&operator.name)),
            oid(oids::schema(catalog, &operator.name)),
        ];
        row.extend([
            super::access::owner(catalog, operator.id),
            text(kind),
            Datum::Bool(false),
            Datum::Bool(false),
        ]);
        row.extend(
            [
                left,
                right,
                number_of(catalog, operator.result),
                0,
                0,
                super::support_functions::number(catalog, function),
                0,
                0,
            ]
            .map(oid),
        );
        rows.push(row);
    }
    rows
}

/// Each operator's number, and its text as a `regoperator`.
pub(super) fn signatures(catalog: &Catalog) -> Vec<(i64, String)> {
    let names = types::type_names(catalog);
    let type_name = |number| names.get(&number).map_or("NONE", String::as_str);
    let signature = |row: Vec<Datum>| {
        let [
            Datum::Int8(number),
            Datum::Text(symbol),
            _,
            _,
            _,
            _,
            _,
            Datum::Int8(left),
            Datum::Int8(right),
            ..,
        ] = &row[..]
        else {
            return None;
        };
        let hidden = oids::id_of(*number)
            .and_then(|id| catalog.functions.get(&id))
            .filter(|it| !orrery_types::catalog::is_visible(catalog, &it.name));
        let name = hidden.map_or_else(|| symbol.to_string(), |it| super::operator_name(catalog, it));
        Some((*number, format!("{name}({},{})", type_name(*left), type_name(*right))))
    };
    operators(catalog).into_iter().filter_map(signature).collect()
}
