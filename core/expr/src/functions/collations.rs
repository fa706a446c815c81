//! What the binder writes into a plan for texts that have a collation.

use super::arrays::text_of;
use super::extras::paths;
use super::kernel;
use super::sets::SetFunction;
use super::text_search::Cached;
use super::{ResultType, Scalar, TypedCall, Value, pattern, regexps, typed_entry};
use orrery_base::{Governor, Result};
use orrery_text::collation::{self, Collator};
use orrery_types::SqlType::{self, Bool, Text};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::locale::{CaseMapping, TextRules};
use orrery_types::datum::Datum;

/// `text COLLATE name`: the text as it is. Only the binder reads the name.
pub static COLLATE: Scalar =
    typed_entry("collate", &[Text, Text], Text, true, |call| Ok(call.args[0].clone()));

/// The same for a cast to a domain with a collation, which a COLLATE clause overrides.
pub static COLLATE_OF_DOMAIN: Scalar =
    typed_entry("collate of domain", &[Text, Text], Text, true, |call| Ok(call.args[0].clone()));

/// What is compared in place of a text or an array of texts: the value, a language tag, and [`collation::VERSION`]. An index of another
/// version has another expression, so no query uses it.
pub static SORT_KEY: Scalar =
    typed_entry("sort key", &[Text, Text, Text], Text, true, |call| keys(call, Ties::ByBytes));

/// The same under a nondeterministic collation, where it also stands for the value in equalities.
pub static EQUALITY_KEY: Scalar =
    typed_entry("equality key", &[Text, Text, Text], Text, true, |call| keys(call, Ties::Equal));

/// The value of a [`SORT_KEY`].
pub static ORIGINAL: Scalar = typed_entry("text of sort key", &[Text], Text, true, |call| {
    call.rows(true, |values| Ok(original(&values[0])))
});

/// What becomes of different texts that a language sorts alike.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ties {
    ByBytes,
    Equal,
}

/// The key of one value, as [`SORT_KEY`] or [`EQUALITY_KEY`] gives it. Errors: 0A000.
pub fn key_of(value: &Datum, language: &str, ties: Ties) -> Result<Datum> {
    let collator = collation::collator(language)?;
    Ok(map_texts(value, &|text| text_key(&collator, text, ties)))
}

/// The other way round, for [`Ties::ByBytes`].
pub fn original(key: &Datum) -> Datum {
    map_texts(key, &|key| collation::original(key).to_owned())
}

/// The function that takes the place of a built-in one under these rules.
pub fn variant(function: &Scalar, rules: &TextRules) -> Option<&'static Scalar> {
    let by_case = match rules.case {
        CaseMapping::Ascii => return None,
        CaseMapping::Simple => &SIMPLE_CASE,
        CaseMapping::Full => &FULL_CASE,
        CaseMapping::Libc => &LIBC_CASE,
        CaseMapping::Icu => &ICU_CASE,
        CaseMapping::LibcTurkic => &LIBC_TURKIC_CASE,
        CaseMapping::IcuTurkic => &ICU_TURKIC_CASE,
    };
    let by_classes =
        [&by_case.initcap].into_iter().chain(regexps::UNICODE_ENTRIES).filter(|_| rules.has_unicode_classes);
    by_case.others.iter().chain(by_classes).find(|variant| has_signature_of(variant, function))
}

/// Whether a function has a [`variant`] under any rules.
pub fn depends_on_case(function: &Scalar) -> bool {
    variant(
        function,
        &TextRules { case: CaseMapping::Full, has_unicode_classes: true, ..TextRules::default() },
    )
    .is_some()
}

/// The variant of a set-returning function under rules that have Unicode's classes.
pub fn unicode_set(function: &SetFunction) -> Option<&'static SetFunction> {
    regexps::UNICODE_SETS.iter().find(|variant| has_signature_of(&variant.signature, &function.signature))
}

/// What takes the place of a function that runs a JSON path. Its `like_regex` follows the database's rules, whatever the arguments are.
pub fn path_variant(function: &Scalar, database: &TextRules) -> Option<&'static Scalar> {
    let variants = database.has_unicode_classes.then_some(paths::UNICODE_ENTRIES)?;
    variants.iter().find(|variant| has_signature_of(variant, function))
}

/// The same for a set-returning function.
pub fn path_set_variant(function: &SetFunction, database: &TextRules) -> Option<&'static SetFunction> {
    let variants = database.has_unicode_classes.then_some(paths::UNICODE_SETS)?;
    variants.iter().find(|variant| has_signature_of(&variant.signature, &function.signature))
}

/// Whether a [`variant`] takes `I` for the capital of `ı`.
pub fn is_turkic(function: &Scalar) -> bool {
    LIBC_TURKIC_CASE
        .others
        .iter()
        .chain(&ICU_TURKIC_CASE.others)
        .any(|variant| std::ptr::eq(variant, function))
}

fn has_signature_of(variant: &Scalar, function: &Scalar) -> bool {
    variant.name == function.name && variant.args == function.args
}

/// The functions that map case in one way.
struct CaseFunctions {
    /// It also needs to know what a word is.
    initcap: Scalar,
    others: [Scalar; 7],
}

macro_rules! case_functions {
    ($case:expr) => {
        CaseFunctions {
            initcap: case_functions!($case, "initcap", capitalize),
            others: [
                case_functions!($case, "lower", lower),
                case_functions!($case, "upper", upper),
                case_functions!($case, "casefold", fold),
                case_functions!($case, "~~*", Text, false),
                case_functions!($case, "!~~*", Text, true),
                case_functions!($case, "~~*", SqlType::Char(None), false),
                case_functions!($case, "!~~*", SqlType::Char(None), true),
            ],
        }
    };
    ($case:expr, $name:literal, $map:ident) => {
        typed_entry($name, &[Text], Text, true, |call| mapped(call, $case, CaseMapping::$map))
    };
    ($case:expr, $name:literal, $input:expr, $is_negated:literal) => {
        Scalar::new($name, &[$input, Text], ResultType::Fixed(Bool), |context, args, rows| {
            pattern::like(context.governor, args, rows, Some($case), $is_negated)
        })
    };
}

static SIMPLE_CASE: CaseFunctions = case_functions!(CaseMapping::Simple);
static FULL_CASE: CaseFunctions = case_functions!(CaseMapping::Full);
static LIBC_CASE: CaseFunctions = case_functions!(CaseMapping::Libc);
static ICU_CASE: CaseFunctions = case_functions!(CaseMapping::Icu);
static LIBC_TURKIC_CASE: CaseFunctions = case_functions!(CaseMapping::LibcTurkic);
static ICU_TURKIC_CASE: CaseFunctions = case_functions!(CaseMapping::IcuTurkic);

fn mapped(call: &TypedCall<'_>, case: CaseMapping, map: fn(CaseMapping, &str) -> String) -> Result<Value> {
    kernel::texts(call.args, call.row_count, |row, out| {
        row.text(0).map(|text| out.push_str(&map(case, text)))
    })
}

fn keys(call: &TypedCall<'_>, ties: Ties) -> Result<Value> {
    let mut collator = Cached::EMPTY;
    let governor = call.context.governor;
    if call.result == Text {
        return kernel::rows(call.args, call.row_count, Text, |row, out| {
            charge(governor, row.text(0)?.len())?;
            out.push_text(&mut text_key(collator.get(row.text(1)?, collation::collator)?, row.text(0)?, ties))
        });
    }
    call.rows(true, |values| {
        charge(governor, crate::eval::sizes::datum_bytes(&values[0]))?;
        let collator = collator.get(text_of(&values[1])?, collation::collator)?;
        Ok(map_texts(&values[0], &|text| text_key(collator, text, ties)))
    })
}

pub(super) fn charge(governor: &Governor, text_bytes: usize) -> Result<()> {
    /// The memory and the work for each byte of a text.
    const COST: usize = 32;
    governor.check_value(text_bytes.saturating_mul(COST))?;
    governor.spend(text_bytes.saturating_mul(COST))
}

pub(super) fn text_key(collator: &Collator, text: &str, ties: Ties) -> String {
    let mut key = String::new();
    collator(text, &mut key);
    debug_assert!(
        key.contains(orrery_types::catalog::SORT_KEY_SEPARATOR),
        "the bounds of partitions are cut there"
    );
    if ties == Ties::Equal {
        key.truncate(collation::without_original(&key).len());
    }
    key
}

fn map_texts(value: &Datum, map: &dyn Fn(&str) -> String) -> Datum {
    match value {
        Datum::Text(text) => Datum::Text(map(text).into()),
        Datum::Array(array) => {
            let items = array.items.iter().map(|item| map_texts(item, map)).collect();
            Datum::Array(ArrayValue { element: Text, dimensions: array.dimensions.clone(), items }.into())
        }
        other => other.clone(),
    }
}
