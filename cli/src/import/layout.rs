//! What form a file has: separator, line ends, lines above the names, whether there are names at all. Judged by its beginning, unless
//! the user says it.
//!
//! It errs on the side of asking: where the beginning can be read in two ways, it is refused with the option that says which.

use super::csv::{Dialect, Field, Reader};
use super::groups;
use super::infer::{ColumnType, is_year};
use crate::error::{Result, ShellError};

/// What the user said.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// Between fields.
    pub delimiter: Option<u8>,
    /// Lines to leave out at the beginning.
    pub skip: Option<u64>,
    /// Whether the first line after them names the columns.
    pub has_names: Option<bool>,
}

/// The form of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// How fields are kept apart.
    pub dialect: Dialect,
    /// Lines before the first that counts.
    pub skip: u64,
    /// Records from there on that group the columns; the names are below them.
    pub group_count: usize,
    /// Whether the next one names the columns.
    pub has_names: bool,
    /// How many fields most records have.
    pub width: usize,
    /// All fields stand in quotes.
    pub all_quoted: bool,
    /// What was assumed, where it is not the usual.
    pub notes: Vec<String>,
}

const DELIMITERS: [u8; 4] = [b',', b';', b'\t', b'|'];
/// Records that are looked at.
const RECORD_COUNT_MAX: usize = 200;
/// Records that may are above the names.
const TITLE_COUNT_MAX: usize = 20;

struct Record {
    line: u64,
    fields: Vec<Field>,
}

impl Record {
    fn present_count(&self) -> usize {
        let all_quoted = self.is_all_quoted();
        self.fields.iter().filter(|field| !field.is_absent(all_quoted)).count()
    }

    fn is_all_quoted(&self) -> bool {
        self.fields.iter().all(|field| field.is_quoted)
    }

    /// Or dates, or the like.
    fn has_numbers(&self) -> bool {
        self.fields.iter().any(|field| ColumnType::of(field.text.trim()) != ColumnType::Text)
    }

    fn has_only_text(&self) -> bool {
        self.fields
            .iter()
            .all(|field| !field.is_absent(true) && ColumnType::of(field.text.trim()) == ColumnType::Text)
    }
}

/// Judges the `sample` of a file; `is_whole`: there is no more.
///
/// # Errors
/// Two separators would do.
pub fn judge(sample: &[u8], is_whole: bool, told: &Told, name: &str) -> Result<Layout> {
    let line_end = line_end(sample);
    let mut skip = told.skip.unwrap_or(0);
    let mut sample = after_lines(sample, line_end, skip);
    let mut delimiter = told.delimiter;
    let mut notes = Vec::new();
    if let Some(said) = said_by_excel(sample) {
        // Excel's own line, for Excel.
        delimiter = delimiter.or(Some(said));
        (sample, skip) = (after_lines(sample, line_end, 1), skip + 1);
    }
    let delimiter = match delimiter {
        Some(delimiter) => delimiter,
        None => guess_delimiter(sample, is_whole, line_end, name)?,
    };
    let dialect = Dialect { delimiter, line_end, has_blanks: has_blanks(sample, delimiter) };
    if delimiter != b',' && told.delimiter.is_none() {
        notes.push(format!("separated by {}", shown(delimiter)));
    }
    let records = records(sample, is_whole, dialect);
    let (width, _) = usual_width(&records);
    let title_count = if told.skip.is_some() { 0 } else { title_count(&records, width) };
    let lines_before = skip;
    if let (Some(first), true) = (records.get(title_count), title_count > 0) {
        skip += first.line - 1;
        notes.push(match skip {
            1 => "line 1 is a title".to_string(),
            _ => format!("lines 1 to {skip} are a title"),
        });
    }
    let group_count = match told.has_names {
        Some(_) => 0,
        None => group_count(&records[title_count..], lines_before, &mut notes),
    };
    let first_index = title_count + group_count;
    let has_names = told.has_names.unwrap_or_else(|| {
        let has_names = group_count > 0
            || records.get(first_index).is_none_or(|first| !looks_like_data(first, &records[first_index + 1..]));
        if !has_names {
            notes.push("the first line looks like data, so the columns have no names (--header says that it has them)".into());
        }
        has_names
    });
    if told.has_names.is_none() && told.skip.is_none() && has_names && width == 2 {
        notes.extend(doubt_of_title(&records[first_index..], lines_before));
    }
    let all_quoted = records.iter().all(Record::is_all_quoted);
    Ok(Layout { dialect, skip, group_count, has_names, width, all_quoted, notes })
}

/// A delimiter for people.
pub fn shown(delimiter: u8) -> String {
    if delimiter == b'\t' { "tabs".to_string() } else { format!("\"{}\"", char::from(delimiter)) }
}

/// Walks what stands outside of quotes.
fn outside_quotes(sample: &[u8]) -> impl Iterator<Item = (usize, u8)> {
    let mut is_quoted = false;
    sample.iter().copied().enumerate().filter(move |(_, byte)| {
        is_quoted ^= *byte == b'"';
        !is_quoted
    })
}

fn line_end(sample: &[u8]) -> u8 {
    let mut returns = false;
    for (_, byte) in outside_quotes(sample) {
        match byte {
            b'\n' => return b'\n',
            b'\r' => returns = true,
            _ => {}
        }
    }
    if returns { b'\r' } else { b'\n' }
}

fn after_lines(sample: &[u8], line_end: u8, count: u64) -> &[u8] {
    let mut rest = sample;
    for _ in 0..count {
        rest = rest.iter().position(|byte| *byte == line_end).map_or(&[], |at| &rest[at + 1..]);
    }
    rest
}

/// `sep=;` in the first line.
fn said_by_excel(sample: &[u8]) -> Option<u8> {
    let line = sample.split(|byte| matches!(byte, b'\n' | b'\r')).next()?;
    let line = line.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")).unwrap_or(line);
    match line {
        [name @ .., b'=', delimiter] if name.eq_ignore_ascii_case(b"sep") => Some(*delimiter),
        _ => None,
    }
}

fn has_blanks(sample: &[u8], delimiter: u8) -> bool {
    let mut count = 0;
    for (at, byte) in outside_quotes(sample) {
        match sample.get(at + 1) {
            _ if byte != delimiter => {}
            Some(b' ') => count += 1,
            Some(b'"') => {}
            _ => return false,
        }
    }
    count > 1
}

fn records(sample: &[u8], is_whole: bool, dialect: Dialect) -> Vec<Record> {
    let mut reader = Reader::new(sample, "", dialect);
    let mut records = Vec::new();
    // What is wrong with a record is told when it is read.
    while let (true, Ok(Some(fields))) = (records.len() < RECORD_COUNT_MAX, reader.next_record()) {
        records.push(Record { line: reader.record_line(), fields });
    }
    if !is_whole && records.len() < RECORD_COUNT_MAX && records.len() > 1 {
        records.pop();
    }
    records
}

/// The number of fields that most records have, and how many of a thousand have it.
fn usual_width(records: &[Record]) -> (usize, usize) {
    let count = |width: usize| records.iter().filter(|record| record.fields.len() == width).count();
    let widths = records.iter().map(|record| record.fields.len());
    let usual = widths.max_by_key(|&width| (count(width), width)).unwrap_or(0);
    (usual, count(usual) * 1000 / records.len().max(1))
}

/// The separator by which most lines have the same number of fields, more than one.
fn guess_delimiter(sample: &[u8], is_whole: bool, line_end: u8, name: &str) -> Result<u8> {
    let mut found: Vec<(usize, u8)> = Vec::new();
    let mut record_count = 0;
    // A quote in the middle of a field shows that the field does not end where it should.
    let is_sound =
        |record: &&Record| record.fields.iter().all(|field| field.is_quoted || !field.text.contains('"'));
    for delimiter in DELIMITERS {
        let records = records(
            sample,
            is_whole,
            Dialect { delimiter, line_end, has_blanks: has_blanks(sample, delimiter) },
        );
        let (width, share) = usual_width(&records);
        record_count = record_count.max(records.len());
        if width > 1 {
            // What cannot be read to its end by this separator counts by how far that went.
            found.push((share * records.iter().filter(is_sound).count(), delimiter));
        }
    }
    found.sort_by_key(|(share, _)| std::cmp::Reverse(*share));
    match found[..] {
        [] => Ok(b','),
        [(first, one), (second, other), ..] if first == second && record_count > 1 => {
            let (one, other) = (shown(one), shown(other));
            let message = format!(
                "{name}: the fields may be separated by {one} or by {other}: say which with --delimiter"
            );
            Err(ShellError::Usage(message))
        }
        [(_, delimiter), ..] => Ok(delimiter),
    }
}

/// How many records are above the names: each has little beside one text, where the others are full.
fn title_count(records: &[Record], width: usize) -> usize {
    let is_title = |index: usize| {
        let (record, next) = (&records[index], records.get(index + 1));
        let present_count = record.present_count();
        match record.fields.len() == width {
            _ if width < 2 || next.is_none() => false,
            // A spreadsheet gives all lines the same number of fields.
            true if width > 2 => present_count <= 1,
            true => {
                let has_numbers = records[index + 1..].iter().any(Record::has_numbers);
                let is_set_apart = present_count == 0
                    || next.is_some_and(|next| next.present_count() == 0 || next.line > record.line + 1);
                let is_above_names = records[index + 1..].iter().find(|it| it.present_count() > 0);
                present_count <= 1
                    && is_above_names.is_some_and(Record::has_only_text)
                    && (has_numbers || is_set_apart)
            }
            false => present_count <= (width / 2).max(1),
        }
    };
    (0..records.len().min(TITLE_COUNT_MAX)).take_while(|&index| is_title(index)).count()
}

/// Above two columns of texts, one text may be a title as well as the name of the first.
fn doubt_of_title(records: &[Record], lines_before: u64) -> Option<String> {
    let [first, second, ..] = records else { return None };
    let (line, has_one_name) = (lines_before + first.line, first.fields.get(1)?.is_absent(true));
    (has_one_name && second.has_only_text())
        .then(|| format!("line {line} was taken for the names; if it is a title, say --skip {line}"))
}

/// How many records group the columns; what is found is noted.
fn group_count(records: &[Record], lines_before: u64, notes: &mut Vec<String>) -> usize {
    let rows: Vec<Vec<&str>> =
        records.iter().map(|record| record.fields.iter().map(|field| field.text.trim()).collect()).collect();
    let Some((count, is_sure)) = groups::count(&rows) else { return 0 };
    let line = |index: usize| lines_before + records[index].line;
    let (first, last, names) = (line(0), line(count - 1), line(count));
    notes.push(match (is_sure, count) {
        (true, 1) => format!("line {first} groups the columns, whose names are in line {names}"),
        (true, _) => format!("lines {first} to {last} group the columns, whose names are in line {names}"),
        (false, _) => {
            format!("line {first} was taken for the names; if it groups columns, say --skip {last}")
        }
    });
    if is_sure { count } else { 0 }
}

/// Whether a record has a number, a date or the like where those below have one too. Years above columns of other numbers are names.
fn looks_like_data(first: &Record, below: &[Record]) -> bool {
    let type_below = |column: usize| {
        let fields = below.iter().filter_map(|record| record.fields.get(column));
        let types = fields
            .filter(|field| !field.text.trim().is_empty())
            .map(|field| ColumnType::of(field.text.trim()));
        types.reduce(ColumnType::join)
    };
    let has_years_below = |column: usize| {
        let mut fields = below.iter().filter_map(|record| record.fields.get(column));
        fields.all(|field| field.text.trim().is_empty() || is_year(field.text.trim()))
    };
    first.fields.iter().enumerate().any(|(column, field)| {
        let text = field.text.trim();
        let of = ColumnType::of(text);
        let fits = of != ColumnType::Text
            && type_below(column).is_some_and(|below| below.join(of) != ColumnType::Text);
        fits && (!is_year(text) || has_years_below(column))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `separator, skipped lines, names?, blanks?`
    fn check(text: &str, expected: (char, u64, bool)) {
        let layout = judge(text.as_bytes(), true, &Told::default(), "x").unwrap();
        let found = (char::from(layout.dialect.delimiter), layout.skip, layout.has_names);
        assert_eq!(found, expected, "{text:?}: {layout:?}");
    }

    #[test]
    fn separators() {
        check("a,b\n1,2\n", (',', 0, true));
        check("room;floor\nA;1,5\nB;2,5\n", (';', 0, true));
        check("a\tb\nx, y\t1\nz\t2\n", ('\t', 0, true));
        check("a|b\r1|2\r", ('|', 0, true));
        check("a\nhello\n", (',', 0, true));
        check("a,\"b;c;d\"\n1,\"x;y;z\"\n", (',', 0, true));
        check("sep=;\na;b\n1;2\n", (';', 1, true));
        check("\"a\";\"b, c\"\n\"1\";\"2, 3\"\n\"1\";\"2\"\n", (';', 0, true));
        let ambiguous = judge(b"Smith, J;3\nBlack, K;4\n", true, &Told::default(), "x").unwrap_err();
        assert!(ambiguous.to_string().contains("\",\" or by \";\""), "{ambiguous}");
        let told = Told { delimiter: Some(b';'), ..Told::default() };
        assert_eq!(judge(b"Smith, J;3\nBlack, K;4\n", true, &told, "x").unwrap().dialect.delimiter, b';');
    }

    #[test]
    fn titles() {
        check("Sales 2024,,\nday,sum,n\n1,2,3\n", (',', 1, true));
        check("Sales 2024\n\nday,sum,n\n1,2,3\n2,3,4\n", (',', 2, true));
        check("Sales,\nday,sum\nmon,2\n", (',', 1, true));
        check("id,\n1,x\n", (',', 0, true));
        check("id,name\n1,a,x\n2,b,y\n", (',', 0, true));
    }

    #[test]
    fn groups_above_the_names() {
        let rows = "id,name,day,amount,tax\n1,a,2024-01-01,5,2\n2,b,2024-01-02,6,2\n";
        for (above, skip, group_count, said) in [
            ("Details,,,Values,\n", 0, 1, "line 1 groups the columns, whose names are in line 2"),
            (",,,Values,\n", 1, 0, "line 1 is a title"),
            (
                "Sales,,,,\n\nDetails,,,Values,\n",
                2,
                1,
                "line 3 groups the columns, whose names are in line 4",
            ),
            ("A,,,B,\nC,,D,,\n", 0, 2, "lines 1 to 2 group the columns, whose names are in line 3"),
        ] {
            let text = format!("{above}{rows}");
            let layout = judge(text.as_bytes(), true, &Told::default(), "x").unwrap();
            assert_eq!(
                (layout.skip, layout.group_count, layout.has_names),
                (skip, group_count, true),
                "{text}"
            );
            assert!(layout.notes.iter().any(|note| note == said), "{layout:?}");
            let told = Told { has_names: Some(true), ..Told::default() };
            assert_eq!(judge(text.as_bytes(), true, &told, "x").unwrap().group_count, 0);
        }
        let unsure = judge(b"a,,b,\nc,d,e,f\ng,h,i,j\n", true, &Told::default(), "x").unwrap();
        assert!(unsure.group_count == 0 && unsure.notes[0].ends_with("say --skip 1"), "{unsure:?}");
    }

    #[test]
    fn names_or_data() {
        check("2B,410,AER\n2B,411,KZN\n", (',', 0, false));
        check("country,2019,2020\nDE,83.1,83.2\n", (',', 0, true));
        check("country,2019,2020\nDE,1500,1600\nFR,900,\nIT,700,800\n", (',', 0, true));
        check("AA,2013\nUA,2014\n", (',', 0, false));
        check("a,b\nx,y\n", (',', 0, true));
        check("2024-01-01,x\n2024-01-02,y\n", (',', 0, false));
    }

    #[test]
    fn blanks_after_separators() {
        let has_blanks =
            |text: &str| judge(text.as_bytes(), true, &Told::default(), "x").unwrap().dialect.has_blanks;
        assert!(has_blanks("id, title\n1, \"Paint, red\"\n"));
        assert!(!has_blanks("id,title\n1, Paint\n"));
    }
}
