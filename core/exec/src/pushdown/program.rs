//! What a shard does with one page of rows.

use super::exprs::Portable;
use crate::aggregate::{Groups, accumulated_types, pure_arguments};
use crate::scan::RowDecoder;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::RowRef;
use orrery_base::sharding::{Pushdown, PushdownOutput};
use orrery_base::{Result, stored};
use orrery_expr::functions::{EvalContext, aggregates};
use orrery_expr::{AggregateCall, Expr, Stage, eval};
use orrery_plan::{Op, PlanNode};
use orrery_types::SqlType;
use orrery_types::catalog::{Table, codec};
use orrery_types::columns::datum_at;

/// The states of aggregates may differ between releases.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// It is sent for each page.
const PROGRAM_BYTES_MAX: usize = 64 << 10;
/// No row of a table begins so. The number of rows follows, then the group's values and its states.
pub(super) const GROUP_PREFIX: &[u8] = &[0xff; 4];

pub(super) struct Program {
    /// Only its columns.
    table: Table,
    columns: Vec<usize>,
    pub filter: Option<Expr>,
    /// With neither of these, it only filters.
    groups: Vec<Expr>,
    calls: Vec<AggregateCall>,
}

pub(super) struct Encoded {
    release: String,
    table: Bytes,
    columns: Vec<usize>,
    filter: Vec<Portable>,
    groups: Vec<Portable>,
    calls: Vec<EncodedCall>,
}

stored!(Encoded { release, table, columns, filter, groups, calls });

struct EncodedCall {
    name: String,
    signature: Vec<SqlType>,
    args: Vec<Portable>,
    filter: Vec<Portable>,
}

stored!(EncodedCall { name, signature, args, filter });

impl Program {
    fn new(table: &Table, columns: &[usize], filter: Option<Expr>) -> Program {
        let table = Table { columns: table.columns.clone(), row_id_sequence: Some(0), ..Table::default() };
        Program { table, columns: columns.to_vec(), filter, groups: Vec::new(), calls: Vec::new() }
    }

    /// Has the conditions that another node can evaluate.
    pub fn of_filter(
        table: &Table,
        columns: &[usize],
        filter: &Expr,
        context: &EvalContext<'_>,
    ) -> Option<Program> {
        let mut conditions = Vec::new();
        crate::scan::is_pure(filter).then(|| filter.clone())?.into_conjuncts(&mut conditions);
        conditions.retain(|it| Portable::of(it, context).is_some());
        Expr::conjunction(conditions).map(|it| Program::new(table, columns, Some(it)))
    }

    /// For an aggregate right above a table scan, if groups have several rows.
    pub fn of_aggregate(node: &PlanNode) -> Option<(&Table, Program)> {
        let Op::Aggregate { input, groups, aggregates, .. } = &node.op else { return None };
        let Op::TableScan { table, columns, filter, bounds, .. } = &input.op else { return None };
        let has_states = |it: &AggregateCall| {
            it.function.is_decomposable()
                && !it.distinct
                && it.order_by.is_empty()
                && !matches!(it.stage, Stage::Final(_))
        };
        let shrinks = if groups.is_empty() {
            !aggregates.is_empty()
        } else {
            2.0 * node.row_estimate <= input.row_estimate
        };
        (shrinks && bounds.nearest.is_none() && aggregates.iter().all(has_states)).then(|| {
            (
                &**table,
                Program {
                    groups: groups.clone(),
                    calls: aggregates.clone(),
                    ..Program::new(table, columns, filter.clone())
                },
            )
        })
    }

    fn aggregates(&self) -> bool {
        !self.groups.is_empty() || !self.calls.is_empty()
    }

    pub fn encode(&self, needs_order: bool, context: &EvalContext<'_>) -> Option<Pushdown> {
        let all =
            |exprs: &[Expr]| exprs.iter().map(|it| Portable::of(it, context)).collect::<Option<Vec<_>>>();
        let call = |AggregateCall { function, args, filter, .. }: &AggregateCall| {
            aggregates(function.name)
                .iter()
                .find(|it| it.args == function.args)
                .filter(|it| std::ptr::eq(**it, *function))?;
            Some(EncodedCall {
                name: function.name.to_owned(),
                signature: function.args.to_vec(),
                args: all(args)?,
                filter: all(filter.as_slice())?,
            })
        };
        let encoded = Encoded {
            release: RELEASE.to_owned(),
            table: Bytes(codec::encode_table(&self.table).into()),
            columns: self.columns.clone(),
            filter: all(self.filter.as_slice())?,
            groups: all(&self.groups)?,
            calls: self.calls.iter().map(call).collect::<Option<_>>()?,
        };
        let program = Bytes(Some(encoded.to_bytes()).filter(|it| it.len() <= PROGRAM_BYTES_MAX)?.into());
        Some(Pushdown { program, aggregates: self.aggregates(), needs_order })
    }

    /// A group takes the place of its first row, so groups stay in the order of the scan.
    pub fn run(&self, rows: &[RowRef<'_>], context: &EvalContext<'_>) -> Result<PushdownOutput> {
        let mut decoder = RowDecoder::new(&self.table, self.columns.clone(), self.filter.clone());
        let passed = decoder
            .push(rows, &|row, key| rows[row].key_into(key), context)?
            .unwrap_or_else(|| Vec::from_iter(0..rows.len()));
        if !self.aggregates() || passed.is_empty() {
            return Ok(passed.into_iter().map(|it| (it, None)).collect());
        }
        let batch = decoder.finish()?;
        let keys = self
            .groups
            .iter()
            .map(|it| eval::evaluate_array(it, &batch.columns, batch.row_count, context))
            .collect::<Result<Vec<_>>>()?;
        let numbers = if keys.is_empty() {
            vec![0; batch.row_count]
        } else {
            Groups::new(&self.groups).numbers(&keys, None)?
        };
        // The first row of each, and the number of its rows.
        let mut groups = Vec::<(usize, usize)>::new();
        for (row, &number) in numbers.iter().enumerate() {
            match groups.get_mut(number as usize) {
                Some(group) => group.1 += 1,
                None => groups.push((row, 1)),
            }
        }
        let mut states = Vec::new();
        for call in &self.calls {
            let (args, selected) = pure_arguments(&call.args, call.filter.as_ref(), &batch, context)?;
            let mut accumulator = (call.function.accumulator)(&accumulated_types(call));
            accumulator.update(&args, &numbers, selected.as_ref(), groups.len())?;
            states.push(accumulator.states(groups.len())?);
        }
        let output = |(number, (row, row_count)): (usize, (usize, usize))| {
            let values = keys.iter().zip(&self.groups).map(|(key, expr)| datum_at(&**key, expr.ty(), row));
            let values = values
                .chain(states.iter().map(|it| datum_at(&**it, SqlType::Bytea, number)))
                .collect::<Result<Vec<_>>>()?;
            Ok((passed[row], Some([GROUP_PREFIX, &(row_count, values).to_bytes()].concat())))
        };
        groups.into_iter().enumerate().map(output).collect()
    }
}

impl Encoded {
    pub fn decode(self) -> Option<Program> {
        let call = |call: EncodedCall| {
            Some(AggregateCall {
                function: aggregates(&call.name).iter().find(|it| it.args == call.signature)?,
                args: Portable::into_exprs(call.args)?,
                order_by: Vec::new(),
                distinct: false,
                filter: Portable::into_exprs(call.filter)?.pop(),
                ty: SqlType::Bytea,
                position: 0,
                stage: Stage::Partial,
            })
        };
        Some(Program {
            table: codec::decode_table(&self.table.0).ok().filter(|_| self.release == RELEASE)?,
            columns: self.columns,
            filter: Portable::into_exprs(self.filter)?.pop(),
            groups: Portable::into_exprs(self.groups)?,
            calls: self.calls.into_iter().map(call).collect::<Option<_>>()?,
        })
    }
}
