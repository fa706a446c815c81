//! A program as bytes, which a node of the same release can run without the session or the catalog.

use super::exprs::Portable;
use super::join::Join;
use super::program::{Output, Program, Source};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::KeyRange;
use orrery_base::sharding::Pushdown;
use orrery_base::stored;
use orrery_expr::functions::{EvalContext, aggregates};
use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_plan::{JoinKind, SortKey};
use orrery_types::SqlType;
use orrery_types::catalog::codec;

/// The states of aggregates may differ between releases. Every release has its number first.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// It is sent for each page.
const PROGRAM_BYTES_MAX: usize = 64 << 10;
/// A kind is stored as its place here.
const JOIN_KINDS: [JoinKind; 4] = [JoinKind::Inner, JoinKind::Left, JoinKind::Semi, JoinKind::Anti];

struct EncodedProgram {
    scanned: EncodedSource,
    join: Option<EncodedJoin>,
    projection: Option<Vec<Portable>>,
    output: EncodedOutput,
}

stored!(EncodedProgram { scanned, join, projection, output });

struct EncodedSource {
    table: Bytes,
    columns: Vec<usize>,
    filter: Vec<Portable>,
}

stored!(EncodedSource { table, columns, filter });

struct EncodedJoin {
    inner: EncodedSource,
    keys: Vec<Portable>,
    ranges: Vec<KeyRange>,
    kind: usize,
    residual: Vec<Portable>,
    is_flipped: bool,
}

stored!(EncodedJoin { inner, keys, ranges, kind, residual, is_flipped });

enum EncodedOutput {
    Rows {},
    Groups { groups: Vec<Portable>, calls: Vec<EncodedCall> },
    First { keys: Vec<EncodedSortKey>, limit: usize },
}

stored!(enum EncodedOutput { 1 = Rows {}, 2 = Groups { groups, calls }, 3 = First { keys, limit } });

struct EncodedCall {
    name: String,
    signature: Vec<SqlType>,
    args: Vec<Portable>,
    filter: Vec<Portable>,
}

stored!(EncodedCall { name, signature, args, filter });

struct EncodedSortKey {
    expr: Portable,
    descending: bool,
    nulls_first: bool,
}

stored!(EncodedSortKey { expr, descending, nulls_first });

impl Program {
    /// Returns `None` if another node could not run it.
    pub fn encode(&self, needs_order: bool, context: &EvalContext<'_>) -> Option<Pushdown> {
        let encoder = Encoder { context };
        let encoded = EncodedProgram {
            scanned: encoder.source(&self.scanned)?,
            join: optional(self.join.as_ref(), |join| encoder.join(join))?,
            projection: optional(self.projection.as_ref(), |exprs| encoder.exprs(exprs))?,
            output: encoder.output(&self.output)?,
        };
        let bytes = (RELEASE.to_owned(), encoded).to_bytes();
        let combines_rows = self.join.is_some() || !matches!(self.output, Output::Rows);
        (bytes.len() <= PROGRAM_BYTES_MAX).then(|| Pushdown {
            program: bytes.into(),
            combines_rows,
            needs_order,
            joined: self.joined_tree,
        })
    }

    pub fn decode(mut bytes: &[u8]) -> Option<Program> {
        String::take(&mut bytes).filter(|release| release == RELEASE)?;
        let EncodedProgram { scanned, join, projection, output } = Stored::from_bytes(bytes)?;
        Some(Program {
            scanned: scanned.decode()?,
            join: optional(join, EncodedJoin::decode)?,
            joined_tree: None,
            projection: optional(projection, Portable::into_exprs)?,
            output: output.decode()?,
        })
    }
}

/// Converts a part that may be absent. The outer `None` means that the conversion has failed.
fn optional<T, U>(part: Option<T>, convert: impl FnOnce(T) -> Option<U>) -> Option<Option<U>> {
    part.map_or(Some(None), |part| convert(part).map(Some))
}

struct Encoder<'a, 'c> {
    context: &'a EvalContext<'c>,
}

impl Encoder<'_, '_> {
    fn exprs(&self, exprs: &[Expr]) -> Option<Vec<Portable>> {
        exprs.iter().map(|expr| Portable::of(expr, self.context)).collect()
    }

    fn source(&self, Source { table, columns, filter }: &Source) -> Option<EncodedSource> {
        let filter = self.exprs(filter.as_slice())?;
        Some(EncodedSource { table: codec::encode_table(table).into(), columns: columns.clone(), filter })
    }

    fn join(&self, join: &Join) -> Option<EncodedJoin> {
        Some(EncodedJoin {
            inner: self.source(&join.inner)?,
            keys: self.exprs(&join.keys)?,
            ranges: join.ranges.clone(),
            kind: JOIN_KINDS.iter().position(|kind| *kind == join.kind)?,
            residual: self.exprs(join.residual.as_slice())?,
            is_flipped: join.is_flipped,
        })
    }

    fn output(&self, output: &Output) -> Option<EncodedOutput> {
        let sort_key = |SortKey { expr, descending, nulls_first }: &SortKey| {
            let expr = Portable::of(expr, self.context)?;
            Some(EncodedSortKey { expr, descending: *descending, nulls_first: *nulls_first })
        };
        Some(match output {
            Output::Rows => EncodedOutput::Rows {},
            Output::Groups { groups, calls } => EncodedOutput::Groups {
                groups: self.exprs(groups)?,
                calls: calls.iter().map(|call| self.call(call)).collect::<Option<_>>()?,
            },
            Output::First { keys, limit } => EncodedOutput::First {
                keys: keys.iter().map(sort_key).collect::<Option<_>>()?,
                limit: *limit,
            },
        })
    }

    fn call(&self, AggregateCall { function, args, filter, .. }: &AggregateCall) -> Option<EncodedCall> {
        // A shard finds only the built-in function of this name and signature.
        let found = aggregates(function.name).iter().find(|found| found.args == function.args)?;
        std::ptr::eq(*found, *function).then_some(())?;
        Some(EncodedCall {
            name: function.name.to_owned(),
            signature: function.args.to_vec(),
            args: self.exprs(args)?,
            filter: self.exprs(filter.as_slice())?,
        })
    }
}

impl EncodedSource {
    fn decode(self) -> Option<Source> {
        let filter = Portable::into_exprs(self.filter)?.pop();
        Some(Source { table: codec::decode_table(&self.table).ok()?, columns: self.columns, filter })
    }
}

impl EncodedJoin {
    fn decode(self) -> Option<Join> {
        Some(Join {
            inner: self.inner.decode()?,
            keys: Portable::into_exprs(self.keys)?,
            ranges: self.ranges,
            kind: *JOIN_KINDS.get(self.kind)?,
            residual: Portable::into_exprs(self.residual)?.pop(),
            is_flipped: self.is_flipped,
        })
    }
}

impl EncodedOutput {
    fn decode(self) -> Option<Output> {
        let sort_key = |EncodedSortKey { expr, descending, nulls_first }| {
            Some(SortKey { expr: Portable::into_exprs([expr])?.pop()?, descending, nulls_first })
        };
        Some(match self {
            EncodedOutput::Rows {} => Output::Rows,
            EncodedOutput::Groups { groups, calls } => Output::Groups {
                groups: Portable::into_exprs(groups)?,
                calls: calls.into_iter().map(EncodedCall::decode).collect::<Option<_>>()?,
            },
            EncodedOutput::First { keys, limit } => {
                Output::First { keys: keys.into_iter().map(sort_key).collect::<Option<_>>()?, limit }
            }
        })
    }
}

impl EncodedCall {
    fn decode(self) -> Option<AggregateCall> {
        Some(AggregateCall {
            function: aggregates(&self.name).iter().find(|function| function.args == self.signature)?,
            args: Portable::into_exprs(self.args)?,
            order_by: Vec::new(),
            distinct: false,
            filter: Portable::into_exprs(self.filter)?.pop(),
            ty: SqlType::Bytea,
            position: 0,
            stage: Stage::Partial,
        })
    }
}
