//! RAISE, ASSERT and GET DIAGNOSTICS.

use super::{Compiler, Diagnostic, ErrorField, Op, Raise, condition_codes};
use orrery_base::Result;
use orrery_base::error::Subject;
use orrery_types::notice::Severity;

/// The fields of an error, by their names in RAISE and in GET STACKED DIAGNOSTICS.
const FIELDS: [(&str, &str, ErrorField); 9] = [
    ("ERRCODE", "returned_sqlstate", ErrorField::Code),
    ("MESSAGE", "message_text", ErrorField::Message),
    ("DETAIL", "pg_exception_detail", ErrorField::Detail),
    ("HINT", "pg_exception_hint", ErrorField::Hint),
    ("COLUMN", "column_name", ErrorField::Subject(Subject::Column)),
    ("CONSTRAINT", "constraint_name", ErrorField::Subject(Subject::Constraint)),
    ("DATATYPE", "pg_datatype_name", ErrorField::Subject(Subject::DataType)),
    ("TABLE", "table_name", ErrorField::Subject(Subject::Table)),
    ("SCHEMA", "schema_name", ErrorField::Subject(Subject::Schema)),
];

impl Compiler<'_> {
    /// A condition's name, or the code after SQLSTATE.
    pub(super) fn condition(&mut self) -> Result<String> {
        if self.accept("sqlstate") {
            return self
                .accept_string()?
                .filter(|it| it.len() == 5 && condition_codes(it).is_ok())
                .ok_or_else(|| self.error_near("invalid SQLSTATE code"));
        }
        let name = self.name()?;
        condition_codes(&name).map(|_| name)
    }

    pub(super) fn raise(&mut self) -> Result<()> {
        if self.is(";") {
            self.emit(Op::RaiseAgain);
            return Ok(());
        }
        let severity = if self.accept("exception") {
            None
        } else {
            self.accept_one(&Severity::ALL.map(|it| (it.name(), it)))
        };
        let mut raise =
            Raise { severity, condition: None, format: Vec::new(), args: Vec::new(), options: Vec::new() };
        if let Some(format) = self.accept_string()? {
            raise.format = pieces(&format);
            while self.accept(",") {
                raise.args.push(self.expression(&[";", ",", "using"])?);
            }
            if raise.args.len() + 1 != raise.format.len() {
                let word = if raise.args.len() < raise.format.len() { "few" } else { "many" };
                return Err(self.syntax_error(format!("too {word} parameters specified for RAISE")));
            }
        } else if !self.is("using") {
            raise.condition = Some(self.condition()?);
        }
        if self.accept("using") {
            raise.options = self.list(|it| {
                let found = FIELDS.iter().find(|field| it.accept(field.0));
                let &(name, _, field) =
                    found.ok_or_else(|| it.error_near("unrecognized RAISE statement option"))?;
                it.expect_assignment()?;
                Ok((name, field, it.expression(&[";", ","])?))
            })?;
        }
        self.emit(Op::Raise(Box::new(raise)));
        Ok(())
    }

    pub(super) fn assert(&mut self) -> Result<()> {
        let condition = self.expression(&[";", ","])?;
        let message = self.accept(",").then(|| self.expression(&[";"])).transpose()?;
        self.emit(Op::Assert(condition, message));
        Ok(())
    }

    pub(super) fn get_diagnostics(&mut self) -> Result<()> {
        let mut items = vec![("pg_context", Diagnostic::CallStack)];
        if self.accept("stacked") {
            self.statement.1 = "at GET STACKED DIAGNOSTICS";
            items.extend(FIELDS.map(|it| (it.1, Diagnostic::Stacked(it.2))));
            items.push(("pg_exception_context", Diagnostic::Stacked(ErrorField::Subject(Subject::Context))));
        } else {
            self.accept("current");
            items.push(("row_count", Diagnostic::RowCount));
        }
        self.expect("diagnostics")?;
        let item = |it: &mut Self| {
            let target = it.target()?;
            it.expect_assignment()?;
            let item =
                it.accept_one(&items).ok_or_else(|| it.error_near("unrecognized GET DIAGNOSTICS item"))?;
            Ok(it.emit(Op::GetDiagnostics(target, item)))
        };
        self.list(item).map(drop)
    }
}

/// Splits a format at each `%`. `%%` is a percent sign.
fn pieces(format: &str) -> Vec<String> {
    let (mut all, mut piece, mut letters) = (Vec::new(), String::new(), format.chars().peekable());
    while let Some(letter) = letters.next() {
        match letter == '%' && letters.next_if_eq(&'%').is_none() {
            true => all.push(std::mem::take(&mut piece)),
            false => piece.push(letter),
        }
    }
    all.push(piece);
    all
}
