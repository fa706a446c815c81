//! Raising errors and notices, finding their handlers, and diagnostics.

use crate::control::Control;
use crate::instance::Call;
use orrery_base::error::Subject;
use orrery_base::{Cause, Error, Result, SqlState};
use orrery_parse::plpgsql::{Diagnostic, ErrorField, Raise, Reference, SqlId, condition_codes};
use orrery_types::datum::Datum;
use orrery_types::notice::{Notice, Severity};
use orrery_types::{SqlType, names};
use std::fmt::Display;

/// The context of a runaway recursion ends here.
const CONTEXT_BYTES_MAX: usize = 8 << 10;

/// Adds a line to an error's context. Its position goes, because that counts in another text than the client's.
pub(crate) fn with_context(error: Error, line: impl Display) -> Error {
    let context = match error.subject(Subject::Context) {
        Some(inner) => format!("{inner}\n{line}"),
        None => line.to_string(),
    };
    error.about(Subject::Context, names::cut(&context, CONTEXT_BYTES_MAX)).moved_to(None)
}

/// A condition that ends in 000 is a whole class.
fn catches(condition: Option<SqlState>, code: SqlState) -> bool {
    match condition {
        Some(condition) => {
            condition == code || condition.0.ends_with(b"000") && condition.0[..2] == code.0[..2]
        }
        None => code != SqlState::QUERY_CANCELED && code != SqlState::ASSERT_FAILURE,
    }
}

impl Call<'_> {
    pub(crate) fn with_location(&self, error: Error) -> Error {
        with_context(error, self.location())
    }

    fn with_callers(&self, error: Error) -> Error {
        self.host.callers().into_iter().fold(error, with_context)
    }

    /// Rolls back to the innermost block that handles the error, and goes to the handler. Errors: `error`, if there is none.
    pub(crate) fn handle(&mut self, error: Error) -> Result<()> {
        while let Some(entry) = self.stack.pop() {
            let Control::Protected(handlers) = entry else { continue };
            self.host.end_subtransaction(false);
            self.follow_catalog();
            // The statement starts again on the leader, where this error does not arise.
            if error.is_caused_by(Cause::NeedsLeader) {
                continue;
            }
            if let Some((_, address)) =
                handlers.all.iter().find(|it| it.0.iter().any(|condition| catches(*condition, error.code())))
            {
                self.own.slots[handlers.sqlstate].value = error.code().as_str().into();
                self.own.slots[handlers.sqlstate + 1].value = error.message().into();
                self.stack.push(Control::Handling(error));
                self.address = *address;
                return Ok(());
            }
        }
        Err(error)
    }

    pub(crate) fn handled_error(&self, statement: &str) -> Result<&Error> {
        let found = self
            .stack
            .iter()
            .rev()
            .find_map(|it| if let Control::Handling(error) = it { Some(error) } else { None });
        found.ok_or_else(|| {
            Error::new(
                SqlState::NO_ACTIVE_HANDLER,
                format!("{statement} cannot be used outside an exception handler"),
            )
        })
    }

    pub(crate) async fn raise(&mut self, raise: &Raise) -> Result<()> {
        let mut fields = Vec::from_iter(raise.condition.clone().map(|it| (ErrorField::Code, it)));
        if let Some((first, rest)) = raise.format.split_first() {
            let mut message = first.clone();
            for (arg, piece) in raise.args.iter().zip(rest) {
                message.extend([self.text(*arg).await?.as_deref().unwrap_or("<NULL>"), piece]);
                self.host.context().governor.check_growing(message.len())?;
            }
            fields.push((ErrorField::Message, message));
        }
        for (name, field, value) in &raise.options {
            let value = self.text(*value).await?.ok_or_else(|| {
                Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null")
            })?;
            if fields.iter().any(|it| it.0 == *field) {
                return Err(Error::new(
                    SqlState::SYNTAX_ERROR,
                    format!("RAISE option already specified: {name}"),
                ));
            }
            fields.push((*field, value));
        }
        let report = report(raise.severity, fields)?;
        let Some(severity) = raise.severity else { return Err(report) };
        self.host.notice(Notice { severity, report: self.with_callers(self.with_location(report)) });
        Ok(())
    }

    pub(crate) async fn assert(&mut self, condition: SqlId, message: Option<SqlId>) -> Result<()> {
        if self.is_set_to("plpgsql.check_asserts", false)
            || self.value_as(condition, SqlType::Bool).await? == Datum::Bool(true)
        {
            return Ok(());
        }
        let message = if let Some(message) = message { self.text(message).await? } else { None };
        Err(Error::new(SqlState::ASSERT_FAILURE, message.as_deref().unwrap_or("assertion failed")))
    }

    pub(crate) async fn get_diagnostics(&mut self, target: &Reference, item: Diagnostic) -> Result<()> {
        let (error, field) = match item {
            Diagnostic::RowCount => {
                return self.assign(target, Datum::Int8(self.row_count as i64), SqlType::Int8).await;
            }
            Diagnostic::CallStack => {
                (self.with_location(Error::internal("")), ErrorField::Subject(Subject::Context))
            }
            Diagnostic::Stacked(field) => (self.handled_error("GET STACKED DIAGNOSTICS")?.clone(), field),
        };
        let (code, error) = (error.code(), self.with_callers(error));
        let text = match field {
            ErrorField::Code => Some(code.as_str()),
            ErrorField::Message => Some(error.message()),
            ErrorField::Detail => error.detail(),
            ErrorField::Hint => error.hint(),
            ErrorField::Subject(subject) => error.subject(subject),
        };
        self.assign(target, text.unwrap_or_default().into(), SqlType::Text).await
    }
}

fn report(severity: Option<Severity>, fields: Vec<(ErrorField, String)>) -> Result<Error> {
    let given = |field| fields.iter().find(|it| it.0 == field).map(|it| it.1.as_str());
    let code = given(ErrorField::Code).map(condition_codes).transpose()?.map(|codes| codes[0]);
    let code = code.filter(|it| *it != SqlState::SUCCESSFUL_COMPLETION).unwrap_or(match severity {
        None => SqlState::RAISE_EXCEPTION,
        Some(Severity::Warning) => SqlState::WARNING,
        Some(_) => SqlState::SUCCESSFUL_COMPLETION,
    });
    let error =
        Error::new(code, given(ErrorField::Message).or(given(ErrorField::Code)).unwrap_or(code.as_str()));
    Ok(fields.into_iter().fold(error, |error, (field, text)| match field {
        ErrorField::Detail => error.with_detail(text),
        ErrorField::Hint => error.with_hint(text),
        ErrorField::Subject(subject) => error.about(subject, text),
        ErrorField::Code | ErrorField::Message => error,
    }))
}
