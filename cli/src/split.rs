//! Cuts a stream of text into statements and backslash commands, as text arrives.
//!
//! It knows just enough of the lexical rules of PostgreSQL's dialect to tell a `;` that ends a statement from one inside
//! a string, a quoted name, a dollar quote, a comment (block comments nest), a rule's actions or a function's `BEGIN ATOMIC … END`.
//! It does not check anything: an unfinished string is found by the parser. The scan never goes back, so a statement of many megabytes that
//! arrives line by line costs its length once.

/// What was cut off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// A statement without its `;`, with the line (from 1) at which it begins.
    Statement {
        /// Its text, leading and trailing blanks gone.
        text: String,
        /// Where it begins in the input.
        line: usize,
    },
    /// A backslash command: the rest of its line, without the backslash.
    Command {
        /// Its text.
        text: String,
        /// The unfinished statement that it follows, as it is.
        pending: String,
        /// Where it stands in the input.
        line: usize,
    },
    /// A line such as `.tables` in place of a statement, as SQLite's shell takes it.
    DotCommand {
        /// Its text, without the dot.
        text: String,
        /// Where it stands in the input.
        line: usize,
    },
}

/// What a stretch of text is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Region {
    Code,
    /// A string literal, with its quotes.
    String,
    QuotedName,
    Comment,
}

/// The quote or comment that is open at some place of a text.
#[derive(Clone, Debug, Default)]
pub struct Context(State);

impl Context {
    /// Cuts a text that begins in this context into its regions.
    pub fn regions<'t>(&self, text: &'t str) -> Vec<(Region, &'t str)> {
        let mut state = self.0.clone();
        let mut regions = Vec::new();
        let mut current = state.region();
        let mut start = 0;
        let mut at = 0;
        while at < text.len() {
            let before = state.region();
            let length = step(&mut state, text.as_bytes(), at);
            // A delimiter belongs to the region that it opens or closes.
            let region = if before == Region::Code { state.region() } else { before };
            if region != current {
                regions.push((current, &text[start..at]));
                current = region;
                start = at;
            }
            at += length;
        }
        regions.push((current, &text[start..]));
        regions.retain(|(_, stretch)| !stretch.is_empty());
        regions
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Plain,
    /// In `'…'`; `true` if a backslash escapes (`E'…'`).
    Quote(bool),
    /// In `"…"`.
    Name,
    LineComment,
    /// In so many nested block comments.
    BlockComment(usize),
    /// In a dollar quote that ends with this delimiter, dollars included.
    Dollar(Vec<u8>),
}

impl State {
    fn region(&self) -> Region {
        match self {
            State::Plain => Region::Code,
            State::Quote(_) | State::Dollar(_) => Region::String,
            State::Name => Region::QuotedName,
            State::LineComment | State::BlockComment(_) => Region::Comment,
        }
    }
}

/// What the words of a statement say of a `;`: those between a rule's actions, and in CREATE FUNCTION … BEGIN ATOMIC … END, end none.
#[derive(Debug, Default)]
struct Body {
    word_count: usize,
    /// The words so far may begin CREATE [OR REPLACE] FUNCTION, PROCEDURE or RULE.
    creates: bool,
    is_routine: bool,
    is_rule: bool,
    /// Parentheses that are open: a parameter may be called `begin`.
    parentheses: usize,
    /// How many BEGIN and CASE wait for their END.
    depth: usize,
}

impl Body {
    /// In other statements a `;` in parentheses is a mistake, which must not swallow the rest of a script.
    fn is_open(&self) -> bool {
        self.depth > 0 || self.is_rule && self.parentheses > 0
    }

    fn see(&mut self, word: &[u8]) {
        let is = |it: &str| word.eq_ignore_ascii_case(it.as_bytes());
        self.word_count += 1;
        match self.word_count {
            1 => self.creates = is("create"),
            2 | 4 if self.creates && (is("function") || is("procedure")) => self.is_routine = true,
            2 | 4 if self.creates && !self.is_routine && is("rule") => self.is_rule = true,
            2 | 3 if !self.is_routine => {
                self.creates &= is(if self.word_count == 2 { "or" } else { "replace" })
            }
            _ if !self.is_routine || self.parentheses > 0 => {}
            _ if is("begin") || self.depth > 0 && is("case") => self.depth += 1,
            _ if is("end") => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
    }
}

/// The cutter. Give it text by [`push`](Splitter::push), take pieces by [`next_piece`](Splitter::next_piece), and at the
/// end what is left by [`finish`](Splitter::finish).
#[derive(Debug)]
pub struct Splitter {
    buffer: String,
    /// Where what waits begins; what is before is dropped now and then, so that many statements cost their length once.
    start: usize,
    /// How much of what waits has been scanned.
    scanned: usize,
    state: State,
    body: Body,
    /// Line of the first byte that waits.
    line: usize,
}

impl Default for Splitter {
    fn default() -> Self {
        Splitter {
            buffer: String::new(),
            start: 0,
            scanned: 0,
            state: State::Plain,
            body: Body::default(),
            line: 1,
        }
    }
}

impl Splitter {
    /// Adds text. Text must come in whole lines (or be the last), so that no token is cut in two.
    pub fn push(&mut self, text: &str) {
        self.buffer.push_str(text);
    }

    /// Whether nothing but blanks and whole comments waits.
    pub fn is_blank(&self) -> bool {
        let is_open = !matches!(self.state, State::Plain | State::LineComment);
        !is_open && start_of_code(self.waiting()) == self.waiting().len()
    }

    /// The context in which the next line begins.
    pub fn context(&self) -> Context {
        Context(self.state.clone())
    }

    /// Drops what waits (the user gave the statement up).
    pub fn clear(&mut self) {
        *self = Splitter { line: self.line, ..Splitter::default() };
    }

    /// Puts an unfinished statement back before what waits: a command came after it.
    pub fn give_back(&mut self, pending: &str) {
        let waiting = format!("{pending}\n{}", self.waiting());
        // The command's line end is the one that was put in.
        let line = self.line.saturating_sub(count_lines(pending) + 1).max(1);
        *self = Splitter { buffer: waiting, line, ..Splitter::default() };
    }

    /// The next whole statement or command, if there is one.
    pub fn next_piece(&mut self) -> Option<Piece> {
        loop {
            let end = self.scan()?;
            if self.waiting().as_bytes()[end] != b';' {
                return self.command(end);
            }
            let piece = self.take(end, end + 1);
            if piece.is_some() {
                return piece;
            }
        }
    }

    /// What is left at the end of the input: a last statement without its `;`.
    pub fn finish(&mut self) -> Option<Piece> {
        if let Some(piece) = self.next_piece() {
            return Some(piece);
        }
        let (is_blank, end) = (self.is_blank(), self.waiting().len());
        self.state = State::Plain;
        let piece = self.take(end, end);
        if is_blank { None } else { piece }
    }

    fn waiting(&self) -> &str {
        &self.buffer[self.start..]
    }

    fn command(&mut self, start: usize) -> Option<Piece> {
        let waiting = self.waiting();
        let line = self.line + count_lines(&waiting[..start]);
        let length = waiting[start..].find('\n').unwrap_or(waiting.len() - start);
        let text = waiting[start + 1..start + length].trim().to_string();
        let is_pending = start_of_code(&waiting[..start]) < start;
        let pending = if is_pending { waiting[..start].to_string() } else { String::new() };
        let end = (start + length + 1).min(waiting.len());
        let is_dotted = waiting.as_bytes()[start] == b'.';
        self.drop_until(end);
        Some(if is_dotted {
            Piece::DotCommand { text, line }
        } else {
            Piece::Command { text, pending, line }
        })
    }

    /// Cuts the statement that ends at `end` off, and drops the buffer until `next`. An empty one gives nothing.
    fn take(&mut self, end: usize, next: usize) -> Option<Piece> {
        let text = &self.waiting()[..end];
        let start = start_of_code(text);
        let line = self.line + count_lines(&text[..start]);
        let text = text[start..].trim().to_string();
        self.drop_until(next);
        if text.is_empty() { None } else { Some(Piece::Statement { text, line }) }
    }

    fn drop_until(&mut self, next: usize) {
        self.line += count_lines(&self.waiting()[..next]);
        self.start += next;
        self.scanned = 0;
        self.body = Body::default();
        if self.start > self.buffer.len() / 2 {
            self.buffer.drain(..self.start);
            self.start = 0;
        }
    }

    /// Goes on from where the last scan stopped, until the next `;` that ends a statement, or the backslash or dot that begins a command.
    fn scan(&mut self) -> Option<usize> {
        let bytes = &self.buffer.as_bytes()[self.start..];
        let mut at = self.scanned;
        while at < bytes.len() {
            let ends = bytes[at] == b';' && !self.body.is_open() || bytes[at] == b'\\';
            let is_dot_command = || {
                self.body.word_count == 0
                    && matches!(bytes[at..], [b'.', b'a'..=b'z', ..])
                    && start_of_code(&self.buffer[self.start..][..at]) == at
            };
            if self.state == State::Plain && (ends || is_dot_command()) {
                self.scanned = 0;
                return Some(at);
            }
            if self.state == State::Plain && bytes[at] != b'$' && is_name_byte(bytes[at]) {
                let length = bytes[at..].iter().take_while(|byte| is_name_byte(**byte)).count();
                self.body.see(&bytes[at..at + length]);
                at += length;
                continue;
            }
            if self.state == State::Plain {
                match bytes[at] {
                    b'(' => self.body.parentheses += 1,
                    b')' => self.body.parentheses = self.body.parentheses.saturating_sub(1),
                    _ => {}
                }
            }
            at += step(&mut self.state, bytes, at);
        }
        self.scanned = bytes.len();
        None
    }
}

/// The places of a text that are in no quotes and no comment; one where they begin counts.
pub fn outside_quotes(text: &str) -> impl Iterator<Item = usize> {
    let (mut state, mut next) = (State::Plain, 0);
    std::iter::from_fn(move || {
        while next < text.len() {
            let (at, was_plain) = (next, state == State::Plain);
            next += step(&mut state, text.as_bytes(), at);
            if was_plain {
                return Some(at);
            }
        }
        None
    })
}

/// Looks at `bytes[at]`, changes the state, and says how many bytes that took.
fn step(state: &mut State, bytes: &[u8], at: usize) -> usize {
    let rest = &bytes[at..];
    match (&mut *state, rest) {
        (State::Plain, _) => return plain_step(state, bytes, at),
        (State::Quote(true), [b'\\', _, ..]) => return 2,
        (State::Quote(_), [b'\'', ..]) | (State::Name, [b'"', ..]) | (State::LineComment, [b'\n', ..]) => {
            *state = State::Plain;
        }
        (State::BlockComment(depth), [b'/', b'*', ..]) => {
            *depth += 1;
            return 2;
        }
        (State::BlockComment(depth), [b'*', b'/', ..]) => {
            *depth -= 1;
            if *depth == 0 {
                *state = State::Plain;
            }
            return 2;
        }
        (State::Dollar(delimiter), [b'$', ..]) if rest.starts_with(delimiter) => {
            let length = delimiter.len();
            *state = State::Plain;
            return length;
        }
        _ => {}
    }
    1
}

fn plain_step(state: &mut State, bytes: &[u8], at: usize) -> usize {
    match &bytes[at..] {
        [b'\'', ..] => *state = State::Quote(has_escape_prefix(&bytes[..at])),
        [b'"', ..] => *state = State::Name,
        [b'-', b'-', ..] => *state = State::LineComment,
        [b'/', b'*', ..] => {
            *state = State::BlockComment(1);
            return 2;
        }
        [b'$', ..] if !bytes[..at].last().is_some_and(|byte| is_name_byte(*byte)) => {
            if let Some(length) = dollar_length(&bytes[at..]) {
                *state = State::Dollar(bytes[at..at + length].to_vec());
                return length;
            }
        }
        _ => {}
    }
    1
}

/// Whether the text before a quote ends with a lone `E`.
fn has_escape_prefix(before: &[u8]) -> bool {
    match before {
        [.., previous, b'e' | b'E'] => !is_name_byte(*previous),
        [b'e' | b'E'] => true,
        _ => false,
    }
}

/// The length of `$$` or `$tag$` at the beginning.
fn dollar_length(rest: &[u8]) -> Option<usize> {
    let tag = rest[1..].iter().take_while(|byte| is_name_byte(**byte) && **byte != b'$').count();
    let is_tag = tag == 0 || !rest[1].is_ascii_digit();
    (is_tag && rest.get(tag + 1) == Some(&b'$')).then_some(tag + 2)
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$') || !byte.is_ascii()
}

fn count_lines(text: &str) -> usize {
    text.bytes().filter(|byte| *byte == b'\n').count()
}

/// Skips blanks and comments at the beginning. An unfinished block comment is not skipped.
fn start_of_code(text: &str) -> usize {
    let bytes = text.as_bytes();
    let mut at = 0;
    while at < bytes.len() {
        let mut state = State::Plain;
        if bytes[at].is_ascii_whitespace() {
            at += 1;
            continue;
        }
        let start = at;
        at += step(&mut state, bytes, at);
        if !matches!(state, State::LineComment | State::BlockComment(_)) {
            return start;
        }
        while at < bytes.len() && state != State::Plain {
            at += step(&mut state, bytes, at);
        }
        if matches!(state, State::BlockComment(_)) {
            return start;
        }
    }
    bytes.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both as one text and line by line; a command is written with its backslash.
    fn check(text: &str, expected: &[(&str, usize)]) {
        let mut whole = Splitter::default();
        whole.push(text);
        let mut by_line = Splitter::default();
        let mut pieces = Vec::new();
        for line in text.split_inclusive('\n') {
            by_line.push(line);
            pieces.extend(std::iter::from_fn(|| by_line.next_piece()));
        }
        pieces.extend(std::iter::from_fn(|| by_line.finish()));
        let expected: Vec<Piece> = expected.iter().map(|(text, line)| piece(text, *line)).collect();
        assert_eq!(pieces, expected, "line by line: {text}");
        assert_eq!(std::iter::from_fn(|| whole.finish()).collect::<Vec<_>>(), expected, "whole: {text}");
    }

    fn piece(text: &str, line: usize) -> Piece {
        if let Some(command) = text.strip_prefix('.') {
            return Piece::DotCommand { text: command.to_string(), line };
        }
        match text.strip_prefix('\\') {
            Some(command) => Piece::Command { text: command.to_string(), pending: String::new(), line },
            None => Piece::Statement { text: text.to_string(), line },
        }
    }

    #[test]
    fn semicolons_end_statements() {
        check("SELECT 1; SELECT 2;\n\nSELECT\n 3", &[("SELECT 1", 1), ("SELECT 2", 1), ("SELECT\n 3", 3)]);
        check(";; ;\n", &[]);
        check("", &[]);
    }

    #[test]
    fn quotes_hide_semicolons() {
        check("SELECT ';''; ', \"a;\"\"b\";", &[("SELECT ';''; ', \"a;\"\"b\"", 1)]);
        check("SELECT E'\\';', e'\\\\'; x", &[("SELECT E'\\';', e'\\\\'", 1), ("x", 1)]);
        check("SELECT 'a\\'; x", &[("SELECT 'a\\'", 1), ("x", 1)]);
        check("SELECT name'\\'; x", &[("SELECT name'\\'", 1), ("x", 1)]);
        check("SELECT 'é;\n;'; y", &[("SELECT 'é;\n;'", 1), ("y", 2)]);
    }

    #[test]
    fn dollar_quotes_hide_semicolons() {
        check("SELECT $$;';$$; x", &[("SELECT $$;';$$", 1), ("x", 1)]);
        check("SELECT $a$; $b$ $$ ;$a$; x", &[("SELECT $a$; $b$ $$ ;$a$", 1), ("x", 1)]);
        check(
            "SELECT $1; SELECT a$b$; SELECT $2$",
            &[("SELECT $1", 1), ("SELECT a$b$", 1), ("SELECT $2$", 1)],
        );
        check("SELECT $é$;\n$é$; x", &[("SELECT $é$;\n$é$", 1), ("x", 2)]);
    }

    #[test]
    fn bodies_hide_semicolons() {
        let body = "CREATE OR REPLACE FUNCTION f() RETURNS int\nBEGIN ATOMIC\n SELECT CASE WHEN true THEN 1 END;\n SELECT 2;\nEND";
        check(&format!("{body};\nSELECT 3;"), &[(body, 1), ("SELECT 3", 6)]);
        check(
            "create procedure p() begin atomic; end; x",
            &[("create procedure p() begin atomic; end", 1), ("x", 1)],
        );
        check(
            "BEGIN; SELECT 1; END; CREATE TABLE begin (a int); x",
            &[("BEGIN", 1), ("SELECT 1", 1), ("END", 1), ("CREATE TABLE begin (a int)", 1), ("x", 1)],
        );
        for whole in [
            "CREATE FUNCTION f(begin date, finish date) RETURNS int AS 'SELECT 1'",
            "CREATE TABLE function (begin int)",
            "CREATE TABLE procedure AS SELECT 1 AS begin",
        ] {
            check(&format!("{whole}; x"), &[(whole, 1), ("x", 1)]);
        }
        check("CREATE FUNCTION g() AS 'begin;'; x", &[("CREATE FUNCTION g() AS 'begin;'", 1), ("x", 1)]);
    }

    #[test]
    fn the_actions_of_a_rule_stay_together() {
        for create in ["CREATE", "create or replace"] {
            let rule = format!(
                "{create} RULE r AS ON INSERT TO v DO INSTEAD (INSERT INTO t VALUES (1); DELETE FROM u;)"
            );
            check(&format!("{rule}; x"), &[(&rule, 1), ("x", 1)]);
        }
        check("SELECT (1; x", &[("SELECT (1", 1), ("x", 1)]);
    }

    #[test]
    fn comments_hide_semicolons() {
        check("SELECT 1 -- ; '\n; x", &[("SELECT 1 -- ; '", 1), ("x", 2)]);
        check("/* ; /* ; */ ' */ SELECT 1; -- end", &[("SELECT 1", 1)]);
        check("-- one\n\n/* two\n */ SELECT 1", &[("SELECT 1", 4)]);
        check("SELECT 1 /* open ;", &[("SELECT 1 /* open ;", 1)]);
        check("/* open ;", &[("/* open ;", 1)]);
    }

    #[test]
    fn commands_take_their_line() {
        check("\\d t\nSELECT 1;\n\\timing on\n", &[("\\d t", 1), ("SELECT 1", 2), ("\\timing on", 3)]);
        check("-- note\n  \\q", &[("\\q", 2)]);
        check("SELECT '\n\\d\n';", &[("SELECT '\n\\d\n'", 1)]);
    }

    #[test]
    fn a_dot_begins_a_command_only_in_place_of_a_statement() {
        check("-- é\n.tables\nSELECT 1; .schema t\n", &[(".tables", 2), ("SELECT 1", 3), (".schema t", 3)]);
        check("SELECT t\n.a FROM t; (\n.x);", &[("SELECT t\n.a FROM t", 1), ("(\n.x)", 2)]);
    }

    #[test]
    fn commands_can_follow_statements() {
        let mut splitter = Splitter::default();
        splitter.push("SELECT 1\n  + 2 \\gx\nSELECT '\\' \\p\n;\n");
        let command = |text: &str, pending: &str, line| {
            Some(Piece::Command { text: text.into(), pending: pending.into(), line })
        };
        assert_eq!(splitter.next_piece(), command("gx", "SELECT 1\n  + 2 ", 2));
        assert_eq!(splitter.next_piece(), command("p", "SELECT '\\' ", 3));
        splitter.give_back("SELECT '\\' ");
        assert_eq!(splitter.next_piece(), Some(piece("SELECT '\\'", 3)));
    }

    #[test]
    fn many_statements_in_one_line_cost_their_length_once() {
        let mut splitter = Splitter::default();
        splitter.push(&"SELECT 1; ".repeat(200_000));
        let count = std::iter::from_fn(|| splitter.next_piece()).count();
        assert_eq!(count, 200_000);
        assert!(splitter.is_blank());
    }

    #[test]
    fn a_statement_is_known_to_be_unfinished() {
        let mut splitter = Splitter::default();
        assert!(splitter.is_blank());
        splitter.push("-- nothing\n");
        assert_eq!(splitter.next_piece(), None);
        assert!(splitter.is_blank());
        splitter.push("SELECT '\n");
        assert_eq!(splitter.next_piece(), None);
        assert!(!splitter.is_blank());
        splitter.clear();
        assert!(splitter.is_blank());
        splitter.push("SELECT 2;\n");
        assert_eq!(splitter.next_piece(), Some(piece("SELECT 2", 1)));
    }
}
