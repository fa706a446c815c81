//! XMLPARSE, XMLSERIALIZE and IS DOCUMENT, which become calls.

use super::ast::{Expr, ExprKind, Name};
use super::expr::call;
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::Result;
use orrery_types::SqlType;

impl Parser<'_> {
    /// Whether DOCUMENT or CONTENT and an operand follow the name and the parenthesis of a call. Otherwise it calls a user's function.
    pub(super) fn has_xml_form(&mut self) -> Result<bool> {
        Ok((self.is_word_at(2, "document")? || self.is_word_at(2, "content")?)
            && !matches!(self.peek_at(3)?.kind, Kind::Punct(b',' | b')')))
    }

    /// What stands within the parentheses of XMLPARSE or XMLSERIALIZE.
    pub(super) fn xml_args(&mut self, function: &str, at: u32) -> Result<ExprKind> {
        let is_document = Expr { kind: ExprKind::Bool(self.label()?.text == "document"), at };
        let name = Name { text: function.to_owned(), at };
        let mut args = vec![self.expr()?, is_document];
        if function == "xmlparse" {
            // Neither option has an effect in PostgreSQL.
            if self.accept("preserve")? || self.accept("strip")? {
                self.expect("whitespace")?;
            }
            return Ok(call(name, args, None));
        }
        self.expect("as")?;
        let ty = self.type_name()?;
        self.refuse_word("indent", "XMLSERIALIZE with INDENT")?;
        self.accept_all(&["no", "indent"])?;
        // A cast of the result would cut a text that is too long, so a NULL tells the binder the type.
        if ty != SqlType::Text {
            let input = Box::new(Expr { kind: ExprKind::Null, at });
            args.push(Expr { kind: ExprKind::Cast { input, ty }, at });
        }
        Ok(call(name, args, None))
    }
}

pub(super) fn is_document(input: Expr, negated: bool, at: u32) -> ExprKind {
    let test = call(Name { text: "is_document".to_owned(), at }, vec![input], Some("?column?"));
    if negated { ExprKind::Not(Box::new(Expr { kind: test, at })) } else { test }
}
