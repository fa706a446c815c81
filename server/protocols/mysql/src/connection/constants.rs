//! MySQL's drivers write bytes as strings, texts as bytes, and booleans as numbers. The engine says which type the place of such a
//! constant takes, and the constant is then spelled for that type.

use super::{Connection, Done};
use crate::sql::{Constant, ConstantKind, Translated, bytea_literal, literal};
use orrery_base::{Result, SqlState};
use orrery_gateway::Gateway;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::from_utf8;

/// So many are asked about at once, which is below the limit of parameters.
const CONSTANT_COUNT: usize = 30_000;

impl<G: Gateway> Connection<'_, G> {
    /// 0 and 1 are common, so they are looked at only once the statement has failed to bind.
    pub(super) async fn run_with_constants(
        &mut self,
        statement: &Translated,
        params: Option<Vec<Datum>>,
    ) -> Result<Done> {
        let respelled = match statement.constants.iter().all(|it| it.kind == ConstantKind::Truth) {
            true => None,
            false => Box::pin(self.respell(statement, false)).await?,
        };
        let first = respelled.as_ref().unwrap_or(statement);
        let outcome = self.run_sql(first, None, params.clone()).await;
        if outcome
            .as_ref()
            .is_err_and(|it| matches!(it.code(), SqlState::DATATYPE_MISMATCH | SqlState::UNDEFINED_FUNCTION))
            && statement.constants.iter().any(|it| it.kind == ConstantKind::Truth)
        {
            self.undo_failure()?;
            if self.parameter_types(&first.sql).await?.is_none()
                && let Some(second) = Box::pin(self.respell(statement, true)).await?
            {
                return Box::pin(self.run_sql(&second, None, params)).await;
            }
        }
        outcome
    }

    /// `None` if nothing changes. Errors: 22021 for bytes that are stored as a text, and are none.
    pub(super) async fn respell(
        &mut self,
        statement: &Translated,
        with_truths: bool,
    ) -> Result<Option<Translated>> {
        let constants = Vec::from_iter(
            statement.constants.iter().filter(|it| with_truths || it.kind != ConstantKind::Truth),
        );
        let mut changes = Vec::new();
        for some in constants.chunks(CONSTANT_COUNT) {
            let parameters = some
                .iter()
                .zip(statement.parameter_count + 1..)
                .map(|(it, number)| (*it, format!("${number}")));
            let types =
                self.parameter_types(&replaced(&statement.sql, parameters)).await?.unwrap_or_default();
            for (&constant, ty) in some.iter().zip(types.into_iter().skip(statement.parameter_count)) {
                let text = match (constant.kind, ty) {
                    (ConstantKind::String, SqlType::Bytea) => bytea_literal(&constant.bytes),
                    (ConstantKind::StoredBytes, SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_))
                    | (ConstantKind::Truth, SqlType::Bool) => literal(from_utf8(&constant.bytes)?),
                    _ => continue,
                };
                changes.push((constant, text));
            }
        }
        Ok((!changes.is_empty()).then(|| Translated {
            sql: replaced(&statement.sql, changes),
            constants: Vec::new(),
            insert: statement.insert.clone(),
            ..*statement
        }))
    }

    /// `None` if the statement does not bind.
    async fn parameter_types(&mut self, sql: &str) -> Result<Option<Vec<SqlType>>> {
        self.served.admit(sql).await?;
        let described = match self.served.session.prepare(sql) {
            Ok(prepared) => self.served.describe(&prepared).await,
            Err(error) => Err(error),
        };
        match described {
            Err(error) if ["42", "22", "0A"].iter().any(|it| error.code().to_string().starts_with(it)) => {
                self.undo_failure().map(|()| None)
            }
            other => other.map(|it| Some(it.parameters)),
        }
    }

    /// Makes an open transaction usable again.
    pub(super) fn undo_failure(&mut self) -> Result<()> {
        if self.served.is_in_transaction() { self.served.undo_statement() } else { Ok(()) }
    }
}

fn replaced<'c>(sql: &str, changes: impl IntoIterator<Item = (&'c Constant, String)>) -> String {
    let (mut out, mut done) = (String::with_capacity(sql.len()), 0);
    for (constant, text) in changes {
        out.extend([&sql[done..constant.place.start], &text]);
        done = constant.place.end;
    }
    out + &sql[done..]
}
