//! Loops for strict functions that read their arguments straight from their columns.

use super::{TypedCall, Value};
use arrow_array::Array;
use arrow_array::cast::AsArray;
use orrery_base::Result;
use orrery_types::columns::{ColumnBuilder, datum_at};
use orrery_types::datum::Datum;

impl Value {
    #[inline]
    fn place_of(&self, row: usize) -> usize {
        if let Value::Constant(_) = self { 0 } else { row }
    }
}

impl TypedCall<'_> {
    /// Calls `push` with the number of each row that has no NULL argument. It appends that row's result.
    pub(super) fn strict_rows(
        &self,
        push: &mut dyn FnMut(usize, &mut ColumnBuilder) -> Result<()>,
    ) -> Result<Value> {
        let is_constant = self.args.iter().all(|arg| matches!(arg, Value::Constant(_)));
        let row_count = if is_constant { 1 } else { self.row_count };
        let nulls =
            Vec::from_iter(self.args.iter().filter_map(|arg| Some((arg, arg.array().logical_nulls()?))));
        // A long constant may be worked through for every row.
        let constants = self.args.iter().filter(|arg| matches!(arg, Value::Constant(_)));
        let constant_bytes = constants.map(|arg| crate::eval::sizes::variable_bytes(arg.array())).sum();
        let mut results = ColumnBuilder::new(self.result, row_count);
        for row in 0..row_count {
            if nulls.iter().any(|(arg, nulls)| nulls.is_null(arg.place_of(row))) {
                results.push_null();
            } else {
                push(row, &mut results)?;
                self.context.governor.spend(constant_bytes)?;
            }
        }
        results.finish().map(if is_constant { Value::Constant } else { Value::Array })
    }

    /// An argument that is stored as text.
    #[inline]
    pub(super) fn text_at(&self, arg: usize, row: usize) -> &str {
        self.args[arg].array().as_string::<i32>().value(self.args[arg].place_of(row))
    }

    /// An argument that is stored as bytes.
    #[inline]
    pub(super) fn bytes_at(&self, arg: usize, row: usize) -> &[u8] {
        self.args[arg].array().as_binary::<i32>().value(self.args[arg].place_of(row))
    }

    pub(super) fn datum_at(&self, arg: usize, row: usize) -> Result<Datum> {
        datum_at(self.args[arg].array(), self.types[arg], self.args[arg].place_of(row))
    }

    /// Whether one value of the argument serves many rows.
    pub(super) fn is_repeated(&self, arg: usize) -> bool {
        matches!(self.args[arg], Value::Constant(_)) && self.row_count > 1
    }

    /// What `read` makes of an argument for this row. That of a constant stays in `known` for the other rows.
    #[inline]
    pub(super) fn read_once<'k, T>(
        &self,
        arg: usize,
        known: &'k mut Option<T>,
        read: impl FnOnce() -> Result<T>,
    ) -> Result<&'k T> {
        match known {
            Some(value) if !self.is_repeated(arg) => *value = read()?,
            Some(_) => {}
            None => *known = Some(read()?),
        }
        Ok(known.as_ref().expect("it was just read"))
    }

    /// A test of two arguments, which `read` makes from their numbers and a row.
    pub(super) fn test_pairs<T>(
        &self,
        read: impl Fn(usize, usize) -> Result<T>,
        test: impl Fn(&T, &T) -> bool,
    ) -> Result<Value> {
        let [mut left, mut right] = [None, None];
        self.strict_rows(&mut |row, results| {
            let left = self.read_once(0, &mut left, || read(0, row))?;
            let right = self.read_once(1, &mut right, || read(1, row))?;
            results.push(&Datum::Bool(test(left, right)))
        })
    }
}
