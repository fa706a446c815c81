//! Tags, comments and entities of HTML and XML.

use super::Scanner;

impl Scanner<'_> {
    pub(super) fn tag(&self, start: usize) -> Option<usize> {
        match (self.byte(start + 1), self.byte(start + 2)) {
            (b'!', b'-') => {
                let body = self.text[start..].strip_prefix("<!--")?;
                let length = body.find("-->");
                self.work.set(self.work.get() + length.unwrap_or(body.len()));
                Some(start + length? + "<!---->".len())
            }
            (b'!', b'd' | b'D') | (b'?', b'x') => self.attributes(start + 3),
            (b'/', first) if first.is_ascii_alphabetic() => self.element(start + 2, false),
            _ => self.element(start + 1, true),
        }
    }

    pub(super) fn entity(&self, start: usize) -> Option<usize> {
        let end = match (self.byte(start + 1), self.byte(start + 2)) {
            (b'#', b'x' | b'X') if self.byte(start + 3).is_ascii_hexdigit() => {
                self.skip(start + 3, |c| c.is_ascii_hexdigit())
            }
            (b'#', _) => self.digits(start + 2)?,
            _ => self.xml_name(start + 1)?,
        };
        (self.byte(end) == b';').then_some(end + 1)
    }

    fn xml_name(&self, at: usize) -> Option<usize> {
        self.is(at, |c| c.is_ascii_alphabetic() || matches!(c, ':' | '_'))
            .then(|| self.skip(at, |c| c.is_alphanumeric() || matches!(c, ':' | '_' | '.' | '-')))
    }

    fn element(&self, at: usize, opens: bool) -> Option<usize> {
        let end = self.xml_name(at)?;
        if !self.is(end, |c| c == '>' || c.is_whitespace()) {
            return self.text[end..].starts_with("/>").then_some(end + 2);
        }
        if ["script", "style"].iter().any(|it| it.eq_ignore_ascii_case(&self.text[at..end])) {
            self.is_in_script.set(opens);
        }
        self.attributes(end)
    }

    fn attributes(&self, mut at: usize) -> Option<usize> {
        loop {
            at = self
                .skip(at, |c| c.is_ascii_alphanumeric() || c.is_whitespace() || "=-_#/:.&?%~".contains(c));
            match self.byte(at) {
                b'>' => return Some(at + 1),
                quote @ (b'"' | b'\'') => at = self.quoted(at + 1, quote)?,
                _ => return None,
            }
        }
    }

    fn quoted(&self, start: usize, quote: u8) -> Option<usize> {
        let mut at = start;
        while at < self.text.len() && self.byte(at) != quote {
            at += 1 + usize::from(self.byte(at) == b'\\');
        }
        self.work.set(self.work.get() + (at - start) + 1);
        (at < self.text.len()).then_some(at + 1)
    }
}
