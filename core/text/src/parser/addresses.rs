//! Host names, email addresses, URLs and file paths.

use super::{Kind, Match, Scanner};

/// What follows `@` is a host only if it is no address itself. This bounds that recursion.
const EMAIL_DEPTH_MAX: u8 = 4;

impl Scanner<'_> {
    /// The longest host name, or the email address or URL, that goes on at `at`, within or after its first label.
    pub(super) fn host(&self, at: usize) -> Option<Match> {
        let label_end = |at| self.skip(at, |c| c.is_ascii_alphanumeric());
        let (mut at, mut host_end) = (label_end(at), None);
        while matches!(self.byte(at), b'.' | b'-' | b'_') && self.byte(at + 1).is_ascii_alphanumeric() {
            let end = label_end(at + 1);
            let label = &self.text.as_bytes()[at + 1..end];
            if self.byte(at) == b'.' && label.len() > 1 && label.iter().all(u8::is_ascii_alphabetic) {
                host_end = Some(end);
            }
            at = end;
        }
        self.email(at).or_else(|| host_end.map(|end| self.port_and_path(end)))
    }

    fn port_and_path(&self, host_end: usize) -> Match {
        let end = self.digits_after(b':', host_end).unwrap_or(host_end);
        let is_in_url = |c: char| c.is_ascii_graphic() && !"\"<>\\^`{|}".contains(c);
        match self.email_depth.get() == 0 && self.byte(end) == b'/' && self.is(end + 1, is_in_url) {
            true => (Kind::Url, self.skip(end, is_in_url)),
            false => (Kind::Host, end),
        }
    }

    pub(super) fn email(&self, at: usize) -> Option<Match> {
        let depth = self.email_depth.get();
        if self.byte(at) != b'@' || !self.byte(at + 1).is_ascii_alphanumeric() || depth == EMAIL_DEPTH_MAX {
            return None;
        }
        self.email_depth.set(depth + 1);
        let (kind, end) = self.token(at + 1);
        self.email_depth.set(depth);
        (kind == Kind::Host).then_some((Kind::Email, end))
    }

    /// A path that begins with `/`, `~`, `./` or `..`.
    pub(super) fn path(&self, start: usize) -> Option<Match> {
        match self.byte(start) {
            b'/' => self.components(start + 1),
            b'.' if begins_name(self.byte(start + 1)) => None,
            _ => self.components(start),
        }
    }

    pub(super) fn file_after_word(&self, at: usize) -> Option<Match> {
        let goes_on = self.byte(at) == b'/' || self.byte(at) == b'.' && begins_name(self.byte(at + 1));
        if goes_on { self.components(at + 1) } else { None }
    }

    /// Components between slashes, up to the last that is a name or `..`.
    fn components(&self, mut at: usize) -> Option<Match> {
        let mut end = None;
        loop {
            let start = at;
            at += usize::from(matches!(self.byte(at), b'.' | b'~'));
            if begins_name(self.byte(at)) {
                at = self.name_end(at);
                end = Some(at);
            } else if self.text[start..].starts_with("..")
                && !self.is(start + 2, |c| c != '/' && !c.is_whitespace())
            {
                at += 1;
                end = Some(at);
            }
            if at == start || self.byte(at) != b'/' {
                return end.map(|end| (Kind::File, end));
            }
            at += 1;
            self.work.set(self.work.get() + 2);
        }
    }

    fn name_end(&self, mut at: usize) -> usize {
        loop {
            at = self.skip(at, |c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-'));
            if self.byte(at) != b'.' || !begins_name(self.byte(at + 1)) {
                return at;
            }
            at += 1;
        }
    }
}

fn begins_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
