//! Turns the line numbers in COPY's errors into those of the user's file.

use crate::error::ShellError;

/// Where in the file the lines came from that the database was given: it tells its own.
pub struct Places {
    /// From this line given on, this much is to be added.
    pub shifts: Vec<(u64, i64)>,
}

impl Places {
    fn line(&self, given: u64) -> u64 {
        let at = self.shifts.partition_point(|(from, _)| *from <= given);
        at.checked_sub(1).map_or(given, |at| given.saturating_add_signed(self.shifts[at].1))
    }

    /// `COPY t, line 4` becomes the file's name and line.
    pub fn place(&self, error: ShellError, name: &str) -> ShellError {
        let ShellError::Sql(mut error) = error else { return error };
        let detail = error.detail.take();
        error.detail = detail.map(|detail| self.told(&detail, name).unwrap_or(detail));
        ShellError::Sql(error)
    }

    fn told(&self, detail: &str, name: &str) -> Option<String> {
        let start = detail.rfind("COPY ")?;
        let number_at = start + detail[start..].find(", line")? + ", line".len();
        let rest = detail[number_at..].trim_start_matches('s').trim_start();
        let mut ends = rest.splitn(2, |c: char| !c.is_ascii_digit());
        let (first, after) = (
            ends.next()?.parse().ok()?,
            &rest[rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len())..],
        );
        let (before, first) = (&detail[..start], self.line(first));
        if let Some(last) = after.strip_prefix(" to ") {
            let digits = last.find(|c: char| !c.is_ascii_digit()).unwrap_or(last.len());
            let (last, after) = (self.line(last[..digits].parse().ok()?), &last[digits..]);
            return Some(format!("{before}{name}, lines {first} to {last}{after}"));
        }
        Some(format!("{before}{name}, line {first}{after}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_the_files_own() {
        let places = Places { shifts: vec![(1, 3), (5, 4)] };
        assert_eq!([1, 2, 5, 6].map(|given| places.line(given)), [4, 5, 9, 10]);
        for (detail, expected) in [
            ("COPY t, line 5, column qty: \"12a\"", "x.csv, line 9, column qty: \"12a\""),
            (
                "Failing row contains (1). (COPY t, lines 1 to 6)",
                "Failing row contains (1). (x.csv, lines 4 to 10)",
            ),
        ] {
            assert_eq!(places.told(detail, "x.csv").unwrap(), expected);
        }
    }
}
