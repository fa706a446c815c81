//! EXPLAIN: a plan as PostgreSQL shows it. Nodes are numbered as the executor's counters are: the root's tree in
//! pre-order, then each subquery's tree.
//!
//! Projections have no line of their own (their columns print as what they compute), and a filter on top of a join or an
//! aggregation is a line of that node. A lookup join prints as a nested loop over an index scan.

mod bounds;
mod expression;
mod formats;
mod lines;
mod parts;
mod shown;

pub(crate) use expression::print;
use expression::{list, print_aggregate};
use lines::{Figures, Line, What};
use orrery_exec::RunMetrics;
use orrery_exec::metrics::NodeMetrics;
use orrery_expr::{Expr, Stage, SubqueryUse};
use orrery_parse::ast::ExplainOptions;
use orrery_plan::SeriesCall;
use orrery_plan::external::FileScan;
use orrery_plan::nodes::each_expr;
use orrery_plan::nodes::node_count;
use orrery_plan::virtual_table::VirtualTable;
use orrery_plan::{Change, JoinKind, KeyBounds, Op, Plan, PlanNode, RuntimeFilter, Statement};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use shown::{Shown, numbered_inputs, take_in};
use std::collections::BTreeMap;

/// What a run of the statement told, for EXPLAIN ANALYZE.
pub struct Run {
    /// What the operators counted.
    pub metrics: RunMetrics,
    /// Pages that were read from the disk meanwhile.
    pub page_reads: u64,
    /// How long it took.
    pub millis: f64,
}

/// What self-tuning adds after the plan.
#[derive(Default)]
pub struct Remarks {
    /// The lines of the option WHY.
    pub why: Vec<String>,
    /// How long the learned cost model expects it to take.
    pub predicted_millis: Option<f64>,
}

/// The lines of EXPLAIN; with `run` those of EXPLAIN ANALYZE. As JSON it is one text.
pub fn text(
    statement: &Statement,
    options: ExplainOptions,
    run: Option<&Run>,
    Remarks { why, predicted_millis }: Remarks,
) -> Vec<String> {
    let lines = match statement {
        Statement::With(with) => parts::lines(with, options),
        _ => statement_lines(statement, options, run, &[]),
    };
    let millis = run.filter(|_| options.summary).map(|run| run.millis);
    let times = [("Predicted Time", predicted_millis), ("Execution Time", millis)];
    let summary = times.into_iter().filter_map(|(name, time)| Some((name, format!("{:.3}", time?))));
    if options.format != orrery_parse::ast::ExplainFormat::Text {
        return vec![lines::document(options.format, &lines, options.costs, summary.collect(), why)];
    }
    let mut text = lines::text(&lines, options.costs);
    text.extend(why);
    text.extend(summary.map(|(name, time)| format!("{name}: {time} ms")));
    text
}

/// What one statement prints. `parts`: those in WITH whose rows it may read.
fn statement_lines(
    statement: &Statement,
    options: ExplainOptions,
    run: Option<&Run>,
    parts: &[&Change],
) -> Vec<Line> {
    let (plan, change) = match statement {
        Statement::Query(plan) => (plan, None),
        Statement::Insert(insert) => (&insert.source, Some(("Insert", &insert.table))),
        Statement::Update(update) => (&update.source, Some(("Update", &update.table))),
        Statement::Delete(delete) => (&delete.source, Some(("Delete", &delete.table))),
        Statement::Merge(merge) => (&merge.source, Some(("Merge", &merge.table))),
        Statement::With(with) => return statement_lines(&with.main, options, run, parts),
    };
    let mut printer = Printer::new(plan, options, run);
    printer.parts = BTreeMap::from_iter(parts.iter().map(|part| (part.working, *part)));
    match change {
        None => printer.tree(&plan.root, 0, 0, Some(plan)),
        Some((word, table)) => {
            let cost = plan.root.cost_estimate;
            let figures = Figures { start: cost, total: cost, rows: 0.0, width: 0, actual: None, time: None };
            let properties = vec![
                ("Node Type", "ModifyTable".to_owned()),
                ("Operation", word.to_owned()),
                ("Relation Name", table.name.clone()),
            ];
            printer.node(0, format!("{word} on {}", table.name), properties, figures);
            printer.subqueries(plan, 0);
            printer.tree(&plan.root, 0, 1, None);
        }
    }
    if let Some(run) = run.filter(|_| options.timing)
        && let Some(Line { what: What::Node(_, _, top), .. }) = printer.lines.first_mut()
    {
        top.include_whole_run((run.millis * 1000.0).round() as u64);
    }
    printer.lines
}

struct Printer<'a> {
    metrics: Option<&'a RunMetrics>,
    runtime_filters: &'a [RuntimeFilter],
    options: ExplainOptions,
    page_reads: u64,
    /// Parts in WITH, by the numbers of their working tables.
    parts: BTreeMap<usize, &'a Change>,
    /// What each scanned table is called, by node number.
    aliases: BTreeMap<usize, String>,
    /// Whether columns need their table's name.
    qualified: bool,
    lines: Vec<Line>,
}

impl<'a> Printer<'a> {
    fn new(plan: &'a Plan, options: ExplainOptions, run: Option<&'a Run>) -> Self {
        let (aliases, qualified, lines) = (BTreeMap::new(), false, Vec::new());
        let (metrics, page_reads) = (run.map(|run| &run.metrics), run.map_or(0, |run| run.page_reads));
        let runtime_filters = &plan.runtime_filters;
        let parts = BTreeMap::new();
        let mut printer =
            Printer { metrics, runtime_filters, options, page_reads, parts, aliases, qualified, lines };
        let mut uses = BTreeMap::new();
        printer.name_tables(&plan.root, 0, &mut uses);
        let mut number = node_count(&plan.root);
        for (index, node) in plan.subqueries.iter().enumerate() {
            // One of two plans for the same subquery is shown.
            if plan.batched.iter().all(|it| it.subquery != index) {
                printer.name_tables(node, number, &mut uses);
            }
            number += node_count(node);
        }
        printer.qualified = options.verbose || printer.aliases.len() > 1;
        printer
    }

    fn name_tables(&mut self, node: &PlanNode, number: usize, uses: &mut BTreeMap<String, usize>) {
        if let Op::TableScan { table, .. } | Op::IndexScan { table, .. } | Op::IndexJoin { table, .. } =
            &node.op
        {
            let count = uses.entry(table.name.clone()).or_default();
            let alias = if *count == 0 { table.name.clone() } else { format!("{}_{count}", table.name) };
            *count += 1;
            self.aliases.insert(number, alias);
        }
        for (input, number) in numbered_inputs(node, number) {
            self.name_tables(input, number, uses);
        }
    }

    fn node(
        &mut self,
        depth: usize,
        head: String,
        properties: Vec<(&'static str, String)>,
        figures: Figures,
    ) {
        self.lines.push(Line { depth, what: What::Node(head, properties, figures) });
    }

    fn detail(&mut self, depth: usize, label: &'static str, text: &str) {
        self.lines.push(Line { depth, what: What::Detail(label, text.to_owned()) });
    }

    /// Prints a tree. `with`: the plan whose subqueries stand under this node.
    fn tree(&mut self, node: &PlanNode, number: usize, depth: usize, with: Option<&Plan>) {
        let shown = take_in(node, number);
        let (head, properties) = (self.head(&shown), self.properties(&shown));
        self.node(depth, head, properties, self.figures(&shown));
        if self.options.verbose {
            let output = self.names(shown.outer, shown.outer_number).join(", ");
            if !output.is_empty() {
                self.detail(depth, "Output", &output);
            }
        }
        self.details(&shown, depth);
        if let Some(plan) = with {
            self.subqueries(plan, depth);
        }
        let inputs = numbered_inputs(shown.node, shown.number);
        for (index, (input, number)) in inputs.into_iter().enumerate() {
            if index == 1 && matches!(shown.node.op, Op::EquiJoin { sorted: false, .. }) {
                let below = take_in(input, number);
                let properties = vec![("Node Type", "Hash".to_owned())];
                self.node(depth + 1, "Hash".to_owned(), properties, self.figures(&below));
                self.tree(input, number, depth + 2, None);
            } else {
                self.tree(input, number, depth + 1, None);
            }
        }
        if let Op::IndexJoin { .. } = shown.node.op {
            self.lookup(&shown, depth + 1);
        }
    }

    fn subqueries(&mut self, plan: &Plan, depth: usize) {
        let mut uses = vec![None; plan.subqueries.len()];
        for node in std::iter::once(&plan.root).chain(&plan.subqueries) {
            each_part(node, &mut |expr| {
                if let Expr::Subquery { index, kind, args, .. } = expr
                    && let Some(found) = uses.get_mut(*index)
                {
                    let is_init =
                        args.is_empty() && matches!(kind, SubqueryUse::Scalar | SubqueryUse::Exists);
                    *found = Some(if is_init { "InitPlan" } else { "SubPlan" });
                }
            });
        }
        let mut number = node_count(&plan.root);
        let mut numbered = Vec::with_capacity(plan.subqueries.len());
        for node in &plan.subqueries {
            numbered.push((node, number));
            number += node_count(node);
        }
        for (index, &(node, number)) in numbered.iter().enumerate() {
            // One that became a join is left as nothing.
            let is_gone = matches!(&node.op, Op::Values { rows } if rows.is_empty()) && uses[index].is_none();
            if is_gone || plan.batched.iter().any(|it| it.plan == index) {
                continue;
            }
            let name = format!("{} {}", uses[index].unwrap_or("InitPlan"), index + 1);
            self.lines.push(Line { depth, what: What::Subplan(name) });
            // Where it answers for many rows at once, that is how; unless it was only ever asked one question.
            let second = plan.batched.iter().find(|it| it.subquery == index).map(|it| numbered[it.plan]);
            let ran = |number: usize| self.metrics.is_none_or(|metrics| metrics.node(number).batches > 0);
            let (node, number) = second.filter(|it| ran(it.1)).unwrap_or((node, number));
            self.tree(node, number, depth + 1, None);
        }
    }

    fn figures(&self, shown: &Shown<'_>) -> Figures {
        let (total, rows) = (shown.outer.cost_estimate, shown.outer.row_estimate.round().max(0.0));
        let start = start_cost(shown.node).min(total);
        let actual = self.metrics.map(|metrics| (rows_given(metrics, shown.outer_number), 1));
        let time = self.metrics.and_then(|metrics| metrics.node(shown.top_number).time);
        Figures { start, total, rows, width: row_width(&shown.outer.fields), actual, time }
    }

    /// What PostgreSQL's JSON calls the node.
    fn properties(&self, shown: &Shown<'_>) -> Vec<(&'static str, String)> {
        let head = self.head(shown);
        let kind = |kind: &str| ("Node Type", kind.to_owned());
        match &shown.node.op {
            Op::Fetch { .. } => vec![kind("Fetch")],
            Op::TableScan { table, reverse, .. } if head.starts_with("Index") => {
                self.index_properties("Index Scan", table, None, *reverse, shown.number)
            }
            Op::TableScan { table, .. } => {
                let mut all = vec![kind("Seq Scan")];
                all.extend(self.relation(table, shown.number));
                all
            }
            Op::IndexScan { table, index, reverse, covering, .. } => {
                let name = if *covering { "Index Only Scan" } else { "Index Scan" };
                self.index_properties(name, table, Some(*index), *reverse, shown.number)
            }
            Op::NestedLoopJoin { kind: join, .. }
            | Op::IndexJoin { kind: join, .. }
            | Op::Apply { kind: join, .. }
            | Op::EquiJoin { kind: join, .. } => {
                let name = match shown.node.op {
                    Op::EquiJoin { sorted: true, .. } => "Merge Join",
                    Op::EquiJoin { .. } => "Hash Join",
                    _ => "Nested Loop",
                };
                vec![kind(name), ("Join Type", format!("{join:?}"))]
            }
            Op::Aggregate { .. } | Op::Distinct { .. } => {
                let strategy = match head.rsplit(' ').next() {
                    Some("Aggregate") => "Plain",
                    Some("GroupAggregate") => "Sorted",
                    _ => "Hashed",
                };
                vec![kind("Aggregate"), ("Strategy", strategy.to_owned())]
            }
            _ => vec![kind(head.split(" on ").next().unwrap_or(&head))],
        }
    }

    fn file_details(&mut self, scan: &FileScan, columns: &[String], number: usize, depth: usize) {
        for (label, text) in scan.table.properties() {
            self.detail(depth, label, &text);
        }
        if !columns.is_empty() {
            self.detail(depth, "Columns", &columns.join(", "));
        }
        self.predicate(depth, "Pushed Filter", scan.pushed.as_ref(), columns);
        if let Some(read) = self.metrics.and_then(|it| it.nodes.get(number)) {
            self.detail(depth, "Rows Read", &read.scanned_rows.to_string());
        }
    }

    fn relation(&self, table: &Table, number: usize) -> [(&'static str, String); 2] {
        let alias = self.aliases.get(&number).unwrap_or(&table.name);
        [("Relation Name", table.name.clone()), ("Alias", alias.clone())]
    }

    fn index_properties(
        &self,
        kind: &str,
        table: &Table,
        index: Option<usize>,
        reverse: bool,
        number: usize,
    ) -> Vec<(&'static str, String)> {
        let direction = if reverse { "Backward" } else { "Forward" };
        let mut all = vec![
            ("Node Type", kind.to_owned()),
            ("Scan Direction", direction.to_owned()),
            ("Index Name", key_name(table, index)),
        ];
        all.extend(self.relation(table, number));
        all
    }

    fn head(&self, shown: &Shown<'_>) -> String {
        let kind_of = |kind: &JoinKind| match kind {
            JoinKind::Inner => "",
            JoinKind::Left => " Left",
            JoinKind::Full => " Full",
            JoinKind::Semi => " Semi",
            JoinKind::Anti => " Anti",
        };
        let name = match &shown.node.op {
            Op::Values { rows } if rows.iter().all(Vec::is_empty) => "Result".to_owned(),
            Op::Values { .. } => "Values Scan on \"*VALUES*\"".to_owned(),
            Op::TableScan { table, bounds, reverse, .. } => {
                let on = self.on(table, shown.number);
                match (bounds.is_unbounded(), reverse) {
                    (true, false) => format!("Seq Scan {on}"),
                    (_, true) => format!("Index Scan Backward using {} {on}", key_name(table, None)),
                    (false, false) => format!("Index Scan using {} {on}", key_name(table, None)),
                }
            }
            Op::IndexScan { table, index, reverse, covering, .. } => {
                let only = if *covering { " Only" } else { "" };
                let backward = if *reverse { " Backward" } else { "" };
                let name = key_name(table, Some(*index));
                format!("Index{only} Scan{backward} using {name} {}", self.on(table, shown.number))
            }
            Op::GenerateSeries { series } => {
                format!("Function Scan on {}", series.calls[0].name())
            }
            Op::SystemViewScan { source, .. } => source.to_string(),
            Op::Window { is_hashed: true, .. } => "Hash WindowAgg".to_owned(),
            Op::Window { .. } => "WindowAgg".to_owned(),
            Op::With { .. } => "With".to_owned(),
            Op::Recursive { .. } => "Recursive Union".to_owned(),
            Op::Working { working, .. } => match self.parts.get(working) {
                Some(part) => format!("CTE Scan on {}", part.name),
                None => "WorkTable Scan".to_owned(),
            },
            Op::Filter { predicate, .. } if !predicate.has_columns() => "Result".to_owned(),
            Op::Filter { .. } => "Subquery Scan".to_owned(),
            Op::Project { .. } => "Result".to_owned(),
            Op::NestedLoopJoin { kind, .. } | Op::IndexJoin { kind, .. } | Op::Apply { kind, .. } => {
                match kind {
                    JoinKind::Inner => "Nested Loop".to_owned(),
                    kind => format!("Nested Loop{} Join", kind_of(kind)),
                }
            }
            Op::EquiJoin { kind, sorted, .. } => {
                format!("{}{} Join", if *sorted { "Merge" } else { "Hash" }, kind_of(kind))
            }
            Op::Aggregate { groups, sorted, aggregates, .. } => {
                let stage = match aggregates.first().map(|call| &call.stage) {
                    Some(Stage::Partial) => "Partial ",
                    Some(Stage::Final(_)) => "Finalize ",
                    _ => "",
                };
                let kind = match (groups.is_empty(), sorted) {
                    (true, _) => "Aggregate",
                    (false, true) => "GroupAggregate",
                    (false, false) => "HashAggregate",
                };
                format!("{stage}{kind}")
            }
            Op::Sort { presorted: 0, .. } => "Sort".to_owned(),
            Op::Sort { .. } => "Incremental Sort".to_owned(),
            Op::Limit { .. } => "Limit".to_owned(),
            Op::Fetch { columns, .. } => {
                let names = Vec::from_iter(
                    columns.iter().map(|column| column.table.columns[column.ordinal].name.as_str()),
                );
                format!("Fetch {}", names.join(", "))
            }
            Op::LockRows { .. } => "LockRows".to_owned(),
            Op::Distinct { .. } => "HashAggregate".to_owned(),
            Op::Append { .. } => "Append".to_owned(),
        };
        if shown.node.parallelism == orrery_plan::Parallelism::Serial {
            name
        } else {
            format!("Parallel {name}")
        }
    }

    fn on(&self, table: &Table, number: usize) -> String {
        match self.aliases.get(&number) {
            Some(alias) if *alias != table.name => format!("on {} {alias}", table.name),
            _ => format!("on {}", table.name),
        }
    }

    fn details(&mut self, shown: &Shown<'_>, depth: usize) {
        let (node, number) = (shown.node, shown.number);
        let own = self.names(node, number);
        let inputs: Vec<Vec<String>> = numbered_inputs(node, number)
            .into_iter()
            .map(|(input, number)| self.names(input, number))
            .collect();
        let both = || inputs.concat();
        match &node.op {
            Op::TableScan { table, bounds, filter, .. } => {
                self.bounds(table, None, bounds, number, depth);
                self.predicate(depth, "Filter", filter.as_ref(), &own);
                let narrowed = self.runtime_filters.iter().filter(|it| it.scan == number);
                let narrowed: Vec<&str> = narrowed.map(|it| own[it.column].as_str()).collect();
                if !narrowed.is_empty() {
                    self.detail(depth, "Runtime Filter", &narrowed.join(", "));
                }
            }
            Op::IndexScan { table, index, bounds, filter, .. } => {
                self.bounds(table, Some(*index), bounds, number, depth);
                self.predicate(depth, "Filter", filter.as_ref(), &own);
            }
            Op::SystemViewScan { source: VirtualTable::File(scan), .. } => {
                self.file_details(scan, &own, number, depth)
            }
            Op::NestedLoopJoin { on, .. } => self.predicate(depth, "Join Filter", on.as_ref(), &both()),
            Op::Apply { on, args, .. } => {
                let text =
                    |(slot, arg): &(usize, Expr)| format!("${} = {}", slot + 1, print(arg, &inputs[0]));
                self.detail(depth, "Params", &args.iter().map(text).collect::<Vec<_>>().join(", "));
                self.predicate(depth, "Join Filter", on.as_ref(), &both());
            }
            Op::EquiJoin { left_keys, right_keys, residual, sorted, .. } => {
                let pair = |(left, right): (&Expr, &Expr)| {
                    format!("({} = {})", print(left, &inputs[0]), print(right, &inputs[1]))
                };
                let pairs: Vec<String> = left_keys.iter().zip(right_keys).map(pair).collect();
                let condition = pairs.join(" AND ");
                let condition = if pairs.len() > 1 { format!("({condition})") } else { condition };
                self.detail(depth, if *sorted { "Merge Cond" } else { "Hash Cond" }, &condition);
                self.predicate(depth, "Join Filter", residual.as_ref(), &both());
            }
            Op::IndexJoin { table, columns, residual, .. } => {
                let mut names = inputs.concat();
                names.extend(self.table_names(table, columns, number));
                self.predicate(depth, "Join Filter", residual.as_ref(), &names);
            }
            Op::Aggregate { groups, .. } if !groups.is_empty() => {
                self.detail(depth, "Group Key", &list(groups, &inputs[0]));
            }
            Op::Distinct { .. } => self.detail(depth, "Group Key", &own.join(", ")),
            Op::Sort { keys, limit, presorted, .. } => {
                let key = |key: &orrery_plan::SortKey| {
                    let direction = if key.descending { " DESC" } else { "" };
                    let nulls = match (key.descending, key.nulls_first) {
                        (false, true) => " NULLS FIRST",
                        (true, false) => " NULLS LAST",
                        _ => "",
                    };
                    format!("{}{direction}{nulls}", print(&key.expr, &inputs[0]))
                };
                self.detail(depth, "Sort Key", &keys.iter().map(key).collect::<Vec<_>>().join(", "));
                if *presorted > 0 {
                    let keys: Vec<_> = keys[..*presorted].iter().map(key).collect();
                    self.detail(depth, "Presorted Key", &keys.join(", "));
                }
                if limit.is_some() {
                    self.detail(depth, "Sort Method", "top-N heapsort");
                }
            }
            Op::Filter { predicate, .. } => {
                let label = if predicate.has_columns() { "Filter" } else { "One-Time Filter" };
                self.predicate(depth, label, Some(predicate), &inputs[0]);
            }
            _ => {}
        }
        self.predicate(depth, "Filter", shown.filter, &own);
        self.counters(shown, depth);
    }

    /// What only a run tells.
    fn counters(&mut self, shown: &Shown<'_>, depth: usize) {
        let Some(metrics) = self.metrics else { return };
        if shown.filter.is_some() {
            let removed =
                rows_given(metrics, shown.number).saturating_sub(rows_given(metrics, shown.outer_number));
            self.detail(depth, "Rows Removed by Filter", &removed.to_string());
        }
        if let count @ 1.. = metrics.node(shown.number).range_tombstones {
            self.detail(depth, "Range Tombstones", &count.to_string());
        }
        if !self.options.buffers {
            return;
        }
        // In pages of PostgreSQL's size; pages found in memory are not counted.
        let read = if depth == 0 { self.page_reads } else { 0 };
        let written = metrics.node(shown.number).spilled_bytes.div_ceil(8192);
        let parts = [("shared read", read), ("temp written", written)];
        let parts = parts.iter().filter(|it| it.1 > 0).map(|(what, count)| format!("{what}={count}"));
        let parts: Vec<String> = parts.collect();
        if !parts.is_empty() {
            self.detail(depth, "Buffers", &parts.join(", "));
        }
    }

    fn predicate(&mut self, depth: usize, label: &'static str, predicate: Option<&Expr>, names: &[String]) {
        if let Some(predicate) = predicate {
            self.detail(depth, label, &print(predicate, names));
        }
    }

    fn bounds(
        &mut self,
        table: &Table,
        index: Option<usize>,
        bounds: &KeyBounds,
        number: usize,
        depth: usize,
    ) {
        let names = self.key_columns(table, index, number);
        let types: Vec<_> = key_ordinals(table, index).into_iter().map(|it| table.columns[it].ty).collect();
        if let Some(nearest) = &bounds.nearest {
            let columns: Vec<String> =
                table.columns.iter().map(|it| orrery_types::names::quoted(&it.name)).collect();
            self.detail(depth, "Order By", &print(&nearest.distance, &columns));
        }
        let texts = bounds::conditions(bounds, &names, &types);
        match texts.len() {
            0 => {}
            1 => self.detail(depth, "Index Cond", &texts[0]),
            _ => self.detail(depth, "Index Cond", &format!("({})", texts.join(" AND "))),
        }
    }

    /// The inner side of a lookup join.
    fn lookup(&mut self, shown: &Shown<'_>, depth: usize) {
        let Op::IndexJoin { outer, table, index, keys, .. } = &shown.node.op else { return };
        let lookups = outer.row_estimate.max(1.0);
        let each = ((shown.node.cost_estimate - outer.cost_estimate) / lookups).max(0.0);
        let rows = (shown.node.row_estimate / lookups).round().max(1.0);
        let head = format!("Index Scan using {} {}", key_name(table, *index), self.on(table, shown.number));
        let actual = self.metrics.map(|metrics| {
            let NodeMetrics { lookups, looked_up_rows, .. } = metrics.node(shown.number);
            // Of one loop, as PostgreSQL prints it: rounded.
            ((looked_up_rows + lookups / 2) / lookups.max(1), lookups)
        });
        let properties = self.index_properties("Index Scan", table, *index, false, shown.number);
        let width = row_width(&shown.node.fields).saturating_sub(row_width(&outer.fields));
        // The join does its lookups itself, so their time is part of its own.
        let figures = Figures { start: 0.0, total: each, rows, width, actual, time: None };
        self.node(depth, head, properties, figures);
        let names = self.key_columns(table, *index, shown.number);
        let outer_names = self.names(outer, shown.number + 1);
        let texts: Vec<String> = names
            .iter()
            .zip(keys)
            .map(|(name, key)| format!("({name} = {})", print(key, &outer_names)))
            .collect();
        let text = if texts.len() > 1 { format!("({})", texts.join(" AND ")) } else { texts.concat() };
        self.detail(depth, "Index Cond", &text);
    }

    fn column_name(&self, table: &Table, ordinal: usize, number: usize) -> String {
        let name = table.columns.get(ordinal).map_or("ctid", |column| column.name.as_str());
        match self.aliases.get(&number).filter(|_| self.qualified) {
            Some(alias) => format!("{alias}.{name}"),
            None => name.to_owned(),
        }
    }

    fn table_names(&self, table: &Table, columns: &[usize], number: usize) -> Vec<String> {
        columns.iter().map(|ordinal| self.column_name(table, *ordinal, number)).collect()
    }

    fn key_columns(&self, table: &Table, index: Option<usize>, number: usize) -> Vec<String> {
        // Index conditions are about one table: no need to name it, unless the other side is another's.
        self.table_names(table, &key_ordinals(table, index), number)
    }

    /// The texts of a node's output columns.
    fn names(&self, node: &PlanNode, number: usize) -> Vec<String> {
        let inputs = numbered_inputs(node, number);
        let input = |at: usize| self.names(inputs[at].0, inputs[at].1);
        match &node.op {
            Op::Values { .. } => (1..=node.fields.len()).map(|n| format!("column{n}")).collect(),
            Op::TableScan { table, columns, .. } | Op::IndexScan { table, columns, .. } => {
                self.table_names(table, columns, number)
            }
            Op::GenerateSeries { series } => {
                let names = series.calls.iter().map(SeriesCall::name);
                names.chain(series.has_ordinality.then_some("ordinality")).map(str::to_owned).collect()
            }
            Op::Working { working, columns } if self.parts.contains_key(working) => {
                parts::columns(self.parts[working], columns)
            }
            Op::Working { .. } => (1..=node.fields.len()).map(|n| format!("column{n}")).collect(),
            Op::SystemViewScan { source, columns } => {
                columns.iter().map(|&ordinal| source.column_name(ordinal).to_owned()).collect()
            }
            Op::Fetch { columns, .. } => {
                let mut names = input(0);
                for column in columns {
                    names[column.place].clone_from(&column.table.columns[column.ordinal].name);
                }
                names
            }
            Op::With { .. } => input(1),
            Op::Recursive { .. } => input(0),
            Op::Window { calls, .. } => {
                let mut names = input(0);
                let below = names.clone();
                names.extend(calls.iter().map(|call| expression::print_window(call, &below)));
                names
            }
            Op::Filter { .. }
            | Op::Sort { .. }
            | Op::Limit { .. }
            | Op::LockRows { .. }
            | Op::Distinct { .. } => input(0),
            Op::Project { exprs, .. } => {
                let below = input(0);
                exprs.iter().map(|expr| print(expr, &below)).collect()
            }
            Op::NestedLoopJoin { kind, .. } | Op::EquiJoin { kind, .. } | Op::Apply { kind, .. } => {
                let mut names = input(0);
                if kind.has_right() {
                    names.extend(input(1));
                }
                names
            }
            Op::IndexJoin { table, columns, kind, .. } => {
                let mut names = input(0);
                if matches!(kind, JoinKind::Inner | JoinKind::Left) {
                    names.extend(self.table_names(table, columns, number));
                }
                names
            }
            Op::Aggregate { groups, aggregates, .. } => {
                let below = input(0);
                let groups = groups.iter().map(|group| print(group, &below));
                groups.chain(aggregates.iter().map(|call| print_aggregate(call, &below))).collect()
            }
            Op::Append { .. } if inputs.is_empty() => Vec::new(),
            Op::Append { .. } => input(0),
        }
    }
}

/// The rows a node gave; none when it never ran.
fn rows_given(metrics: &RunMetrics, number: usize) -> u64 {
    metrics.node(number).rows
}

/// Estimates the bytes of a row from its types. As in PostgreSQL without statistics, a value of variable length counts as 32.
fn row_width(fields: &[orrery_plan::Field]) -> usize {
    let width = |ty: SqlType| match ty {
        SqlType::Bool => 1,
        SqlType::Uuid => 16,
        _ => ty.arrow().primitive_width().unwrap_or(32),
    };
    fields.iter().map(|field| width(field.ty)).sum()
}

/// The cost before the first row comes.
fn start_cost(node: &PlanNode) -> f64 {
    match &node.op {
        Op::Sort { .. } => node.cost_estimate,
        Op::Aggregate { input, sorted: false, .. } | Op::Distinct { input } => input.cost_estimate,
        Op::EquiJoin { left, right, sorted: true, .. } => start_cost(left) + start_cost(right),
        Op::EquiJoin { left, right, .. } => right.cost_estimate + start_cost(left),
        Op::Aggregate { input, .. }
        | Op::Filter { input, .. }
        | Op::Project { input, .. }
        | Op::Fetch { input, .. }
        | Op::LockRows { input, .. }
        | Op::Limit { input, .. } => start_cost(input),
        _ => 0.0,
    }
}

fn key_ordinals(table: &Table, index: Option<usize>) -> Vec<usize> {
    match index {
        None => table.primary_key.clone(),
        Some(index) => table.indexes[index].columns.iter().map(|column| column.ordinal).collect(),
    }
}

fn key_name(table: &Table, index: Option<usize>) -> String {
    match index {
        Some(index) => table.indexes[index].name.clone(),
        None => table.primary_key_name.clone().unwrap_or_else(|| format!("{}_pkey", table.name)),
    }
}

/// Calls `f` for every expression in the tree and for all in it.
fn each_part(node: &PlanNode, f: &mut dyn FnMut(&Expr)) {
    fn each(expr: &Expr, f: &mut dyn FnMut(&Expr)) {
        f(expr);
        expr.children(|child| each(child, f));
    }
    each_expr(node, &mut |expr| each(expr, f));
}
