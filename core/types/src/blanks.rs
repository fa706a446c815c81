//! The blanks that input functions skip: those of C's `isspace`. Other Unicode blanks are data, so `str::trim` would change a value.

/// Whether PostgreSQL takes the character for a blank. Unlike `char::is_ascii_whitespace`, that includes the vertical tab.
#[inline]
pub fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t'..='\r')
}

/// `str::trim` and its siblings, for those blanks.
pub trait TrimBlanks {
    fn trim_blanks(&self) -> &str;
    fn trim_blanks_start(&self) -> &str;
    fn trim_blanks_end(&self) -> &str;
}

impl TrimBlanks for str {
    #[inline]
    fn trim_blanks(&self) -> &str {
        self.trim_matches(is_blank)
    }

    #[inline]
    fn trim_blanks_start(&self) -> &str {
        self.trim_start_matches(is_blank)
    }

    #[inline]
    fn trim_blanks_end(&self) -> &str {
        self.trim_end_matches(is_blank)
    }
}
