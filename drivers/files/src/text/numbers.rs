//! What only looks like a plain number: decimal commas, codes such as `12E3`, versions such as `1.10`.

use super::infer::digits_only;
use std::collections::BTreeMap;

/// `1.234,50` as `1234.50`, and `1.204` as `1204`. `None` for what is no number where commas are decimal.
pub fn from_decimal_comma(text: &str) -> Option<String> {
    let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
    let (whole, fraction) =
        digits.split_once(',').map_or((digits, None), |(whole, fraction)| (whole, Some(fraction)));
    // Without a comma, blanks rather stand in a telephone number.
    let is_separator = |c| c == '.' || fraction.is_some() && matches!(c, ' ' | '\u{a0}' | '\u{202f}');
    let mut groups = whole.split(is_separator);
    let first = groups.next().filter(|first| digits_only(first))?;
    let is_grouped = first.len() <= 3
        && !first.starts_with('0')
        && groups.all(|group| group.len() == 3 && digits_only(group));
    let is_fraction = |text: &str| match text.split_once(['e', 'E']) {
        Some((digits, exponent)) => {
            digits_only(digits) && digits_only(exponent.strip_prefix(['+', '-']).unwrap_or(exponent))
        }
        None => digits_only(text),
    };
    ((first == whole || is_grouped) && fraction.is_none_or(is_fraction)).then(|| {
        let fraction = fraction.map_or(String::new(), |fraction| format!(".{fraction}"));
        format!("{sign}{}{fraction}", whole.replace(is_separator, ""))
    })
}

/// Whether `separator` may as well stand before thousands, as in `1,204`.
pub fn is_ambiguous(text: &str, separator: char) -> bool {
    text.trim_start_matches('-').split_once(separator).is_some_and(|(whole, fraction)| {
        digits_only(whole)
            && whole.len() <= 3
            && !whole.starts_with('0')
            && fraction.len() == 3
            && digits_only(fraction)
    })
}

/// Whether it has a comma that can only be decimal.
pub fn has_decimal_comma(text: &str) -> bool {
    text.contains(',') && !is_ambiguous(text, ',') && from_decimal_comma(text).is_some()
}

/// Watches a column of numbers for values that reading them as numbers would change.
#[derive(Clone, Debug, Default)]
pub struct Codes {
    /// The first such as `12E3`: no program writes a number so.
    code: Option<String>,
    /// A value has a fraction or a signed exponent.
    has_fractions: bool,
    /// A value is negative, or such as `1.05`.
    has_no_versions: bool,
    /// How each number with a point was written.
    spellings: BTreeMap<String, String>,
    /// Two spellings of one number.
    twins: Option<(String, String)>,
    /// The first such as `1.10`, and the first such as `1.9`.
    padded: Option<String>,
    short: Option<String>,
}

/// A column of more different values is one of measurements.
const VERSION_COUNT_MAX: usize = 10_000;

impl Codes {
    /// Takes the next number.
    pub fn observe(&mut self, value: &str) {
        let Some((whole, fraction)) = value.split_once('.') else {
            if let Some((mantissa, exponent)) = value.split_once(['e', 'E']) {
                let is_unsigned = digits_only(mantissa) && digits_only(exponent);
                self.has_fractions |= !is_unsigned;
                if is_unsigned && (value.contains('E') || mantissa.len() > 1 || exponent.starts_with('0')) {
                    self.code.get_or_insert_with(|| value.to_string());
                }
            }
            return;
        };
        self.has_fractions = true;
        self.has_no_versions |= !digits_only(whole)
            || !digits_only(fraction)
            || fraction.len() > 3
            || fraction.len() > 1 && fraction.starts_with('0')
            || self.spellings.len() > VERSION_COUNT_MAX;
        if self.has_no_versions {
            return;
        }
        if fraction.len() == 1 {
            self.short.get_or_insert_with(|| value.to_string());
        } else if fraction.ends_with('0') {
            self.padded.get_or_insert_with(|| value.to_string());
        }
        let first = self
            .spellings
            .entry(value.trim_end_matches('0').to_string())
            .or_insert_with(|| value.to_string());
        if first != value {
            self.twins.get_or_insert_with(|| (first.clone(), value.to_string()));
        }
    }

    /// Why the column must be text, if it must.
    pub fn why_text(&self) -> Option<String> {
        match (&self.code, &self.twins) {
            (Some(code), _) if !self.has_fractions => Some(format!("{code} looks like a code")),
            (_, Some((one, other))) if !self.has_no_versions => {
                Some(format!("{one} and {other} would be one number"))
            }
            _ => None,
        }
    }

    /// A value that is read as a number, though it may be none.
    pub fn doubtful(&self) -> Option<&str> {
        self.code
            .as_deref()
            .or(self.padded.as_deref().filter(|_| self.short.is_some() && !self.has_no_versions))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_commas() {
        for (text, expected) in [
            ("-1.234,50", "-1234.50"),
            ("1\u{a0}204,5", "1204.5"),
            ("1.204", "1204"),
            ("7", "7"),
            ("1,5E-07", "1.5E-07"),
        ] {
            assert_eq!(from_decimal_comma(text).as_deref(), Some(expected));
        }
        for text in ["3.5", "0.125", "1,2,3", "1,234.5", "123 456", "5,", ",5", ""] {
            assert_eq!(from_decimal_comma(text), None, "{text}");
        }
    }

    #[test]
    fn codes_and_versions_are_text_and_measurements_are_not() {
        let is_text = |values: &str| {
            let mut codes = Codes::default();
            values.split(' ').for_each(|value| codes.observe(value));
            codes.why_text().is_some()
        };
        assert!(["12E3 451", "7E2", "12e3", "1.10 1.9 1.1"].into_iter().all(is_text));
        assert!(
            !["1e5 2", "1E+05", "1E5 0.5", "19.90 5.5", "2.5 2.50 1.05", "1 1.0"].into_iter().any(is_text)
        );
    }
}
