//! What EXPLAIN prints, before it is a text or JSON: nodes, their details, and what subplans are for.

use orrery_exec::metrics::NodeTime;
use orrery_parse::ast::ExplainFormat;
use orrery_types::json::{self, Node, Value};
use orrery_types::names::shown;
use std::iter::Peekable;

/// One of them, and how deep it stands.
pub(super) struct Line {
    pub(super) depth: usize,
    pub(super) what: What,
}

pub(super) enum What {
    /// A node as the text names it, its properties as JSON does, and its figures.
    Node(String, Vec<(&'static str, String)>, Figures),
    /// Something of the node above.
    Detail(&'static str, String),
    /// What the next node is: `SubPlan 1`.
    Subplan(String),
}

/// What was estimated, and what came.
#[derive(Clone, Copy)]
pub(super) struct Figures {
    pub(super) start: f64,
    pub(super) total: f64,
    pub(super) rows: f64,
    /// The bytes of a row.
    pub(super) width: usize,
    /// Rows of a loop, and loops.
    pub(super) actual: Option<(u64, u64)>,
    /// With the option TIMING, unless the node has no operator of its own.
    pub(super) time: Option<NodeTime>,
}

/// As a text.
pub(super) fn text(lines: &[Line], with_costs: bool) -> Vec<String> {
    let line = |Line { depth, what }: &Line| {
        // Heads below the root follow an arrow, six columns a level; their details two further.
        let below = " ".repeat(6 * depth + 2);
        match what {
            What::Node(head, _, figures) if *depth == 0 => format!("{head}{}", figures.text(with_costs)),
            What::Node(head, _, figures) => {
                format!("{}->  {head}{}", " ".repeat(6 * depth - 4), figures.text(with_costs))
            }
            What::Detail(label, text) => format!("{below}{label}: {text}"),
            What::Subplan(text) => format!("{below}{text}"),
        }
    };
    lines.iter().map(line).collect()
}

impl Figures {
    /// Gives the top node the time that no operator has: that of the subqueries which run first, and that of writing rows.
    pub(super) fn include_whole_run(&mut self, run_micros: u64) {
        let own = self.time.unwrap_or(NodeTime { first_row_micros: 0, total_micros: 0 });
        let outside_micros = run_micros.saturating_sub(own.total_micros);
        self.time = Some(NodeTime {
            first_row_micros: own.first_row_micros + outside_micros,
            total_micros: own.total_micros + outside_micros,
        });
    }

    fn text(&self, with_costs: bool) -> String {
        let mut text = String::new();
        if with_costs {
            text.push_str(&format!(
                "  (cost={:.2}..{:.2} rows={:.0} width={})",
                self.start, self.total, self.rows, self.width
            ));
        }
        let time = self
            .time
            .map(|time| format!("time={}..{}", millis(time.first_row_micros), millis(time.total_micros)));
        let counts = self.actual.map(|(rows, loops)| format!("rows={rows} loops={loops}"));
        let measured = Vec::from_iter(time.into_iter().chain(counts));
        let gap = if with_costs { " " } else { "  " };
        if let Some((_, 0)) = self.actual {
            text.push_str(&format!("{gap}(never executed)"));
        } else if !measured.is_empty() {
            text.push_str(&format!("{gap}(actual {})", measured.join(" ")));
        }
        text
    }

    fn members(&self, with_costs: bool, members: &mut Vec<(String, Node)>) {
        let mut push = |key: &str, value: String| members.push((key.to_owned(), Value::Number(value).into()));
        if with_costs {
            push("Startup Cost", format!("{:.2}", self.start));
            push("Total Cost", format!("{:.2}", self.total));
            push("Plan Rows", format!("{:.0}", self.rows));
            push("Plan Width", self.width.to_string());
        }
        if let Some(time) = self.time {
            push("Actual Startup Time", millis(time.first_row_micros));
            push("Actual Total Time", millis(time.total_micros));
        }
        if let Some((rows, loops)) = self.actual {
            push("Actual Rows", rows.to_string());
            push("Actual Loops", loops.to_string());
        }
    }
}

fn millis(micros: u64) -> String {
    format!("{:.3}", micros as f64 / 1000.0)
}

/// As one of PostgreSQL's structured formats. `summary`: members beside the plan.
pub(super) fn document(
    format: ExplainFormat,
    lines: &[Line],
    with_costs: bool,
    summary: Vec<(&str, String)>,
    why: Vec<String>,
) -> String {
    let mut rest = lines.iter().peekable();
    let mut members = vec![("Plan".to_owned(), node(&mut rest, with_costs, Vec::new()))];
    if !why.is_empty() {
        let lines = why.into_iter().map(|line| Value::String(shown(&line).into()).into()).collect();
        members.push(("Why".to_owned(), Value::Array(lines).into()));
    }
    members.extend(summary.into_iter().map(|(key, value)| (key.to_owned(), Value::Number(value).into())));
    let query = Value::Object(members).into();
    match format {
        ExplainFormat::Xml => super::formats::xml(&query),
        ExplainFormat::Yaml => super::formats::yaml(&query),
        ExplainFormat::Json | ExplainFormat::Text => {
            let mut text = String::new();
            json::write_pretty(&mut text, &Value::Array(vec![query]).into(), 0);
            text
        }
    }
}

/// The node that comes next, with all below it.
fn node<'l>(
    rest: &mut Peekable<impl Iterator<Item = &'l Line>>,
    with_costs: bool,
    mut members: Vec<(String, Node)>,
) -> Node {
    let string = |text: &str| Node::from(Value::String(shown(text).into()));
    let Some(Line { depth, what: What::Node(_, properties, figures) }) = rest.next() else {
        return Value::Null.into();
    };
    let kind = properties.iter().map(|(key, value)| ((*key).to_owned(), string(value)));
    members.splice(0..0, kind);
    figures.members(with_costs, &mut members);
    let mut below: Vec<Node> = Vec::new();
    let (mut subplan, mut input_count) = (None, 0);
    while let Some(line) = rest.next_if(|line| line.depth == *depth && !matches!(line.what, What::Node(..))) {
        match &line.what {
            // Counts are numbers.
            What::Detail(label, text) if text.bytes().all(|byte| byte.is_ascii_digit()) => {
                members.push(((*label).to_owned(), Value::Number(text.clone()).into()));
            }
            What::Detail(label, text) => members.push(((*label).to_owned(), string(text))),
            What::Subplan(name) => {
                subplan = Some(name);
                take_below(rest, *depth, with_costs, &mut subplan, &mut input_count, &mut below);
            }
            What::Node(..) => {}
        }
    }
    take_below(rest, *depth, with_costs, &mut subplan, &mut input_count, &mut below);
    if !below.is_empty() {
        members.push(("Plans".to_owned(), Value::Array(below).into()));
    }
    Value::Object(members).into()
}

/// The nodes that stand deeper, each with what it is to the one above.
fn take_below<'l>(
    rest: &mut Peekable<impl Iterator<Item = &'l Line>>,
    depth: usize,
    with_costs: bool,
    subplan: &mut Option<&'l String>,
    input_count: &mut usize,
    below: &mut Vec<Node>,
) {
    while rest.peek().is_some_and(|line| line.depth > depth) {
        let relation = match subplan {
            Some(name) if name.starts_with("InitPlan") || name.starts_with("CTE ") => "InitPlan",
            Some(_) => "SubPlan",
            None if *input_count == 0 => "Outer",
            None => "Inner",
        };
        *input_count += usize::from(subplan.is_none());
        let mut members = vec![("Parent Relationship".to_owned(), Value::String(relation.to_owned()).into())];
        if let Some(name) = subplan.take() {
            members.push(("Subplan Name".to_owned(), Value::String(name.clone()).into()));
        }
        below.push(node(rest, with_costs, members));
    }
}
