//! What the name of a collation means, and `pg_collation`. Any name of the form `de-AT-x-icu` or `de_AT.UTF-8` is built in.

use super::text_search::{self, Named};
use super::{BOOL, CatalogView, NAME, OID, TEXT, oid, oids, opt_text, text};
use orrery_base::{Error, Result, SqlState};
use orrery_text::collation::{VERSION, collator};
use orrery_types::SqlType;
use orrery_types::catalog::access::PostgresVersion;
use orrery_types::catalog::declared::{COLLATIONS, DeclaredColumn};
use orrery_types::catalog::locale::{CaseMapping, ICU_SUFFIX, Locale, Provider, TextRules, is_language};
use orrery_types::catalog::text_objects::{TextKind, TextObject};
use orrery_types::catalog::{Catalog, Column};
use orrery_types::datum::Datum;
use std::collections::BTreeSet;

/// The function of an index's definition that takes a text and the version of its collation. It is printed as the text alone.
pub(crate) use orrery_types::catalog::COLLATION_KEY as INDEX_KEY;

/// `pg_collation` lists these, and those that tables use.
const LISTED: [&str; 6] = ["default", "und-x-icu", "en-x-icu", "en-US-x-icu", "en_US", "en_US.utf8"];
/// Those that PostgreSQL has had since version 16 or later.
const NEWER: [&str; 3] = ["unicode", "pg_c_utf8", "pg_unicode_fast"];

/// What a collation does. Errors: 42704.
pub fn rules(catalog: &Catalog, name: &str) -> Result<TextRules> {
    let object = definition(catalog, name)?;
    let Locale { provider, mut rules, .. } = locale_of(&object)?;
    rules.is_nondeterministic = !is_deterministic(&object)?;
    // Without a locale, the collations of releases before format 12 keep their rules, since indexes and stored columns hold results.
    if catalog.locale.is_plain() && provider != Provider::Builtin && !NEWER.contains(&name) {
        rules.case = if rules.language.is_some() { CaseMapping::Icu } else { CaseMapping::Ascii };
        rules.has_unicode_classes = false;
    }
    Ok(rules)
}

/// The language tag of a collation. `None`: it orders by bytes. Errors: 42704.
pub fn language_tag(catalog: &Catalog, name: &str) -> Result<Option<String>> {
    Ok(rules(catalog, name)?.language)
}

/// The language tag of a column's collation, if that is nondeterministic. Errors: 42704.
pub fn equality_language(catalog: &Catalog, column: &Column) -> Result<Option<String>> {
    let rules = column.declared.collation.as_ref().map(|name| rules(catalog, name)).transpose()?;
    Ok(rules.filter(|rules| rules.is_nondeterministic).and_then(|rules| rules.language))
}

/// Whether releases before format 12 would misread a user's collation.
pub fn needs_format_12(object: &TextObject) -> bool {
    object.option("deterministic").is_some()
        || object.option("provider") == Some(Provider::Builtin.name())
        || object.option("locale").is_some_and(|locale| locale.contains('@'))
}

/// Errors: 0A000 if ICU4X cannot order texts so.
pub fn check_order(locale: &Locale) -> Result<()> {
    locale.rules.language.iter().try_for_each(|tag| collator(tag).map(drop))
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

/// The collation that the values of a domain have.
pub fn of_domain(catalog: &Catalog, domain: Option<u32>) -> Option<String> {
    catalog.domains(domain?).pop()?.collation.clone()
}

/// What a column declares, with the collation of its domain unless it names one. Errors: 42704, 0A000.
pub fn declared_in(
    catalog: &Catalog,
    declared: &DeclaredColumn,
    ty: SqlType,
    domain: Option<u32>,
) -> Result<DeclaredColumn> {
    check_declared(catalog, declared.collation.as_deref(), ty)?;
    let own = declared.of_type(ty);
    Ok(DeclaredColumn { collation: own.collation.or_else(|| of_domain(catalog, domain)), ..own })
}

/// The collation that a new domain keeps. Errors: 42704, 0A000.
pub fn of_new_domain(
    catalog: &Catalog,
    name: Option<&str>,
    base: SqlType,
    parent: Option<u32>,
) -> Result<Option<String>> {
    let declared = DeclaredColumn { collation: name.map(str::to_owned), ..DeclaredColumn::default() };
    Ok(declared_in(catalog, &declared, base, parent)?.collation)
}

/// CREATE COLLATION with its options in normal form. Errors: 42601, 42P17, 42704, 22023, 0A000.
pub fn normalized(catalog: &Catalog, given: TextObject) -> Result<TextObject> {
    const OPTIONS: [&str; 7] =
        ["from", "provider", "locale", "lc_collate", "lc_ctype", "deterministic", "version"];
    let invalid = |message: &str| Error::new(SqlState::INVALID_OBJECT_DEFINITION, message.to_owned());
    if given.option("rules").is_some() {
        return Err(Error::unsupported("a collation with RULES"));
    }
    if let Some((name, _)) = given.options.iter().find(|it| !OPTIONS.contains(&&*it.0)) {
        return Err(Error::new(
            SqlState::SYNTAX_ERROR,
            format!("collation attribute \"{name}\" not recognized"),
        ));
    }
    let options = match given.option("from").map(orrery_types::names::last) {
        Some("default") => return Err(invalid("collation \"default\" cannot be copied")),
        Some(source) => definition(catalog, source)?.options,
        None if given.option("locale").or(given.option("lc_collate")).is_none() => {
            return Err(invalid("parameter \"locale\" must be specified"));
        }
        None => {
            let locale = locale_of(&given)?;
            let mut options = of_locale(&locale).options;
            if !is_deterministic(&given)? {
                if locale.provider != Provider::Icu {
                    return Err(Error::new(
                        SqlState::FEATURE_NOT_SUPPORTED,
                        "nondeterministic collations not supported with this provider",
                    ));
                }
                options.push(("deterministic".to_owned(), "false".to_owned()));
            }
            options
        }
    };
    let object = TextObject { options, ..given };
    let locale = locale_of(&object)?;
    let name = orrery_types::names::last(&object.name);
    let differs = |known: Locale| {
        known.rules.language != locale.rules.language || object.option("deterministic").is_some()
    };
    if !NEWER.contains(&name) && built_in(catalog, name).is_some_and(differs) {
        return Err(Error::unsupported("another order under the name of a built-in collation"));
    }
    check_order(&locale).map(|()| object)
}

pub(super) fn number(catalog: &Catalog, name: &str) -> i64 {
    let fixed = [("default", 100)].into_iter().chain(COLLATIONS).find(|it| it.0 == name).map(|it| it.1);
    let by_name =
        || oids::COLLATIONS + name.bytes().fold(0, |sum, byte| (sum * 131 + i64::from(byte)) % 89_999_999);
    catalog.collation(name).map(|it| oids::of(it.id)).or(fixed).unwrap_or_else(by_name)
}

fn of_locale(locale: &Locale) -> TextObject {
    let mut object = TextObject::new(
        TextKind::Collation,
        "",
        &[("provider", locale.provider.name()), ("locale", &locale.collate)],
    );
    if locale.ctype != locale.collate {
        object.options.push(("lc_ctype".to_owned(), locale.ctype.clone()));
    }
    object
}

fn built_in(catalog: &Catalog, name: &str) -> Option<Locale> {
    match name {
        "default" => Some((*catalog.locale).clone()),
        "ucs_basic" => Some(Locale::default()),
        "unicode" => Locale::parse("und-x-icu").ok(),
        _ if name.ends_with(ICU_SUFFIX) && !name.split('-').next().is_some_and(is_language) => None,
        _ => Locale::parse(name).ok(),
    }
}

fn definition(catalog: &Catalog, name: &str) -> Result<TextObject> {
    let missing = || {
        Error::new(
            SqlState::UNDEFINED_OBJECT,
            format!("collation \"{name}\" for encoding \"UTF8\" does not exist"),
        )
    };
    catalog
        .collation(name)
        .map(|it| (**it).clone())
        .or_else(|| built_in(catalog, name).as_ref().map(of_locale))
        .ok_or_else(missing)
}

fn is_deterministic(object: &TextObject) -> Result<bool> {
    Ok(orrery_types::text::parse(object.option("deterministic").unwrap_or("true"), SqlType::Bool)?
        == Datum::Bool(true))
}

fn locale_of(object: &TextObject) -> Result<Locale> {
    let collate = object.option("locale").or(object.option("lc_collate")).unwrap_or_default();
    Locale::new(
        Provider::named(object.option("provider").unwrap_or("libc"))?,
        collate,
        object.option("lc_ctype").unwrap_or(collate),
    )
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
        ("collisdeterministic", BOOL),
        ("ctype", TEXT),
    ],
    rows,
}];

fn rows(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let rest = |name: &str, object: &TextObject| {
        let locale = locale_of(object).unwrap_or_default();
        vec![
            text(if name == "default" { "d" } else { locale.provider.letter() }),
            text(&locale.collate),
            opt_text(locale.rules.language.map(|_| VERSION)),
            Datum::Bool(object.option("deterministic").is_none()),
            text(&locale.ctype),
        ]
    };
    let mut names = BTreeSet::from_iter(LISTED.into_iter().chain(COLLATIONS.map(|it| it.0)));
    names.extend(catalog.types.keys().filter_map(|id| catalog.domains(*id).pop()?.collation.as_deref()));
    if catalog.viewer.postgres_version >= PostgresVersion::V18 {
        names.extend(NEWER);
    }
    for table in catalog.tables.values() {
        names.extend(table.columns.iter().filter_map(|it| it.declared.collation.as_deref()));
        names.extend(
            table.indexes.iter().flat_map(|it| &it.declared.keys).filter_map(|it| it.collation.as_deref()),
        );
    }
    let system = names.into_iter().filter(|it| catalog.collation(it).is_none()).filter_map(|name| {
        let head = vec![oid(number(catalog, name)), text(name), oid(oids::PG_CATALOG), oid(oids::ROLE)];
        Some([head, rest(name, &of_locale(&built_in(catalog, name)?))].concat())
    });
    let users = catalog.text_objects_of(TextKind::Collation);
    system.chain(users.map(|it| text_search::row(catalog, &Named::of(catalog, it), rest("", it)))).collect()
}
