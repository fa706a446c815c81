//! The FunctionCall message, by which drivers work with large objects. Each call runs as a query.

use super::statement::Call;
use super::{Backend, Ends, Host, Step};
use crate::channel::Transport;
use crate::frontend::FunctionCall;
use crate::output::RowLayout;
use crate::violation;
use orrery_base::{Error, Result};
use orrery_engine::{Field, Prepared};
use orrery_sql::binary;
use orrery_sql::system::large_objects::{FUNCTIONS, NumberedFunction};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::text;
use std::sync::Arc;

impl<T: Transport, H: Host> Backend<T, H> {
    pub(super) async fn function_call(&mut self, body: &[u8]) -> Step {
        let call = FunctionCall::decode(body)?;
        let function = numbered(call.oid)?;
        call.result_format.check(1, "results")?;
        let params = self.function_arguments(function, &call)?;
        let prepared = self.prepare_function(call.oid)?;
        let begun = self.served.host.now();
        let outcome = self.function_value(&prepared, params).await;
        self.served.host.observe(&prepared, begun, &self.settings, outcome.as_ref().err().map(Ends::error));
        let fields = &[Field { name: function.name.to_owned(), ty: function.result }];
        let layout = RowLayout { fields, formats: &call.result_format, settings: self.settings.format };
        Ok(self.channel.output.function_result(layout, &outcome?)?)
    }

    /// The query that calls the function of this number. Errors: 0A000.
    pub(super) fn prepare_function(&self, oid: u32) -> Result<Arc<Prepared>> {
        let NumberedFunction { name, args, .. } = numbered(oid)?;
        let params = Vec::from_iter(
            args.iter().zip(1..).map(|(ty, number)| format!("${number}::{}", ty.base().name())),
        );
        let text = format!("SELECT pg_catalog.{name}({})", params.join(", "));
        self.served
            .session
            .prepare_unless_blank(&text)?
            .ok_or_else(|| Error::internal("a call without a statement"))
    }

    async fn function_value(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Step<Datum> {
        let started =
            self.start(Call { prepared, params, bound: None, is_last: true, row_count_max: None }).await?;
        let mut cursor = started.ok_or_else(|| Error::internal("a call without a result"))?;
        Ok(cursor.only_value(&mut self.served.host).await?)
    }

    /// Errors: 08P01, and those of the types' input.
    fn function_arguments(&self, function: &NumberedFunction, call: &FunctionCall<'_>) -> Result<Vec<Datum>> {
        let count = function.args.len();
        if call.values.len() != count {
            return Err(violation(format!("function {} requires {count} arguments", function.name)));
        }
        call.formats.check(count, "arguments")?;
        let argument = |index: usize| {
            let ty = function.args[index];
            match call.values[index] {
                None => Ok(Datum::Null),
                Some(bytes) if call.formats.is_binary(index) => {
                    binary::receive(bytes, ty, self.settings.charset, &Catalog::default())
                }
                Some(bytes) => text::parse(&self.text(bytes)?, ty),
            }
        };
        (0..count).map(argument).collect()
    }
}

fn numbered(oid: u32) -> Result<&'static NumberedFunction> {
    let found = FUNCTIONS.iter().find(|function| function.oid == oid);
    found
        .ok_or_else(|| Error::unsupported("a fast-path call of a function other than those of large objects"))
}
