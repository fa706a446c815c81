//! Text search configurations and dictionaries, built in and users' alike: what `regconfig` and `regdictionary` name.

use orrery_base::{Error, Result, SqlState};
use orrery_text::language::LANGUAGES;
use orrery_types::catalog::Catalog;
use orrery_types::text_backed::{TextBacked, object_name};

#[derive(Clone)]
pub struct Named {
    pub number: i64,
    /// Its value as a `regconfig` or `regdictionary`.
    pub name: String,
}

/// As SHOW gives `default_text_search_config`.
pub fn setting_value(given: &str) -> String {
    let name = object_name(given);
    if built_in(TextBacked::Regconfig).any(|it| it.name == name) {
        format!("pg_catalog.{name}")
    } else {
        name
    }
}

/// What a name or a number means. Errors: 42704.
pub fn find(_: &Catalog, ty: TextBacked, text: &str) -> Result<Named> {
    let name = object_name(text);
    built_in(ty).find(|it| it.name == name || name.parse() == Ok(it.number)).ok_or_else(|| {
        let what = if ty == TextBacked::Regconfig { "configuration" } else { "dictionary" };
        Error::new(SqlState::UNDEFINED_OBJECT, format!("text search {what} \"{name}\" does not exist"))
    })
}

/// With the numbers of PostgreSQL 15.
fn built_in(ty: TextBacked) -> impl Iterator<Item = Named> {
    let (simple, first, suffix) =
        if ty == TextBacked::Regconfig { (3748, 13_152, "") } else { (3765, 13_151, "_stem") };
    let languages = LANGUAGES
        .iter()
        .zip((first..).step_by(2))
        .map(move |(it, number)| (format!("{}{suffix}", it.name), number));
    [("simple".to_owned(), simple)].into_iter().chain(languages).map(|(name, number)| Named { number, name })
}
