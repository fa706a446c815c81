//! Functions that reach other sessions: `pg_notify`, `pg_cancel_backend`, `pg_terminate_backend`, `pg_reload_conf`, `pg_export_snapshot`,
//! `gin_clean_pending_list`, and those of replication slots. They ask the engine, as sequence
//! functions do (see `sequence.rs`), in the order of the rows.

use super::{Effect, EvalContext, Scalar, Value, volatile};
use orrery_base::{Error, Result, SqlState};
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};

/// What one call asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Signal {
    /// A notification, sent when the transaction commits.
    Notify { channel: String, payload: String },
    /// The statement of the session of this number is cancelled.
    Cancel(i32),
    /// The session of this number ends.
    Terminate(i32),
    /// The server reads its configuration again.
    Reload,
    /// Other sessions may import the statement's snapshot. The answer is its number.
    ExportSnapshot,
    /// The pending entries of the GIN index with this OID are merged. The answer is how many pages they took.
    MergePending(i64),
    /// The same for a BRIN index. The answer is how many zones it has gained.
    SummarizeZones(i64),
    /// About the replication slot of this name. The answer is its position.
    Slot(String, SlotAction),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotAction {
    Create { plugin: String, is_temporary: bool, is_two_phase: bool },
    Advance(String),
    Drop,
    Read(SlotRead),
}

/// The arguments of `pg_logical_slot_get_binary_changes`, or of `…_peek_…`, which does not consume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotRead {
    pub up_to: String,
    pub count_max: i32,
    pub options: Vec<String>,
    pub consumes: bool,
}

const INDEX_AND_BLOCK: &[SqlType] = &[SqlType::Reg(Reg::Class), SqlType::Int8];
const SLOT_CREATE: &[SqlType] = &[SqlType::Text, SqlType::Text, SqlType::Bool, SqlType::Bool];
const SLOT_DECODE: &[SqlType] = &[SqlType::Text, SqlType::Text, SqlType::Int4, TEXTS, SqlType::Bool];
const TEXTS: SqlType =
    SqlType::Array(orrery_types::Element::new(SqlType::Text).expect("there are arrays of text"));

pub(super) static ENTRIES: [Scalar; 13] = [
    volatile("pg_slot_decode", SLOT_DECODE, SqlType::Int8, change_slots),
    volatile("pg_slot_create", SLOT_CREATE, SqlType::Int8, change_slots),
    volatile("pg_slot_advance", &[SqlType::Text, SqlType::Text], SqlType::Int8, change_slots),
    volatile("pg_drop_replication_slot", &[SqlType::Text], SqlType::Text, |context, args, row_count| {
        change_slots(context, args, row_count)?;
        array_of(&vec![Datum::Text("".into()); row_count], SqlType::Text).map(Value::Array)
    }),
    volatile("gin_clean_pending_list", &[SqlType::Reg(Reg::Class)], SqlType::Int8, merge_pending),
    volatile("brin_summarize_new_values", &[SqlType::Reg(Reg::Class)], SqlType::Int4, summarize_zones),
    volatile("brin_summarize_range", INDEX_AND_BLOCK, SqlType::Int4, summarize_zones),
    volatile("brin_desummarize_range", INDEX_AND_BLOCK, SqlType::Text, |context, args, row_count| {
        summarize_zones(context, args, row_count)?;
        array_of(&vec![Datum::Text("".into()); row_count], SqlType::Text).map(Value::Array)
    }),
    Scalar { strict: false, ..volatile("pg_notify", &[SqlType::Text, SqlType::Text], SqlType::Text, notify) },
    volatile("pg_cancel_backend", &[SqlType::Int4], SqlType::Bool, |context, args, row_count| {
        signal_sessions(context, &args[0], row_count, Signal::Cancel)
    }),
    volatile("pg_terminate_backend", &[SqlType::Int4], SqlType::Bool, |context, args, row_count| {
        signal_sessions(context, &args[0], row_count, Signal::Terminate)
    }),
    volatile("pg_export_snapshot", &[], SqlType::Text, |context, _, row_count| {
        let numbers = send(context, vec![Signal::ExportSnapshot; row_count])?;
        let name = |number: &i64| Datum::Text(snapshot_name(*number as u64).into());
        array_of(&Vec::from_iter(numbers.iter().map(name)), SqlType::Text).map(Value::Array)
    }),
    volatile("pg_reload_conf", &[], SqlType::Bool, |context, _, row_count| {
        let answers = send(context, vec![Signal::Reload; row_count])?;
        array_of(&Vec::from_iter(answers.iter().map(|it| Datum::Bool(*it != 0))), SqlType::Bool)
            .map(Value::Array)
    }),
];

/// What SET TRANSACTION SNAPSHOT calls an exported snapshot.
pub fn snapshot_name(number: u64) -> String {
    format!("{:08X}-{:08X}-1", number >> 32, number & 0xffff_ffff)
}

/// Whether it is one of them.
pub(super) fn sends_signal(function: &Scalar) -> bool {
    ENTRIES.as_ptr_range().contains(&std::ptr::from_ref(function))
}

fn notify(context: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    let text = |value| if let Datum::Text(text) = value { text.to_string() } else { String::new() };
    let channels = values(&args[0], SqlType::Text, row_count)?.into_iter().map(text);
    let payloads = values(&args[1], SqlType::Text, row_count)?.into_iter().map(text);
    let signals = channels.zip(payloads).map(|(channel, payload)| Signal::Notify { channel, payload });
    send(context, signals.collect())?;
    array_of(&vec![Datum::Text("".into()); row_count], SqlType::Text).map(Value::Array)
}

fn signal_sessions(
    context: &EvalContext<'_>,
    sessions: &Value,
    row_count: usize,
    signal: fn(i32) -> Signal,
) -> Result<Value> {
    let mut rows = values(sessions, SqlType::Int4, row_count)?;
    let signals =
        rows.iter().filter_map(|it| if let Datum::Int4(id) = it { Some(signal(*id)) } else { None });
    let answers = send(context, signals.collect())?;
    for (row, answer) in rows.iter_mut().filter(|row| !row.is_null()).zip(answers) {
        *row = Datum::Bool(answer != 0);
    }
    array_of(&rows, SqlType::Bool).map(Value::Array)
}

fn merge_pending(context: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    let mut rows = values(&args[0], SqlType::Int8, row_count)?;
    let signals = rows
        .iter()
        .filter_map(|it| if let Datum::Int8(oid) = it { Some(Signal::MergePending(*oid)) } else { None });
    let answers = send(context, signals.collect())?;
    rows.iter_mut().filter(|row| !row.is_null()).zip(answers).for_each(|(row, count)| *row = count.into());
    array_of(&rows, SqlType::Int8).map(Value::Array)
}

/// Zones have no block numbers, so that argument is only checked. Errors: 22003.
fn summarize_zones(context: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    let mut rows = values(&args[0], SqlType::Int8, row_count)?;
    let blocks = args.get(1).map_or(Ok(Vec::new()), |blocks| values(blocks, SqlType::Int8, row_count))?;
    for (row, block) in rows.iter_mut().zip(blocks) {
        match block {
            Datum::Null => *row = Datum::Null,
            Datum::Int8(number) if u32::try_from(number).is_err() => {
                return Err(Error::new(
                    SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                    format!("block number out of range: {number}"),
                ));
            }
            _ => {}
        }
    }
    let signals = rows
        .iter()
        .filter_map(|row| if let Datum::Int8(oid) = row { Some(Signal::SummarizeZones(*oid)) } else { None });
    let counts = send(context, signals.collect())?;
    rows.iter_mut()
        .filter(|row| !row.is_null())
        .zip(counts)
        .for_each(|(row, count)| *row = Datum::Int4(count as i32));
    array_of(&rows, SqlType::Int4).map(Value::Array)
}

/// The functions of slots differ in the number of their arguments.
fn change_slots(context: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    let typed = args.iter().zip(if args.len() == SLOT_DECODE.len() { SLOT_DECODE } else { SLOT_CREATE });
    let columns = typed.map(|(arg, ty)| values(arg, *ty, row_count)).collect::<Result<Vec<_>>>()?;
    let signal = |row: usize| {
        let Datum::Text(name) = &columns[0][row] else { return None };
        let action = match Vec::from_iter(columns[1..].iter().map(|it| &it[row]))[..] {
            [] => SlotAction::Drop,
            [Datum::Text(to)] => SlotAction::Advance(to.to_string()),
            [Datum::Text(plugin), &Datum::Bool(is_temporary), &Datum::Bool(is_two_phase)] => {
                SlotAction::Create { plugin: plugin.to_string(), is_temporary, is_two_phase }
            }
            [Datum::Text(up_to), &Datum::Int4(count_max), Datum::Array(options), &Datum::Bool(consumes)] => {
                let options = options
                    .items
                    .iter()
                    .map(|it| if let Datum::Text(it) = it { it.to_string() } else { String::new() });
                SlotAction::Read(SlotRead {
                    up_to: up_to.to_string(),
                    count_max,
                    options: options.collect(),
                    consumes,
                })
            }
            _ => return None,
        };
        Some((row, Signal::Slot(name.to_string(), action)))
    };
    let (rows, signals): (Vec<_>, Vec<_>) = (0..row_count).filter_map(signal).unzip();
    let mut positions = vec![Datum::Null; row_count];
    rows.into_iter().zip(send(context, signals)?).for_each(|(row, it)| positions[row] = it.into());
    array_of(&positions, SqlType::Int8).map(Value::Array)
}

fn values(arg: &Value, ty: SqlType, row_count: usize) -> Result<Vec<Datum>> {
    let array = arg.clone().into_array(row_count)?;
    (0..row_count).map(|row| datum_at(&array, ty, row)).collect()
}

/// Errors: 0A000 where an evaluation cannot ask.
fn send(context: &EvalContext<'_>, signals: Vec<Signal>) -> Result<Vec<i64>> {
    if signals.is_empty() {
        return Ok(Vec::new());
    }
    let answers = context.subplan_cache.sequence(Effect::Signals(signals));
    answers.ok_or_else(|| Error::unsupported("a function that signals other sessions here"))
}
