//! The casts that users define, in `pg_cast` and as statements.

use super::functions::number_of;
use super::{full_name, oid, oids, text, type_text};
use orrery_types::CastContext;
use orrery_types::catalog::{Catalog, UserCast};
use orrery_types::datum::Datum;

/// The number of `pg_cast` itself.
pub(super) const CLASS: i64 = 2605;

/// As CREATE and COMMENT name a cast.
pub fn cast_identity(catalog: &Catalog, cast: &UserCast) -> String {
    format!("CAST ({} AS {})", type_text(catalog, cast.source), type_text(catalog, cast.target))
}

pub(super) fn definition(catalog: &Catalog, cast: &UserCast) -> String {
    let method = match cast.function.and_then(|id| catalog.functions.get(&id)) {
        Some(function) => {
            let types = Vec::from_iter(function.inputs().iter().map(|input| type_text(catalog, input.ty)));
            format!("FUNCTION {}({})", full_name(catalog, &function.name), types.join(", "))
        }
        None => "INOUT".to_owned(),
    };
    let context = match cast.context {
        CastContext::Implicit => " AS IMPLICIT",
        CastContext::Assignment => " AS ASSIGNMENT",
        CastContext::Explicit => "",
    };
    format!("CREATE {} WITH {method}{context}", cast_identity(catalog, cast))
}

pub(super) fn rows(catalog: &Catalog) -> impl Iterator<Item = Vec<Datum>> {
    catalog.casts().map(move |(id, cast)| {
        vec![
            oid(oids::of(id)),
            oid(number_of(catalog, cast.source)),
            oid(number_of(catalog, cast.target)),
            oid(cast.function.map_or(0, oids::of)),
            text(match cast.context {
                CastContext::Implicit => "i",
                CastContext::Assignment => "a",
                CastContext::Explicit => "e",
            }),
            text(if cast.function.is_some() { "f" } else { "i" }),
        ]
    })
}
