//! The type of a row of the settings [`table`](super::table), and the kinds of rows that recur.

use super::Settings;
use super::tuning::{Switches, TuningSetting};
use super::values::{self, MEMORY_UNITS, TIME_UNITS, in_units, invalid, on_off, unknown};
use crate::state::database::DatabaseState;
use orrery_base::{Error, Result, SqlState};
use orrery_store::Store;
use orrery_types::blanks::TrimBlanks;
use orrery_types::text::parse_bool;

/// One setting. SET, RESET, SHOW, ALTER SYSTEM and `pg_settings` all work from this row.
#[derive(Clone, Copy)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    /// The initial value as SHOW prints it; empty for a memory budget, which depends on the machine.
    pub(crate) default: &'static str,
    pub(crate) kind: Kind,
    pub(crate) context: Context,
    /// Its category in `pg_settings`.
    pub(crate) category: &'static str,
    pub(crate) description: &'static str,
    /// How ALTER SYSTEM changes it; `None` if it cannot.
    pub(crate) system: Option<System>,
    /// The least and the greatest value of an [`ignored`](Setting::ignored) number, in the unit of its kind.
    pub(crate) range: Option<(f64, f64)>,
    pub(super) set: Set,
    pub(super) show: Show,
}

type Set = fn(&mut Settings, Assignment<'_>) -> Result<()>;
type Show = fn(Reading<'_>) -> Option<Value>;

/// The type and unit of a setting.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Bool,
    Integer,
    Real,
    Milliseconds,
    Kilobytes,
    Text,
    Enum(&'static [&'static str]),
}

/// Who can change a setting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Context {
    Session,
    /// Only ALTER SYSTEM.
    Database,
    /// It has one possible value.
    Preset,
    /// `pg_settings` and SHOW ALL omit it, as PostgreSQL omits `role`.
    Unlisted,
}

/// The target of ALTER SYSTEM.
#[derive(Clone, Copy)]
pub(crate) enum System {
    /// A memory budget of the store, in bytes. It lasts until the database closes.
    Budget(fn(&Store, Option<u64>)),
    Tuning(TuningSetting),
    /// `max_slot_wal_keep_size`, which is stored in the file.
    SlotLimit,
}

/// The input of a row's `set`.
#[derive(Clone, Copy)]
pub(super) struct Assignment<'a> {
    pub(super) setting: &'static Setting,
    /// The name as the user wrote it, for error messages.
    pub(super) name: &'a str,
    /// The new value; `None` for RESET and DEFAULT.
    pub(super) given: Option<&'a str>,
}

/// The input of a row's `show`.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) setting: &'a Setting,
    pub(super) session: &'a Settings,
    /// Without it, a database-wide setting has no value.
    pub(super) db: Option<&'a DatabaseState>,
}

/// The current value of a setting.
pub(crate) enum Value {
    Text(String),
    Milliseconds(u64),
    Bytes(u64),
}

impl Value {
    /// The value as SHOW prints it, in the largest unit that divides it.
    pub(crate) fn shown(self) -> String {
        match self {
            Value::Text(text) => text,
            Value::Milliseconds(count) => in_units(count, TIME_UNITS),
            Value::Bytes(count) => in_units(count >> 10, MEMORY_UNITS),
        }
    }

    /// The value as `pg_settings` has it, in the unit of [`Kind::unit`].
    pub(crate) fn in_base_unit(self) -> String {
        match self {
            Value::Text(text) => text,
            Value::Milliseconds(count) => count.to_string(),
            Value::Bytes(count) => (count >> 10).to_string(),
        }
    }
}

impl Kind {
    /// `pg_settings.vartype`
    pub(crate) fn type_name(self) -> &'static str {
        match self {
            Kind::Bool => "bool",
            Kind::Integer | Kind::Milliseconds | Kind::Kilobytes => "integer",
            Kind::Real => "real",
            Kind::Text => "string",
            Kind::Enum(_) => "enum",
        }
    }

    /// `pg_settings.unit`
    pub(crate) fn unit(self) -> Option<&'static str> {
        match self {
            Kind::Milliseconds => Some("ms"),
            Kind::Kilobytes => Some("kB"),
            Kind::Bool | Kind::Integer | Kind::Real | Kind::Text | Kind::Enum(_) => None,
        }
    }
}

impl Context {
    /// `pg_settings.context`
    pub(crate) fn name(self) -> &'static str {
        match self {
            Context::Session | Context::Unlisted => "user",
            Context::Database => "sighup",
            Context::Preset => "internal",
        }
    }
}

impl<'a> Assignment<'a> {
    /// The new value, or the row's default.
    pub(super) fn value(self) -> &'a str {
        self.given.unwrap_or(self.setting.default)
    }

    /// Parses [`Assignment::value`] with one of the parsers in [`values`].
    pub(super) fn parse<T>(self, parser: fn(&str, &str) -> Result<T>) -> Result<T> {
        parser(self.name, self.value())
    }

    /// The position of the value among these words. Errors: 22023.
    pub(super) fn one_of(self, words: &[&str]) -> Result<usize> {
        words
            .iter()
            .position(|it| it.eq_ignore_ascii_case(self.value()))
            .ok_or_else(|| invalid(self.setting.name, self.value()))
    }
}

impl Setting {
    /// A setting that a session may change.
    pub(super) const fn new(name: &'static str, default: &'static str, kind: Kind) -> Setting {
        Setting {
            name,
            default,
            kind,
            context: Context::Session,
            category: "",
            description: "",
            system: None,
            range: None,
            set: |_, to| Err(unknown(to.name)),
            show: stored_text,
        }
    }

    /// A setting that accepts only the value that describes what Orrery does.
    pub(super) const fn fixed(name: &'static str, value: &'static str) -> Setting {
        let row = Setting::new(name, value, Kind::Text).set(set_fixed);
        row.context(Context::Preset).about(PRESET, "It has one value here.")
    }

    /// One of PostgreSQL's planner or resource settings. It is validated, stored and shown, and has no
    /// effect.
    pub(super) const fn ignored(name: &'static str, default: &'static str) -> Setting {
        let kind = if matches!(default.as_bytes(), b"on" | b"off") { Kind::Bool } else { Kind::Text };
        let row = Setting::new(name, default, kind).set(set_ignored);
        row.about(WITHOUT_EFFECT, "Accepted for compatibility with PostgreSQL; it has no effect.")
    }

    /// An [`ignored`](Setting::ignored) text.
    pub(super) const fn any_text(name: &'static str, default: &'static str) -> Setting {
        Setting::ignored(name, default).set(|settings, to| {
            settings.store_text(to.setting, to.value().to_owned());
            Ok(())
        })
    }

    /// One of PostgreSQL's settings whose other values are not built.
    pub(super) const fn only(name: &'static str, value: &'static str) -> Setting {
        Setting::ignored(name, value).set(set_only).about(PRESET, "It has one value here.")
    }

    /// An [`ignored`](Setting::ignored) number with PostgreSQL's bounds.
    pub(super) const fn number(
        name: &'static str,
        default: &'static str,
        kind: Kind,
        range: (f64, f64),
    ) -> Setting {
        Setting { kind, range: Some(range), ..Setting::ignored(name, default).show(show_number) }
    }

    /// A fact about the program or the database. Unlike a [`fixed`](Setting::fixed) setting it cannot be reset either.
    pub(super) const fn preset(name: &'static str, value: &'static str) -> Setting {
        Setting::fixed(name, value).set(|settings, to| {
            if to.given.is_some() { set_fixed(settings, to) } else { Err(unchangeable(to)) }
        })
    }

    /// A setting that clients and dumps give as one of `words`, the first of which is the default. It is
    /// stored and shown.
    pub(super) const fn word(name: &'static str, words: &'static [&'static str]) -> Setting {
        let row = Setting::new(name, words[0], Kind::Enum(words)).set(set_word);
        row.about(WITHOUT_EFFECT, "Accepted for compatibility with PostgreSQL; it has no effect.")
    }

    /// A memory budget of the store.
    pub(super) const fn budget(name: &'static str, alter: fn(&Store, Option<u64>)) -> Setting {
        let row = Setting::new(name, "", Kind::Kilobytes).set(refuse_in_session).show(show_budget);
        Setting { system: Some(System::Budget(alter)), ..row.context(Context::Database) }
    }

    pub(super) const fn slot_limit(name: &'static str, default: &'static str) -> Setting {
        let row = Setting::new(name, default, Kind::Kilobytes).set(refuse_in_session).show(|it| {
            match it.db?.changes.kept_bytes_max.load(std::sync::atomic::Ordering::Relaxed) {
                u64::MAX => text("-1"),
                bytes => Some(Value::Bytes(bytes)),
            }
        });
        Setting { system: Some(System::SlotLimit), ..row.context(Context::Database) }
    }

    /// One of self-tuning's settings.
    pub(super) const fn tuning(setting: TuningSetting, default: &'static str, kind: Kind) -> Setting {
        let row = Setting::new(setting.name(), default, kind).set(set_tuning).show(show_tuning);
        let context = if setting.is_switch() { Context::Session } else { Context::Database };
        Setting { system: Some(System::Tuning(setting)), ..row.context(context) }
    }

    pub(super) const fn about(self, category: &'static str, description: &'static str) -> Setting {
        Setting { category, description, ..self }
    }

    pub(super) const fn kind(self, kind: Kind) -> Setting {
        Setting { kind, ..self }
    }

    pub(super) const fn context(self, context: Context) -> Setting {
        Setting { context, ..self }
    }

    pub(super) const fn set(self, set: Set) -> Setting {
        Setting { set, ..self }
    }

    pub(super) const fn show(self, show: Show) -> Setting {
        Setting { show, ..self }
    }

    /// Its value in a session. A database-wide setting has one only if `db` is given.
    pub(crate) fn value(&self, session: &Settings, db: Option<&DatabaseState>) -> Option<Value> {
        (self.show)(Reading { setting: self, session, db })
    }
}

pub(super) const CLIENT: &str = "Client Connection Defaults / Statement Behavior";
pub(super) const PRESET: &str = "Preset Options";
const WITHOUT_EFFECT: &str = "Version and Platform Compatibility / Other Platforms and Clients";

pub(super) fn text(value: impl Into<String>) -> Option<Value> {
    Some(Value::Text(value.into()))
}

pub(super) fn switch(is_on: bool) -> Option<Value> {
    text(on_off(is_on))
}

/// Shows the text that SET stored for a setting without a field, or its default.
pub(super) fn stored_text(it: Reading<'_>) -> Option<Value> {
    text(it.session.texts.get(it.setting.name).map_or(it.setting.default, String::as_str))
}

/// Errors: 55P02 for any value but the default. Case, hyphens and spaces do not count.
pub(super) fn set_fixed(_: &mut Settings, to: Assignment<'_>) -> Result<()> {
    let plain = |text: &str| text.to_ascii_lowercase().replace(['-', ' '], "");
    let is_same_switch = parse_bool(to.value()).is_some_and(|is_on| on_off(is_on) == to.setting.default);
    if is_same_switch || plain(to.value()) == plain(to.setting.default) {
        return Ok(());
    }
    Err(unchangeable(to).with_detail(format!("It is {}.", to.setting.default)))
}

/// Errors: 0A000 for any value but the default.
fn set_only(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    set_fixed(settings, to).map_err(|_| Error::unsupported(format!("{} = {}", to.setting.name, to.value())))
}

pub(super) fn unchangeable(to: Assignment<'_>) -> Error {
    Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, format!("parameter \"{}\" cannot be changed", to.name))
}

/// A number in the unit of its kind, and as it is shown. Errors: 22023.
fn number(setting: &Setting, text: &str) -> Result<(f64, Value)> {
    let name = setting.name;
    let plain = || {
        text.trim_blanks().parse::<f64>().ok().filter(|it| it.is_finite()).ok_or_else(|| invalid(name, text))
    };
    Ok(match setting.kind {
        Kind::Milliseconds => {
            values::milliseconds(name, text).map(|it| (it as f64, Value::Milliseconds(it)))?
        }
        Kind::Kilobytes => values::any_bytes(name, text).map(|it| ((it >> 10) as f64, Value::Bytes(it)))?,
        Kind::Integer => plain().map(f64::round_ties_even).map(|it| (it, Value::Text(it.to_string())))?,
        _ => plain().map(|it| (it, Value::Text(it.to_string())))?,
    })
}

fn show_number(it: Reading<'_>) -> Option<Value> {
    number(it.setting, &stored_text(it)?.shown()).ok().map(|it| it.1)
}

/// Stores a Boolean, or a number with an optional unit. Errors: 22023.
pub(super) fn set_ignored(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    let (name, value) = (to.setting.name, to.value());
    let shown = if matches!(to.setting.kind, Kind::Bool) {
        on_off(values::boolean(name, value)?)
    } else if let Some((least, most)) = to.setting.range {
        let (number, shown) = number(to.setting, value)?;
        if !(least..=most).contains(&number) {
            let message = format!(
                "{number} is outside the valid range for parameter \"{name}\" ({least} .. {})",
                if most < 1e15 { most.to_string() } else { format!("{most:e}") }
            );
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        shown.shown()
    } else {
        let number = value.trim_end_matches(|c: char| c.is_ascii_alphabetic()).trim_blanks_end();
        number.parse::<f64>().map_err(|_| invalid(name, value))?;
        value.to_owned()
    };
    settings.store_text(to.setting, shown);
    Ok(())
}

pub(super) fn set_parallel_workers(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    let (count, _) = number(to.setting, to.value())?;
    set_ignored(settings, to)?;
    settings.methods.parallel = count > 0.0;
    Ok(())
}

/// Errors: 22023 for a value that is not one of the setting's words.
pub(super) fn set_word(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    let has = |word: &str| matches!(to.setting.kind, Kind::Enum(words) if words.contains(&word));
    let word =
        parse_bool(to.value()).filter(|_| has("off")).map_or_else(|| to.value().to_ascii_lowercase(), on_off);
    if let Kind::Enum(words) = to.setting.kind
        && !has(&word)
    {
        return Err(invalid(to.setting.name, to.value())
            .with_hint(format!("Available values: {}.", words.join(", "))));
    }
    settings.store_text(to.setting, word);
    Ok(())
}

fn refuse_in_session(_: &mut Settings, to: Assignment<'_>) -> Result<()> {
    let message = format!("parameter \"{}\" cannot be changed for a session", to.name);
    let hint = format!("use ALTER SYSTEM SET {}", to.setting.name);
    Err(Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, message).with_hint(hint))
}

/// The setting `memory.NAME` is the limit of the store's budget NAME.
fn show_budget(it: Reading<'_>) -> Option<Value> {
    let name = it.setting.name.strip_prefix("memory.")?;
    it.db?.store.memory_budgets().iter().find(|budget| budget.name == name)?.limit.map(Value::Bytes)
}

fn set_tuning(settings: &mut Settings, to: Assignment<'_>) -> Result<()> {
    match to.setting.system {
        Some(System::Tuning(setting)) if setting.is_switch() => settings.tuning.set(setting, to.given),
        _ => refuse_in_session(settings, to),
    }
}

fn show_tuning(it: Reading<'_>) -> Option<Value> {
    let Some(System::Tuning(setting)) = it.setting.system else { return None };
    if !setting.is_switch() {
        return text(it.db?.tuning.show_setting(setting));
    }
    let overrides = it.session.tuning;
    text(it.db.map_or(overrides.over(Switches::DEFAULT), |db| db.tuning.switches(overrides)).show(setting))
}

/// Sets a [`Setting::number`] whose default is chosen by the database, and returns the number if one is given.
pub(super) fn set_override(settings: &mut Settings, to: Assignment<'_>) -> Result<Option<usize>> {
    set_ignored(settings, to)?;
    to.given.map(|it| Ok(number(to.setting, it)?.0 as usize)).transpose()
}
