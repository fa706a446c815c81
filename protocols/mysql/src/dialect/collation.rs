//! MySQL's collations, and those of the engine that stand for them.

use super::value::Value;
use super::{Translator, refusal, refuse_if};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{Catalog, is_visible};
use orrery_types::names;

/// How texts compare. Where two meet, the greater decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rules {
    /// MySQL's default, which ignores case and accents.
    Insensitive,
    /// It also ignores trailing spaces, as all collations before MySQL 8 do.
    PaddedInsensitive,
    PaddedExact,
    Exact,
}

/// Where the rules of a value come from. Where two meet, the greater decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Coercibility {
    Constant,
    Column,
    Clause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Collation {
    coercibility: Coercibility,
    pub(super) rules: Rules,
}

impl Rules {
    const ALL: [Rules; 4] = [Rules::Insensitive, Rules::PaddedInsensitive, Rules::PaddedExact, Rules::Exact];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Rules::Insensitive => "utf8mb4_0900_ai_ci",
            Rules::PaddedInsensitive => "utf8mb4_unicode_ci",
            Rules::PaddedExact => "utf8mb4_bin",
            Rules::Exact => "utf8mb4_0900_bin",
        }
    }

    pub(super) fn named(name: &str) -> Option<Rules> {
        Rules::ALL.into_iter().find(|rules| rules.name() == name)
    }

    /// That of the engine's collation of the same name. `None` if "C" serves.
    fn locale(self) -> Option<&'static str> {
        match self {
            Rules::Insensitive => Some("und-u-ks-level1-x-chars"),
            Rules::PaddedInsensitive => Some("und-u-ks-level1-x-chars-pad"),
            Rules::PaddedExact => Some("und-x-bytes-chars-pad"),
            Rules::Exact => None,
        }
    }

    pub(super) fn is_exact(self) -> bool {
        matches!(self, Rules::PaddedExact | Rules::Exact)
    }
}

impl Collation {
    /// That of constants: insensitive unless a column says otherwise.
    pub(super) const DEFAULT: Collation =
        Collation { coercibility: Coercibility::Constant, rules: Rules::Insensitive };
    pub(super) const EXACT: Collation = Collation::of_column(Rules::Exact);

    pub(super) const fn of_column(rules: Rules) -> Collation {
        Collation { coercibility: Coercibility::Column, rules }
    }

    pub(super) fn of_clause(rules: Rules) -> Collation {
        Collation { coercibility: Coercibility::Clause, rules }
    }

    pub(super) fn of(values: &[Value]) -> Collation {
        values.iter().map(|value| value.class.collation()).max().unwrap_or(Collation::DEFAULT)
    }
}

/// The statements that create the collations which the database does not have yet.
pub(super) fn missing(catalog: &Catalog) -> Vec<String> {
    let exists = |rules: &Rules| {
        let mut stored = catalog.text_objects.values().map(|object| &object.name);
        stored.any(|name| names::last(name) == rules.name() && is_visible(catalog, name))
    };
    let creation = |rules: Rules| {
        let locale = rules.locale()?;
        Some(format!(
            "CREATE COLLATION IF NOT EXISTS {} (provider = icu, locale = '{locale}', deterministic = false)",
            rules.name()
        ))
    };
    Rules::ALL.into_iter().filter(|rules| !exists(rules)).filter_map(creation).collect()
}

impl Translator<'_> {
    /// What follows COLLATE in the engine's SQL.
    pub(super) fn collation_sql(&self, rules: Rules) -> &'static str {
        if rules.locale().is_none() {
            return "\"C\"";
        }
        self.uses_collation.set(true);
        rules.name()
    }

    /// The rules that stand in for a collation of MySQL's, with a warning if they differ.
    pub(super) fn named_collation(&mut self, name: &str) -> Result<Rules> {
        let name = name.to_ascii_lowercase();
        let is_padded = !name.contains("_0900_") && !name.contains("_nopad_");
        let rules = match name.rsplit('_').next() {
            Some("bin") if is_padded => Rules::PaddedExact,
            Some("bin") => Rules::Exact,
            Some("ci") if name.ends_with("_as_ci") => return Err(refusal(&format!("the collation {name}"))),
            Some("ci") if is_padded => Rules::PaddedInsensitive,
            Some("ci") => Rules::Insensitive,
            _ => return Err(refusal(&format!("the collation {name}"))),
        };
        if name != rules.name() && !rules.is_exact() {
            let message =
                format!("{} is used for {name}, so letters beyond ASCII may sort differently", rules.name());
            self.warnings.push(Error::new(SqlState::WARNING, message));
        }
        Ok(rules)
    }

    /// Returns the rules of its default collation. All texts are stored in UTF-8, which holds those of any character set.
    pub(super) fn character_set(&mut self, name: &str) -> Result<Rules> {
        let name = name.to_ascii_lowercase();
        refuse_if(name == "binary", "the character set binary")?;
        if !name.starts_with("utf8") {
            self.warnings.push(Error::new(SqlState::WARNING, format!("utf8mb4 is used for {name}")));
        }
        Ok(if name == "utf8mb4" { Rules::Insensitive } else { Rules::PaddedInsensitive })
    }
}
