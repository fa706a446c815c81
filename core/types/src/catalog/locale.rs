//! Locales: what orders texts and maps their case, for a database or for a collation (docs/reference/collations.md).

use orrery_base::{Error, Result, SqlState};
use std::fmt;

/// Ends the name of a collation or a locale of ICU.
pub const ICU_SUFFIX: &str = "-x-icu";

/// The locales of [`Provider::Builtin`], each after the name of its collation.
const BUILTIN_LOCALES: [(&str, &str); 2] = [("pg_c_utf8", "C.UTF-8"), ("pg_unicode_fast", "PG_UNICODE_FAST")];

/// Whose name a locale has. The order of every language is ICU4X's here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    Libc,
    Icu,
    Builtin,
}

impl Provider {
    /// Errors: 42P17.
    pub fn named(name: &str) -> Result<Provider> {
        let mut all = [Provider::Libc, Provider::Icu, Provider::Builtin].into_iter();
        all.find(|provider| provider.name().eq_ignore_ascii_case(name)).ok_or_else(|| {
            Error::new(
                SqlState::INVALID_OBJECT_DEFINITION,
                format!("unrecognized collation provider: {name}"),
            )
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Provider::Libc => "libc",
            Provider::Icu => "icu",
            Provider::Builtin => "builtin",
        }
    }

    /// As in `pg_collation` and `pg_database`.
    pub fn letter(self) -> &'static str {
        match self {
            Provider::Libc => "c",
            Provider::Icu => "i",
            Provider::Builtin => "b",
        }
    }
}

/// Which letters have another case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CaseMapping {
    #[default]
    Ascii,
    /// Unicode's, one character for each.
    Simple,
    /// Unicode's, where `ß` becomes `SS`.
    Full,
    /// As `Simple`, but folding only lowers.
    Libc,
    /// As `Full`, but `don't` is one word.
    Icu,
    /// As `Libc`, but `i` pairs with `İ` and `ı` with `I`, as in Turkish and Azeri.
    LibcTurkic,
    /// As `Icu`, with the same pairs.
    IcuTurkic,
}

/// What a locale or a collation does to texts. The default is that of `C`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextRules {
    /// The BCP 47 tag of the order; `None` orders by bytes.
    pub language: Option<String>,
    pub case: CaseMapping,
    /// Regular expressions and `initcap` know letters beyond ASCII.
    pub has_unicode_classes: bool,
    /// Texts that sort alike are equal.
    pub is_nondeterministic: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Locale {
    pub provider: Provider,
    /// The name of the locale that orders texts.
    pub collate: String,
    /// The name of the locale that classifies characters. Only libc's can differ from `collate`.
    pub ctype: String,
    pub rules: TextRules,
}

impl Default for Locale {
    fn default() -> Locale {
        Locale {
            provider: Provider::Libc,
            collate: "C".to_owned(),
            ctype: "C".to_owned(),
            rules: TextRules::default(),
        }
    }
}

impl Locale {
    /// Errors: 22023 for a name that the provider cannot have.
    pub fn new(provider: Provider, collate: &str, ctype: &str) -> Result<Locale> {
        let ctype = if provider == Provider::Libc { ctype } else { collate };
        let is_turkic = matches!(ctype.split(['-', '_', '@', '.']).next(), Some("tr" | "az"));
        let (language, case) = match (provider, collate) {
            (Provider::Icu, _) => (
                Some(icu_language(collate)),
                if is_turkic { CaseMapping::IcuTurkic } else { CaseMapping::Icu },
            ),
            (Provider::Builtin, "C") => (None, CaseMapping::Ascii),
            (Provider::Builtin, "C.UTF-8" | "C.UTF8") => (None, CaseMapping::Simple),
            (Provider::Builtin, "PG_UNICODE_FAST") => (None, CaseMapping::Full),
            (Provider::Builtin, _) => return Err(invalid(collate)),
            (Provider::Libc, _) => {
                libc_language(ctype)?;
                (
                    libc_language(collate)?,
                    match ctype {
                        "C" | "POSIX" => CaseMapping::Ascii,
                        _ if is_turkic => CaseMapping::LibcTurkic,
                        _ => CaseMapping::Libc,
                    },
                )
            }
        };
        let rules = TextRules {
            language,
            case,
            has_unicode_classes: case != CaseMapping::Ascii,
            is_nondeterministic: false,
        };
        Ok(Locale { provider, collate: collate.to_owned(), ctype: ctype.to_owned(), rules })
    }

    /// Reads what [`fmt::Display`] writes. Errors: 22023.
    pub fn parse(name: &str) -> Result<Locale> {
        if let Some((_, locale)) = BUILTIN_LOCALES.iter().find(|(collation, _)| *collation == name) {
            return Locale::new(Provider::Builtin, locale, locale);
        }
        if let Some(locale) = name.strip_suffix(ICU_SUFFIX) {
            return Locale::new(Provider::Icu, locale, locale);
        }
        let (collate, ctype) = name
            .strip_prefix("LC_COLLATE=")
            .and_then(|rest| rest.split_once(";LC_CTYPE="))
            .unwrap_or((name, name));
        Locale::new(Provider::Libc, collate, ctype)
    }

    /// Takes the word `locale=…` out of the options of a database, and returns the other words. Errors: 22023.
    pub fn split_option(words: &str) -> Result<(Option<Locale>, String)> {
        const PREFIX: &str = "locale=";
        let (own, others): (Vec<_>, Vec<_>) =
            words.split_whitespace().partition(|word| word.starts_with(PREFIX));
        Ok((own.last().map(|word| Locale::parse(&word[PREFIX.len()..])).transpose()?, others.join(" ")))
    }

    /// The statement that gives a database this locale.
    pub fn statement(&self) -> String {
        format!("SET orrery.database_locale TO '{}'", self.to_string().replace('\'', "''"))
    }

    /// Whether it is `C` under any name.
    pub fn is_plain(&self) -> bool {
        self.rules == TextRules::default()
    }

    /// `lc_collate` and `lc_ctype`. A dump names them also beside another provider, where `C` is valid on every system.
    pub fn libc_names(&self) -> [&str; 2] {
        if self.provider == Provider::Libc { [&self.collate, &self.ctype] } else { ["C", "C"] }
    }

    /// The locale of ICU or of the builtin provider.
    pub fn provider_name(&self) -> Option<&str> {
        (self.provider != Provider::Libc).then_some(&self.collate)
    }
}

/// One word for all of it, which options take and the catalog stores.
impl fmt::Display for Locale {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Locale { collate, ctype, .. } = self;
        let [(simple, _), (full, _)] = BUILTIN_LOCALES;
        match (self.provider, self.rules.case) {
            (Provider::Icu, _) => write!(out, "{collate}{ICU_SUFFIX}"),
            (Provider::Builtin, CaseMapping::Simple) => out.write_str(simple),
            (Provider::Builtin, CaseMapping::Full) => out.write_str(full),
            _ if collate == ctype => out.write_str(collate),
            _ => write!(out, "LC_COLLATE={collate};LC_CTYPE={ctype}"),
        }
    }
}

/// What CREATE DATABASE says of the locale.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocaleOptions {
    pub provider: Option<Provider>,
    pub locale: Option<String>,
    pub lc_collate: Option<String>,
    pub lc_ctype: Option<String>,
    /// ICU_LOCALE or BUILTIN_LOCALE, with the provider that it is for.
    pub of_provider: Option<(Provider, String)>,
}

impl LocaleOptions {
    /// Takes what is not said from the template's locale. Errors: 22023, 42P17.
    pub fn over(&self, template: &Locale) -> Result<Locale> {
        let provider = self.provider.unwrap_or(template.provider);
        if let Some((needed, _)) = self.of_provider.as_ref().filter(|(needed, _)| *needed != provider) {
            let message =
                format!("{0} locale cannot be specified unless locale provider is {0}", needed.name());
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        let general = self.locale.as_deref();
        if provider == Provider::Libc {
            let [collate, ctype] = template.libc_names();
            return Locale::new(
                provider,
                self.lc_collate.as_deref().or(general).unwrap_or(collate),
                self.lc_ctype.as_deref().or(general).unwrap_or(ctype),
            );
        }
        let inherited = template.provider_name().filter(|_| template.provider == provider);
        let name = self.of_provider.as_ref().map(|(_, name)| name.as_str()).or(general).or(inherited);
        let name = name.ok_or_else(|| {
            Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("a locale must be specified for the provider {}", provider.name()),
            )
        })?;
        Locale::new(provider, name, name)
    }
}

/// Whether a text has the form of a language's code in ISO 639.
pub fn is_language(code: &str) -> bool {
    (2..=3).contains(&code.len()) && code.bytes().all(|byte| byte.is_ascii_lowercase())
}

fn invalid(name: &str) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("could not create locale \"{name}\""))
        .with_hint("Locales have names such as C, C.UTF-8 and en_US.UTF-8.")
}

fn without_encoding(name: &str) -> &str {
    [".UTF-8", ".utf-8", ".UTF8", ".utf8"]
        .iter()
        .find_map(|encoding| name.strip_suffix(encoding))
        .unwrap_or(name)
}

fn libc_language(name: &str) -> Result<Option<String>> {
    let is_region = |code: &str| code.len() == 2 && code.bytes().all(|byte| byte.is_ascii_uppercase());
    match without_encoding(name) {
        "C" | "POSIX" => Ok(None),
        plain
            if plain
                .split_once('_')
                .is_some_and(|(language, region)| is_language(language) && is_region(region)) =>
        {
            Ok(Some(plain.replace('_', "-")))
        }
        _ => Err(invalid(name)),
    }
}

/// The tag for a locale of ICU, which may have the older form `de@collation=phonebook` (Unicode's TR 35, part 5).
fn icu_language(name: &str) -> String {
    let (base, keywords) = name.split_once('@').unwrap_or((name, ""));
    let mut tag = match without_encoding(base) {
        "" | "root" => "und".to_owned(),
        plain => plain.replace('_', "-"),
    };
    if keywords.is_empty() {
        return tag;
    }
    tag.push_str("-u");
    for word in keywords.to_ascii_lowercase().split([';', '=']) {
        tag.push('-');
        tag.push_str(match word {
            "collation" => "co",
            "colalternate" => "ka",
            "colbackwards" => "kb",
            "colcaselevel" => "kc",
            "colcasefirst" => "kf",
            "colnormalization" => "kk",
            "colnumeric" => "kn",
            "colreorder" => "kr",
            "colstrength" => "ks",
            "primary" => "level1",
            "secondary" => "level2",
            "tertiary" => "level3",
            "quaternary" => "level4",
            "identical" => "identic",
            "non-ignorable" => "noignore",
            "phonebook" => "phonebk",
            "traditional" => "trad",
            "dictionary" => "dict",
            "yes" => "true",
            "no" => "false",
            other => other,
        });
    }
    tag
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locale_reads_back_from_its_name() {
        for (name, language, case) in [
            ("C", None, CaseMapping::Ascii),
            ("C.UTF-8", None, CaseMapping::Libc),
            ("de_AT.utf8", Some("de-AT"), CaseMapping::Libc),
            ("tr_TR.UTF-8", Some("tr-TR"), CaseMapping::LibcTurkic),
            ("LC_COLLATE=C;LC_CTYPE=en_US.UTF-8", None, CaseMapping::Libc),
            (
                "@colStrength=secondary;colNumeric=yes-x-icu",
                Some("und-u-ks-level2-kn-true"),
                CaseMapping::Icu,
            ),
            ("pg_c_utf8", None, CaseMapping::Simple),
            ("pg_unicode_fast", None, CaseMapping::Full),
        ] {
            let locale = Locale::parse(name).unwrap();
            assert_eq!(
                (locale.to_string().as_str(), locale.rules.language.as_deref(), locale.rules.case),
                (name, language, case)
            );
        }
        assert!(Locale::parse("english").is_err());
    }
}
