//! What the name of a collation means, and `pg_collation`. Any name of the form `de-AT-x-icu` or `de_AT.UTF-8` is built in.

use super::text_search::{self, Named};
use super::{CatalogView, NAME, OID, TEXT, oid, oids, opt_text, text};
use orrery_base::{Error, Result, SqlState};
use orrery_text::collation::{VERSION, collator};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::declared::COLLATIONS;
use orrery_types::catalog::text_objects::{TextKind, TextObject};
use orrery_types::datum::Datum;
use std::collections::BTreeSet;

/// The function of an index's definition that takes a text and the version of its collation. It is printed as the text alone.
pub(crate) const INDEX_KEY: &str = "pg_collation_key";

/// `pg_collation` lists these, and those that tables use.
const LISTED: [&str; 6] = ["default", "und-x-icu", "en-x-icu", "en-US-x-icu", "en_US", "en_US.utf8"];
const ICU_SUFFIX: &str = "-x-icu";

/// The language tag of a collation. `None`: it orders by bytes. Errors: 42704.
pub fn language_tag(catalog: &Catalog, name: &str) -> Result<Option<String>> {
    tag_of(&definition(catalog, name)?)
}

/// A collation that a column of this type is to have. Errors: 42704, 0A000.
pub fn check_declared(catalog: &Catalog, name: Option<&str>, ty: SqlType) -> Result<()> {
    let has_language = name.map(|it| language_tag(catalog, it)).transpose()?.flatten().is_some();
    match ty.element().unwrap_or(ty) {
        SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_) => Ok(()),
        _ if has_language => Err(Error::unsupported(format!("a collation of type {ty}"))),
        _ => Ok(()),
    }
}

/// CREATE COLLATION with its options in normal form. Errors: 42601, 42P17, 42704, 22023, 0A000.
pub fn normalized(catalog: &Catalog, given: TextObject) -> Result<TextObject> {
    const OPTIONS: [&str; 7] =
        ["from", "provider", "locale", "lc_collate", "lc_ctype", "deterministic", "version"];
    let invalid = |message: &str| Error::new(SqlState::INVALID_OBJECT_DEFINITION, message.to_owned());
    if let Some((name, _)) = given.options.iter().find(|it| !OPTIONS.contains(&&*it.0)) {
        return Err(Error::new(
            SqlState::SYNTAX_ERROR,
            format!("collation attribute \"{name}\" not recognized"),
        ));
    }
    if orrery_types::text::parse(given.option("deterministic").unwrap_or("true"), SqlType::Bool)?
        != Datum::Bool(true)
    {
        return Err(Error::unsupported("a nondeterministic collation")
            .with_hint("The type citext compares without regard to case."));
    }
    let options =
        match (given.option("from"), &*given.option("provider").unwrap_or("libc").to_ascii_lowercase()) {
            (Some(source), _) => definition(catalog, orrery_types::names::last(source))?.options,
            (_, provider @ ("icu" | "libc")) => {
                let locale = given.option("locale").or(given.option("lc_collate"));
                of_locale(provider, locale.ok_or_else(|| invalid("parameter \"locale\" must be specified"))?)
                    .options
            }
            (_, other) => return Err(invalid(&format!("unrecognized collation provider: {other}"))),
        };
    let object = TextObject { options, ..given };
    let tag = tag_of(&object)?;
    if built_in(orrery_types::names::last(&object.name))
        .is_some_and(|it| tag_of(&it).ok().as_ref() != Some(&tag))
    {
        return Err(Error::unsupported("another order under the name of a built-in collation"));
    }
    tag.map(|it| collator(&it)).transpose().map(|_| object)
}

pub(super) fn number(catalog: &Catalog, name: &str) -> i64 {
    let fixed = [("default", 100)].into_iter().chain(COLLATIONS).find(|it| it.0 == name).map(|it| it.1);
    let by_name =
        || oids::COLLATIONS + name.bytes().fold(0, |sum, byte| (sum * 131 + i64::from(byte)) % 89_999_999);
    catalog.collation(name).map(|it| oids::of(it.id)).or(fixed).unwrap_or_else(by_name)
}

fn of_locale(provider: &str, locale: &str) -> TextObject {
    TextObject::new(TextKind::Collation, "", &[("provider", provider), ("locale", locale)])
}

fn built_in(name: &str) -> Option<TextObject> {
    let object = match (name, name.strip_suffix(ICU_SUFFIX)) {
        ("default" | "ucs_basic", _) => of_locale("libc", "C"),
        (_, Some(tag)) if tag.split('-').next().is_some_and(is_language) => of_locale("icu", tag),
        _ => of_locale("libc", name),
    };
    tag_of(&object).is_ok().then_some(object)
}

fn definition(catalog: &Catalog, name: &str) -> Result<TextObject> {
    let missing = || {
        Error::new(
            SqlState::UNDEFINED_OBJECT,
            format!("collation \"{name}\" for encoding \"UTF8\" does not exist"),
        )
    };
    catalog.collation(name).map(|it| (**it).clone()).or_else(|| built_in(name)).ok_or_else(missing)
}

fn is_language(code: &str) -> bool {
    (2..=3).contains(&code.len()) && code.bytes().all(|it| it.is_ascii_lowercase())
}

fn tag_of(object: &TextObject) -> Result<Option<String>> {
    let locale = object.option("locale").unwrap_or_default();
    let plain = [".UTF-8", ".utf-8", ".UTF8", ".utf8"]
        .iter()
        .find_map(|it| locale.strip_suffix(it))
        .unwrap_or(locale);
    let is_region = |code: &str| code.len() == 2 && code.bytes().all(|it| it.is_ascii_uppercase());
    match (object.option("provider") == Some("icu"), plain) {
        (false, "C" | "POSIX") => Ok(None),
        (true, "") => Ok(Some("und".to_owned())),
        (is_icu, _)
            if is_icu || plain.split_once('_').is_some_and(|it| is_language(it.0) && is_region(it.1)) =>
        {
            Ok(Some(plain.replace('_', "-")))
        }
        _ => Err(Error::new(
            SqlState::INVALID_PARAMETER_VALUE,
            format!("could not create locale \"{locale}\""),
        )),
    }
}

pub(super) const VIEWS: &[CatalogView] = &[CatalogView {
    schema: "pg_catalog",
    name: "pg_collation",
    columns: &[
        ("oid", OID),
        ("collname", NAME),
        ("collnamespace", OID),
        ("collowner", OID),
        ("collprovider", TEXT),
        ("locale", TEXT),
        ("collversion", TEXT),
    ],
    rows,
}];

fn rows(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let rest = |name: &str, object: &TextObject| {
        let provider = if object.option("provider") == Some("icu") { "i" } else { "c" };
        let version = tag_of(object).ok().flatten().map(|_| VERSION);
        vec![
            text(if name == "default" { "d" } else { provider }),
            opt_text(object.option("locale")),
            opt_text(version),
        ]
    };
    let mut names = BTreeSet::from_iter(LISTED.into_iter().chain(COLLATIONS.map(|it| it.0)));
    for table in catalog.tables.values() {
        names.extend(table.columns.iter().filter_map(|it| it.declared.collation.as_deref()));
        names.extend(
            table.indexes.iter().flat_map(|it| &it.declared.keys).filter_map(|it| it.collation.as_deref()),
        );
    }
    let system = names.into_iter().filter(|it| catalog.collation(it).is_none()).filter_map(|name| {
        let head = vec![oid(number(catalog, name)), text(name), oid(oids::PG_CATALOG), oid(oids::ROLE)];
        Some([head, rest(name, &built_in(name)?)].concat())
    });
    let users = catalog.text_objects_of(TextKind::Collation);
    system.chain(users.map(|it| text_search::row(catalog, &Named::of(catalog, it), rest("", it)))).collect()
}
