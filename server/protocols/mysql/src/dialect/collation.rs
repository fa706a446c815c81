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

    /// Those that stand in for a collation of MySQL's, whose name is in lower case. That of a language has none: it tells apart
    /// letters that these take for the same. Only the default of `latin1` is let through, since old dumps name it without meaning to.
    pub(super) fn standing_for(name: &str) -> Result<Rules> {
        let is_padded = !name.contains("_0900_") && !name.contains("_nopad_");
        let is_neutral = |word: &str| {
            ["general", "unicode", "520", "0900", "uca1400", "mysql500", "nopad", "ai", "ci"].contains(&word)
        };
        let is_insensitive =
            name.ends_with("_ci") && name.split('_').skip(1).all(is_neutral) || name == "latin1_swedish_ci";
        Ok(match (name.ends_with("_bin"), is_padded) {
            (true, true) => Rules::PaddedExact,
            (true, false) => Rules::Exact,
            (false, true) if is_insensitive => Rules::PaddedInsensitive,
            (false, false) if is_insensitive => Rules::Insensitive,
            (false, _) => return Err(refusal(&format!("the collation {name}"))),
        })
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
    /// The same, unless only constants decide: those have the connection's rules.
    pub(super) fn settled(&self, collation: Collation) -> Collation {
        match collation.coercibility {
            Coercibility::Constant => Collation { rules: self.session.collation(), ..collation },
            Coercibility::Column | Coercibility::Clause => collation,
        }
    }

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
        let rules = Rules::standing_for(&name)?;
        if name != rules.name() && !rules.is_exact() {
            let message = format!(
                "{} is used for {name}, so letters beyond ASCII may compare and sort differently",
                rules.name()
            );
            self.warnings.push(Error::new(SqlState::WARNING, message));
        }
        Ok(rules)
    }

    /// Returns the rules of its default collation. All texts are stored in UTF-8, which holds those of any character set.
    pub(super) fn character_set(&mut self, name: &str) -> Result<Rules> {
        let name = name.to_ascii_lowercase();
        refuse_if(name == "binary", "the character set binary")?;
        if name == "utf8mb4" {
            return Ok(Rules::Insensitive);
        }
        let message = format!(
            "{} is used for {name}, so letters beyond ASCII may compare and sort differently",
            Rules::PaddedInsensitive.name()
        );
        self.warnings.push(Error::new(SqlState::WARNING, message));
        Ok(Rules::PaddedInsensitive)
    }
}
