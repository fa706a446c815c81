//! Literals after their type's name: `date '…'`, `interval '1' year`.

use super::ast::{Expr, ExprKind};
use super::lexer::{Kind, Token};
use super::parser::Parser;
use super::types;
use orrery_base::Result;
use orrery_types::civil::IntervalFields;
use orrery_types::{INTERVAL_FIELDS, SqlType};

impl Parser<'_> {
    /// `date '…'` and the like.
    pub(super) fn typed_literal(&mut self, word: &str, next: Token) -> Result<Option<Expr>> {
        let is_string = |kind| matches!(kind, Kind::String | Kind::EscapeString | Kind::DollarString);
        let zoned = matches!(word, "timestamp" | "time")
            && (self.is_word_at(1, "with")? || self.is_word_at(1, "without")?)
            && self.is_word_at(2, "time")?;
        let double = word == "double" && self.is_word_at(1, "precision")?;
        // `bpchar(x)` is a cast.
        let modified = next.kind == Kind::Punct(b'(')
            && (word != "bpchar" || self.peek_at(2)?.kind == Kind::Number)
            && matches!(
                word,
                "numeric"
                    | "decimal"
                    | "varchar"
                    | "timestamp"
                    | "time"
                    | "char"
                    | "character"
                    | "bpchar"
                    | "interval"
                    | "bit"
            );
        let varying = matches!(word, "character" | "char" | "bit") && self.is_word_at(1, "varying")?;
        let array = next.kind == Kind::Punct(b'[')
            && types::simple(word).is_some()
            && self.peek_at(2)?.kind == Kind::Punct(b']')
            && is_string(self.peek_at(3)?.kind);
        if !(zoned
            || double
            || modified
            || varying
            || array
            || is_string(next.kind) && (word == "float" || types::simple(word).is_some()))
        {
            return self.named_literal(is_string(next.kind));
        }
        let at = self.at()?;
        let ty = self.type_name()?;
        let at_string = self.at()?;
        let mut value = self.string()?;
        if ty == SqlType::Interval
            && let Some(fields) = self.interval_fields()?
        {
            value =
                orrery_types::civil::within_fields(&value, fields).map_err(|error| error.at(at_string))?;
        }
        // Without a length it has the literal's.
        let ty = if word == "bit" && is_string(next.kind) {
            SqlType::TextBacked(orrery_types::text_backed::TextBacked::Bit(None))
        } else {
            ty
        };
        let input = Box::new(Expr { kind: ExprKind::String(value), at: at_string });
        Ok(Some(Expr { kind: ExprKind::Cast { input, ty }, at }))
    }

    /// The same of a type of the catalog: `hstore '…'`.
    fn named_literal(&mut self, precedes_string: bool) -> Result<Option<Expr>> {
        let Some(name) = precedes_string.then(|| self.accept_name()).transpose()?.flatten() else {
            return Ok(None);
        };
        let (at, crate::ast::TypeName { ty, named }) = (name.at, self.any_type_after(name)?);
        let input = Box::new(Expr { at: self.at()?, kind: ExprKind::String(self.string()?) });
        Ok(Some(Expr {
            kind: match named {
                Some(named) => ExprKind::NamedCast { input, named },
                None => ExprKind::Cast { input, ty },
            },
            at,
        }))
    }

    /// YEAR, DAY TO SECOND (2) and the like after an interval's text; `None`: there are none.
    pub(super) fn interval_fields(&mut self) -> Result<Option<IntervalFields>> {
        let mut found = None;
        for (place, field) in INTERVAL_FIELDS.iter().enumerate() {
            if self.accept(field)? {
                found = Some(place);
                break;
            }
        }
        let Some(first) = found else { return Ok(None) };
        let mut last = first;
        if self.accept("to")? {
            let token = self.peek()?;
            let word = self.slice(token).to_ascii_lowercase();
            let place = INTERVAL_FIELDS.iter().position(|it| *it == word);
            // Years go to months only, and the others not beyond days.
            let place = place.filter(|&place| place > first && (first >= 2 || first == 0 && place == 1));
            last = place.ok_or_else(|| self.unexpected(token))?;
            self.take()?;
        }
        let mut precision = None;
        if last == 5 && self.accept_punct(b'(')? {
            let token = self.take()?;
            precision = Some(self.slice(token).parse().map_err(|_| self.unexpected(token))?);
            self.expect_punct(b')')?;
        }
        Ok(Some(IntervalFields { first, last, precision }))
    }
}
