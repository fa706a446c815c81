//! Text search configurations and dictionaries, built in and users' alike: what `regconfig` and `regdictionary` name, and `pg_ts_…`.

use super::{CatalogView, INT4, NAME, OID, TEXT, full_name, int4, oid, oids, opt_text, text};
use orrery_base::{Error, Result, SqlState};
use orrery_text::language::{LANGUAGES, Language};
use orrery_text::parser::KINDS;
use orrery_text::{Configuration, Dictionary};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::Ref;
use orrery_types::catalog::text_objects::{DictionaryRef, TextKind, TextObject};
use orrery_types::datum::Datum;
use orrery_types::names;
use orrery_types::text_backed::{TextBacked, object_name};
use std::sync::{Arc, LazyLock};

const PARSER: i64 = 3722;
const TEMPLATES: [(&str, i64); 3] = [("simple", 3727), ("snowball", 13_150), ("unaccent", 15_005)];

/// A configuration or a dictionary.
#[derive(Clone)]
pub struct Named {
    pub number: i64,
    /// Its value as a `regconfig` or `regdictionary`.
    pub name: String,
    /// The id of a built-in one is 0.
    pub object: Arc<TextObject>,
}

/// With the numbers of PostgreSQL 15.
static BUILT_IN: LazyLock<Vec<Named>> = LazyLock::new(|| {
    let named =
        |number, object: TextObject| Named { number, name: object.name.clone(), object: Arc::new(object) };
    let simple = TextObject::new(TextKind::Dictionary, "simple", &[("template", "simple")]);
    let mut all = vec![named(3748, built_in_configuration("simple")), named(3765, simple)];
    for (language, number) in LANGUAGES.iter().zip((13_151..).step_by(2)) {
        let options = [("template", "snowball"), ("language", language.name), ("stopwords", language.name)];
        let options = &options[..2 + usize::from(language.has_stop_words())];
        all.push(named(
            number,
            TextObject::new(TextKind::Dictionary, &format!("{}_stem", language.name), options),
        ));
        all.push(named(number + 1, built_in_configuration(language.name)));
    }
    all
});

fn built_in_configuration(name: &str) -> TextObject {
    let mut object = TextObject::new(TextKind::Configuration, name, &[("parser", "default")]);
    for (kind, dictionary) in Configuration::read(name).iter().flat_map(Configuration::mappings) {
        let name = match dictionary {
            Dictionary::Words { stemmer: Some(language), .. } => format!("{}_stem", language.name),
            _ => "simple".to_owned(),
        };
        object.mappings.insert(kind as u8, vec![DictionaryRef::BuiltIn(name)]);
    }
    object
}

fn built_in(kind: TextKind, name: &str) -> Option<&'static Named> {
    BUILT_IN.iter().find(|it| it.object.kind == kind && it.name == name)
}

impl Named {
    pub fn of(catalog: &Catalog, object: &Arc<TextObject>) -> Named {
        let is_plain =
            names::schema_of(&object.name).is_none() && built_in(object.kind, &object.name).is_none();
        let name = if is_plain { names::quoted(&object.name) } else { full_name(catalog, &object.name) };
        Named { number: oids::of(object.id), name, object: object.clone() }
    }

    pub fn is_built_in(&self) -> bool {
        self.object.id == 0
    }

    pub fn reference(&self) -> DictionaryRef {
        if self.is_built_in() {
            DictionaryRef::BuiltIn(self.name.clone())
        } else {
            DictionaryRef::User(self.object.id)
        }
    }

    /// What [`Configuration::read`] or [`Dictionary::read`] takes.
    pub fn descriptor(&self, catalog: &Catalog) -> Result<String> {
        if self.is_built_in() {
            return Ok(self.name.clone());
        }
        if self.object.kind == TextKind::Dictionary {
            return dictionary(&self.object).map(|it| it.descriptor());
        }
        let mut chains = Vec::new();
        for (kind, ..) in KINDS {
            let chain = self
                .object
                .mappings
                .get(&(kind as u8))
                .into_iter()
                .flatten()
                .filter_map(|it| referred(catalog, it));
            chains.push((kind, chain.map(|it| dictionary(&it.object)).collect::<Result<_>>()?));
        }
        Ok(Configuration::new(chains).descriptor())
    }
}

/// As SHOW gives `default_text_search_config`.
pub fn setting_value(given: &str) -> String {
    let name = object_name(given);
    if built_in(TextKind::Configuration, &name).is_some() { format!("pg_catalog.{name}") } else { name }
}

/// What the values of `regconfig` or `regdictionary` name.
pub fn kind_of(ty: TextBacked) -> TextKind {
    if ty == TextBacked::Regconfig { TextKind::Configuration } else { TextKind::Dictionary }
}

/// The number of the system relation that lists a kind.
pub(super) fn class(kind: TextKind) -> i64 {
    match kind {
        TextKind::Configuration => 3602,
        TextKind::Dictionary => 3600,
        TextKind::Collation => 3456,
    }
}

/// The built-in ones first.
pub fn all(catalog: &Catalog, kind: TextKind) -> impl Iterator<Item = Named> {
    BUILT_IN
        .iter()
        .filter(move |it| it.object.kind == kind)
        .cloned()
        .chain(catalog.text_objects_of(kind).map(|it| Named::of(catalog, it)))
}

/// What the text of a `regconfig` or `regdictionary` means: a name or a number. Errors: 42704, 42602.
pub fn find(catalog: &Catalog, ty: TextBacked, text: &str) -> Result<Named> {
    let kind = kind_of(ty);
    let number = match (Ref::of(text), text.parse()) {
        (Some(Ref::Object(id)), _) => oids::of(id),
        (_, Ok(number)) => number,
        _ => return resolve(catalog, kind, &orrery_parse::relation_name(text, catalog.database_name())?),
    };
    all(catalog, kind).find(|it| it.number == number).ok_or_else(|| undefined(kind, text))
}

/// What a parsed name means. `public` is searched last even if the path lacks it, since values leave it out. Errors: 42704.
pub fn resolve(catalog: &Catalog, kind: TextKind, name: &str) -> Result<Named> {
    let (schema, own) = names::split_written(name).map_or((None, name), |it| (Some(it.0), it.1));
    let path = match (schema, built_in(kind, own)) {
        (None | Some("pg_catalog"), Some(found)) => return Ok(found.clone()),
        (None, _) => {
            [catalog.searched(catalog.viewer.current, catalog.path.as_ref()).unwrap_or_default(), vec![None]]
                .concat()
        }
        (Some("public"), _) => vec![None],
        (Some(schema), _) => Vec::from_iter(catalog.schema(schema).map(Some)),
    };
    let in_schema = |schema| {
        catalog
            .text_objects_of(kind)
            .find(|it| names::schema_of(&it.name) == schema && names::last(&it.name) == own)
    };
    path.into_iter().find_map(in_schema).map(|it| Named::of(catalog, it)).ok_or_else(|| undefined(kind, name))
}

pub fn undefined(kind: TextKind, name: &str) -> Error {
    Error::new(
        SqlState::UNDEFINED_OBJECT,
        format!("{} \"{}\" does not exist", kind.words(), names::shown(name)),
    )
}

/// What a dictionary's options say. Errors: 22023, 42704, 42P17; 0A000 for what needs a file.
pub fn dictionary(object: &TextObject) -> Result<Dictionary> {
    let invalid = |message: String| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let template = object
        .option("template")
        .ok_or_else(|| Error::new(SqlState::INVALID_OBJECT_DEFINITION, "text search template is required"))?;
    if !TEMPLATES.iter().any(|it| it.0 == template) {
        return Err(Error::unsupported(format!("text search template \"{template}\"")));
    }
    let (mut stemmer, mut stop_words, mut accepts) = (None, None, true);
    for (name, value) in &object.options {
        let value = value.to_ascii_lowercase();
        match (template, name.as_str(), Language::named(&value)) {
            (_, "template", _) => {}
            ("unaccent", "rules", _) if value == template => {}
            ("simple", "accept", _) => {
                accepts = orrery_types::text::parse(&value, orrery_types::SqlType::Bool)? == Datum::Bool(true)
            }
            ("simple" | "snowball", "stopwords", Some(language)) if language.has_stop_words() => {
                stop_words = Some(language)
            }
            (_, "stopwords" | "rules", _) => {
                return Err(Error::unsupported(format!("reading {name} from the file \"{value}\"")));
            }
            ("snowball", "language", None) => {
                return Err(Error::new(
                    SqlState::UNDEFINED_OBJECT,
                    format!("no Snowball stemmer available for language \"{value}\""),
                ));
            }
            ("snowball", "language", language) => stemmer = language,
            _ => return Err(invalid(format!("unrecognized {template} dictionary parameter: \"{name}\""))),
        }
    }
    match template {
        "unaccent" => Ok(Dictionary::Unaccent),
        "snowball" if stemmer.is_none() => Err(invalid("missing Language parameter".to_owned())),
        _ => Ok(Dictionary::Words { stemmer, stop_words, accepts }),
    }
}

/// The statements that create a user's object.
pub fn statements(catalog: &Catalog, object: &TextObject) -> Vec<String> {
    let ([create, alter, _], name) = (object.kind.tags(), full_name(catalog, &object.name));
    let mappings = KINDS.iter().filter_map(|(kind, alias, _)| {
        let chain =
            object.mappings.get(&(*kind as u8))?.iter().filter_map(|it| Some(referred(catalog, it)?.name));
        Some(format!("{alter} {name} ADD MAPPING FOR \"{alias}\" WITH {}", Vec::from_iter(chain).join(", ")))
    });
    [format!("{create} {name} ({})", option_list(object.options.iter()))]
        .into_iter()
        .chain(mappings)
        .collect()
}

fn option_list<'a>(options: impl Iterator<Item = &'a (String, String)>) -> String {
    Vec::from_iter(options.map(|(name, value)| format!("{name} = '{}'", value.replace('\'', "''"))))
        .join(", ")
}

fn referred(catalog: &Catalog, dictionary: &DictionaryRef) -> Option<Named> {
    match dictionary {
        DictionaryRef::BuiltIn(name) => built_in(TextKind::Dictionary, name).cloned(),
        DictionaryRef::User(id) => catalog.text_objects.get(id).map(|it| Named::of(catalog, it)),
    }
}

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: "pg_catalog",
        name: "pg_ts_config",
        columns: &[
            ("oid", OID),
            ("cfgname", NAME),
            ("cfgnamespace", OID),
            ("cfgowner", OID),
            ("cfgparser", OID),
        ],
        rows: |catalog| {
            all(catalog, TextKind::Configuration).map(|it| row(catalog, &it, vec![oid(PARSER)])).collect()
        },
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_ts_config_map",
        columns: &[("mapcfg", OID), ("maptokentype", INT4), ("mapseqno", INT4), ("mapdict", OID)],
        rows: mappings,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_ts_dict",
        columns: &[
            ("oid", OID),
            ("dictname", NAME),
            ("dictnamespace", OID),
            ("dictowner", OID),
            ("dicttemplate", OID),
            ("dictinitoption", TEXT),
        ],
        rows: dictionaries,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_ts_template",
        columns: &[("oid", OID), ("tmplname", NAME)],
        rows: |_| TEMPLATES.map(|it| vec![oid(it.1), text(it.0)]).to_vec(),
    },
];

/// Number, name, schema and owner, and then `rest`.
pub(super) fn row(catalog: &Catalog, named: &Named, rest: Vec<Datum>) -> Vec<Datum> {
    let TextObject { id, name, .. } = &*named.object;
    let (schema, owner) = match named.is_built_in() {
        true => (oids::PG_CATALOG, oid(oids::ROLE)),
        false => (oids::schema(catalog, name), super::access::owner(catalog, *id)),
    };
    [vec![oid(named.number), text(names::last(name)), oid(schema), owner], rest].concat()
}

fn dictionaries(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let rest = |object: &TextObject| {
        let template =
            TEMPLATES.iter().find(|it| Some(it.0) == object.option("template")).map_or(0, |it| it.1);
        let options = option_list(object.options.iter().filter(|it| it.0 != "template"));
        vec![oid(template), opt_text(Some(options).filter(|it| !it.is_empty()))]
    };
    all(catalog, TextKind::Dictionary).map(|it| row(catalog, &it, rest(&it.object))).collect()
}

fn mappings(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for Named { number, object, .. } in all(catalog, TextKind::Configuration) {
        for (token, chain) in &object.mappings {
            let chain = chain.iter().filter_map(|it| referred(catalog, it)).zip(1..);
            rows.extend(
                chain
                    .map(|(it, place)| vec![oid(number), int4((*token).into()), int4(place), oid(it.number)]),
            );
        }
    }
    rows
}
