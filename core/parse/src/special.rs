//! Calls with a grammar of their own: EXTRACT, SUBSTRING, OVERLAY, TRIM and the like.

use super::ast::{Expr, ExprKind, Name};
use super::expr::{call, plain_call, power};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::Result;

impl Parser<'_> {
    /// What follows IS.
    pub(super) fn is_expr(&mut self, left: Expr) -> Result<ExprKind> {
        let negated = self.accept("not")?;
        let input = Box::new(left);
        if self.accept("null")? {
            return Ok(ExprKind::IsNull { input, negated });
        }
        for (word, value) in [("true", Some(true)), ("false", Some(false)), ("unknown", None)] {
            if self.accept(word)? {
                return Ok(ExprKind::IsTruth { input, value, negated });
            }
        }
        if self.accept("distinct")? {
            self.expect("from")?;
            let right = Box::new(self.expr_above(power::IS)?);
            return Ok(ExprKind::IsDistinct { left: input, right, negated });
        }
        let at = self.at()?;
        let forms = ["nfc", "nfd", "nfkc", "nfkd"];
        for form in forms {
            if self.is_word_at(0, form)? && self.is_word_at(1, "normalized")? {
                self.take()?;
                self.take()?;
                return Ok(is_normalized(*input, Some(form), negated, at));
            }
        }
        if self.accept("document")? {
            return Ok(super::xml::is_document(*input, negated, at));
        }
        if self.accept("normalized")? {
            return Ok(is_normalized(*input, None, negated, at));
        }
        if self.accept("json")? {
            return self.json_predicate(*input, negated, at);
        }
        self.refuse_word("of", "IS OF")?;
        let next = self.peek()?;
        Err(self.unexpected(next))
    }

    pub(super) fn case_expr(&mut self) -> Result<Expr> {
        let at = self.take()?.at;
        let operand = if self.is_word("when")? { None } else { Some(Box::new(self.expr()?)) };
        let mut branches = Vec::new();
        self.expect("when")?;
        loop {
            let condition = self.expr()?;
            self.expect("then")?;
            branches.push((condition, self.expr()?));
            if !self.accept("when")? {
                break;
            }
        }
        let otherwise = if self.accept("else")? { Some(Box::new(self.expr()?)) } else { None };
        self.expect("end")?;
        Ok(Expr { kind: ExprKind::Case { operand, branches, otherwise }, at })
    }

    /// Calls with a grammar of their own.
    pub(super) fn special_call(&mut self, word: &str) -> Result<Option<Expr>> {
        let at = self.at()?;
        let kind = match word {
            "exists" => {
                self.open()?;
                ExprKind::Exists(Box::new(self.query()?))
            }
            "cast" => {
                self.open()?;
                let input = Box::new(self.expr()?);
                self.expect("as")?;
                self.cast_to_type(input)?
            }
            "row" => {
                self.open()?;
                let parts =
                    if self.is_punct(b')')? { Vec::new() } else { self.list(|parser| parser.expr())? };
                ExprKind::Row(parts)
            }
            "coalesce" => {
                self.open()?;
                ExprKind::Coalesce(self.list(|parser| parser.expr())?)
            }
            "greatest" | "least" => {
                self.open()?;
                ExprKind::Extreme { greatest: word == "greatest", args: self.list(|parser| parser.expr())? }
            }
            "nullif" => {
                self.open()?;
                let first = Box::new(self.expr()?);
                self.expect_punct(b',')?;
                ExprKind::NullIf(first, Box::new(self.expr()?))
            }
            "extract" => {
                self.open()?;
                self.extract_args(at)?
            }
            "position" => {
                self.open()?;
                let needle = self.expr_above(power::BETWEEN)?;
                self.expect("in")?;
                let hay = self.expr_above(power::BETWEEN)?;
                call(Name { text: "position".to_owned(), at }, vec![hay, needle], None)
            }
            "substring" => {
                self.open()?;
                self.substring_args(at)?
            }
            "trim" => {
                self.open()?;
                self.trim_args(at)?
            }
            "overlay" => {
                self.open()?;
                self.overlay_args(at)?
            }
            "normalize" => {
                self.open()?;
                let mut args = vec![self.expr()?];
                if self.accept_punct(b',')? {
                    let form = self.label()?;
                    args.push(Expr { kind: ExprKind::String(form.text), at: form.at });
                }
                call(Name { text: "normalize".to_owned(), at }, args, None)
            }
            "xmlparse" | "xmlserialize" if self.has_xml_form()? => {
                self.open()?;
                self.xml_args(word, at)?
            }
            "treat" | "xmlelement" => {
                return self.refuse(word);
            }
            _ => return Ok(None),
        };
        self.expect_punct(b')')?;
        Ok(Some(Expr { kind, at }))
    }

    fn open(&mut self) -> Result<()> {
        self.take()?;
        self.expect_punct(b'(')
    }

    fn extract_args(&mut self, at: u32) -> Result<ExprKind> {
        let token = self.peek()?;
        let field = match token.kind {
            Kind::Word | Kind::Quoted => self.label()?.text,
            _ => self.string()?,
        };
        self.expect("from")?;
        let input = self.expr()?;
        let field = Expr { kind: ExprKind::String(field), at: token.at };
        Ok(call(Name { text: "extract".to_owned(), at }, vec![field, input], None))
    }

    fn substring_args(&mut self, at: u32) -> Result<ExprKind> {
        let mut args = vec![self.expr()?];
        if self.accept_punct(b',')? {
            args.extend(self.list(|parser| parser.expr())?);
            return Ok(plain_call(Name { text: "substring".to_owned(), at }, args));
        } else {
            let one = |at| Expr { kind: ExprKind::Number("1".to_owned()), at };
            if self.accept("similar")? {
                args.push(self.expr()?);
                self.expect("escape")?;
                args.push(self.expr()?);
            } else if self.accept("from")? {
                args.push(self.expr()?);
                if self.accept("for")? {
                    args.push(self.expr()?);
                }
            } else if self.accept("for")? {
                let count = self.expr()?;
                if self.accept("from")? {
                    args.push(self.expr()?);
                } else {
                    args.push(one(at));
                }
                args.push(count);
            }
        }
        Ok(call(Name { text: "substring".to_owned(), at }, args, None))
    }

    fn overlay_args(&mut self, at: u32) -> Result<ExprKind> {
        let mut args = vec![self.expr()?];
        if self.accept_punct(b',')? {
            args.extend(self.list(|parser| parser.expr())?);
            return Ok(plain_call(Name { text: "overlay".to_owned(), at }, args));
        } else {
            self.expect("placing")?;
            args.push(self.expr()?);
            self.expect("from")?;
            args.push(self.expr()?);
            if self.accept("for")? {
                args.push(self.expr()?);
            }
        }
        Ok(call(Name { text: "overlay".to_owned(), at }, args, None))
    }

    fn trim_args(&mut self, at: u32) -> Result<ExprKind> {
        let mut name = "btrim";
        for (word, function) in [("both", "btrim"), ("leading", "ltrim"), ("trailing", "rtrim")] {
            if self.accept(word)? {
                name = function;
                break;
            }
        }
        let mut args = Vec::new();
        if self.accept("from")? {
            args.extend(self.list(|parser| parser.expr())?);
        } else {
            let first = self.expr()?;
            if self.accept("from")? {
                args.extend(self.list(|parser| parser.expr())?);
                args.push(first);
            } else {
                args.push(first);
                if self.accept_punct(b',')? {
                    args.extend(self.list(|parser| parser.expr())?);
                }
            }
        }
        Ok(call(Name { text: name.to_owned(), at }, args, Some(name)))
    }
}

/// `input IS [NOT] [NFC] NORMALIZED`
fn is_normalized(input: Expr, form: Option<&str>, negated: bool, at: u32) -> ExprKind {
    let form = form.map(|form| Expr { kind: ExprKind::String(form.to_owned()), at });
    let args = std::iter::once(input).chain(form).collect();
    let test = call(Name { text: "is_normalized".to_owned(), at }, args, None);
    if negated { ExprKind::Not(Box::new(Expr { kind: test, at })) } else { test }
}
