//! A session's settings. [`Settings`] holds the values, and [`table`] has one row per setting, from which
//! SET, RESET, SHOW, ALTER SYSTEM and `pg_settings` work.

mod accepted;
pub(crate) mod image;
mod sandbox;
pub(crate) mod setting;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod token;
pub(crate) mod tuning;
pub(crate) mod values;

use crate::state::custom_plans::PlanCacheMode;
use crate::state::database::DatabaseState;
use crate::state::identity::Assumed;
use crate::state::result_cache::{CacheMode, TTL_MS_DEFAULT};
use crate::state::settings::tuning::Overrides;
use orrery_base::{Error, Result, SqlState};
use orrery_exec::row::ExecutorChoice;
use orrery_parse::ast::Level;
use orrery_plan::optimize::Methods;
use orrery_sql::bind::BindSettings;
use orrery_types::catalog::SearchPath;
use orrery_types::encodings::Charset;
use orrery_types::names::is_alphanumeric;
use orrery_types::notice::Severity;
use orrery_types::text::FormatSettings;
use setting::{Assignment, Setting, Value};
use std::collections::BTreeMap;
use std::sync::Arc;
use token::VerifiedToken;

/// The settings of one session.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// `default_transaction_isolation`
    pub isolation: Level,
    /// `default_transaction_read_only`
    pub read_only: bool,
    /// `orrery.read_only`, which keeps `read_only` on.
    pub(crate) stays_read_only: bool,
    /// `orrery.sandbox`
    pub(crate) sandbox: sandbox::Sandbox,
    /// `default_transaction_deferrable`
    pub(crate) deferrable: bool,
    /// `session_replication_role` is `replica`.
    pub(crate) is_replica: bool,
    /// `statement_timeout` in milliseconds; 0 is none.
    pub statement_timeout_ms: u64,
    /// `lock_timeout` in milliseconds; 0 is none.
    pub lock_timeout_ms: u64,
    /// `deadlock_timeout` in milliseconds: of a cycle of waiting transactions, that with the least is the
    /// victim.
    pub deadlock_timeout_ms: u64,
    /// `work_mem`: bytes of a statement's sorts and hash tables before they spill.
    pub work_memory_bytes: usize,
    /// `temp_file_limit`
    pub(crate) temp_file_limit_bytes: Option<u64>,
    /// `TimeZone`, `DateStyle`, `IntervalStyle`, `extra_float_digits`, `bytea_output`.
    pub format: FormatSettings,
    /// `enable_hashjoin` and the like: what plans may be made of.
    pub methods: Methods,
    pub(crate) on_changed_row: OnChangedRow,
    /// `orrery.executor`
    pub(crate) executor: ExecutorChoice,
    /// `orrery.rank_by_network`
    pub(crate) ranks_by_network: bool,
    /// `orrery.result_cache`
    pub(crate) result_cache: CacheMode,
    /// `orrery.result_cache_ttl`
    pub(crate) result_cache_ttl_ms: u64,
    /// `plan_cache_mode`
    pub(crate) plan_cache_mode: PlanCacheMode,
    /// `orrery.tuning` and the switches of its parts, as far as they are not the database's.
    pub(crate) tuning: Overrides,
    pub(crate) vectors: orrery_exec::methods::vector::VectorSettings,
    /// `application_name`
    pub application_name: String,
    /// `search_path`, as it is shown.
    pub search_path: String,
    /// The names in it; `None`: the default.
    pub path: Option<SearchPath>,
    /// `check_function_bodies` is off.
    pub trusts_bodies: bool,
    pub(crate) legacy_partition_hash: bool,

    /// Set if the session logged in with a token.
    pub(crate) token: Option<Arc<VerifiedToken>>,
    /// `method:role` if the client has proved who it is, and otherwise empty.
    pub(crate) system_user: String,
    /// The roles that the session has asked for.
    pub(crate) assumed: Assumed,
    /// The session belongs to a server's client. Only then do `charset`, the idle timeouts and
    /// `slow_statement_ms` apply.
    pub(crate) is_served: bool,
    /// See [`crate::Session::attach`].
    pub is_attached: bool,
    /// See [`crate::Session::set_durability`].
    pub(crate) durability: Option<orrery_store::Durability>,
    /// `client_encoding`
    pub charset: Charset,
    /// `idle_in_transaction_session_timeout` in milliseconds; 0 is none.
    pub idle_in_transaction_timeout_ms: u64,
    /// `idle_session_timeout` in milliseconds; 0 is none.
    pub idle_session_timeout_ms: u64,
    /// `client_connection_check_interval` in milliseconds; 0 is never.
    pub connection_check_ms: u64,
    /// `log_min_duration_statement` in milliseconds.
    pub slow_statement_ms: Option<u64>,
    /// See [`Settings::MAX_STALENESS`].
    pub max_staleness_ms: u64,
    /// `orrery.audit_after`
    pub(crate) audit_after: u64,
    /// The values that RESET restores, where the connection's differ from the table's.
    defaults: Arc<[(String, String)]>,
    /// The values of the settings that have no field, as SHOW prints them, where they differ from the
    /// default.
    texts: BTreeMap<&'static str, String>,
    /// Custom settings, whose names contain a dot.
    pub custom: BTreeMap<String, String>,
}

/// The default of `work_mem`.
pub(crate) const WORK_MEMORY_BYTES: usize = 64 << 20;

impl Default for Settings {
    fn default() -> Self {
        Settings {
            isolation: Level::ReadCommitted,
            read_only: false,
            stays_read_only: false,
            sandbox: sandbox::Sandbox::Off,
            deferrable: false,
            is_replica: false,
            statement_timeout_ms: 0,
            lock_timeout_ms: 0,
            deadlock_timeout_ms: 1000,
            work_memory_bytes: WORK_MEMORY_BYTES,
            temp_file_limit_bytes: None,
            format: FormatSettings::default(),
            methods: Methods::default(),
            on_changed_row: OnChangedRow::Auto,
            executor: ExecutorChoice::Auto,
            ranks_by_network: false,
            result_cache: CacheMode::Auto,
            result_cache_ttl_ms: TTL_MS_DEFAULT,
            plan_cache_mode: PlanCacheMode::Auto,
            tuning: Default::default(),
            vectors: Default::default(),
            application_name: String::new(),
            search_path: table::SEARCH_PATH.to_owned(),
            path: None,
            trusts_bodies: false,
            legacy_partition_hash: false,
            token: None,
            system_user: String::new(),
            assumed: Default::default(),
            is_served: false,
            is_attached: false,
            durability: None,
            charset: Charset::Utf8,
            idle_in_transaction_timeout_ms: 0,
            idle_session_timeout_ms: 0,
            connection_check_ms: 0,
            slow_statement_ms: None,
            max_staleness_ms: 0,
            audit_after: 0,
            defaults: Arc::default(),
            texts: BTreeMap::new(),
            custom: BTreeMap::new(),
        }
    }
}

impl Settings {
    pub(crate) const AUDIT_AFTER: &str = "orrery.audit_after";
    const SYSTEM_USER: &str = "orrery.system_user";
    /// Whether `client_min_messages` lets a notice through.
    pub fn sends(&self, severity: Severity) -> bool {
        severity
            >= match self.show("client_min_messages").unwrap_or_default().as_str() {
                "error" => Severity::Info,
                "warning" => Severity::Warning,
                "log" => Severity::Log,
                level if level.starts_with("debug") => Severity::Debug,
                _ => Severity::Notice,
            }
    }

    /// Runs SET; `None` means DEFAULT. Errors: 42704 for an unknown name, 22023 for an invalid value, 55P02
    /// for a setting that a session cannot change.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let (folded, defaults) = (name.to_ascii_lowercase(), self.defaults.clone());
        let given = value.or_else(|| Some(&defaults.iter().rfind(|it| it.0.eq_ignore_ascii_case(name))?.1));
        match table::find(&folded) {
            Some(setting) => (setting.set)(self, Assignment { setting, name, given }),
            None if self.set_custom(&folded, given)? => Ok(()),
            None => Err(values::unknown(name)),
        }
    }

    /// Runs SHOW for a setting of the session. Errors: 42704.
    pub fn show(&self, name: &str) -> Result<String> {
        self.show_in(None, name)
    }

    /// Runs SHOW; with `db`, also for the database-wide settings. Errors: 42704.
    pub(crate) fn show_in(&self, db: Option<&DatabaseState>, name: &str) -> Result<String> {
        let folded = name.to_ascii_lowercase();
        let value = match table::find(&folded) {
            Some(setting) => setting.value(self, db).map(Value::shown),
            None => self.custom_values().find(|(name, _)| **name == folded).map(|(_, value)| value.clone()),
        };
        value.ok_or_else(|| values::unknown(name))
    }

    /// The names that SHOW ALL lists, sorted.
    pub fn names() -> Vec<&'static str> {
        table::listed().iter().map(|it| it.name).collect()
    }

    /// Stores the value of a setting that has no field.
    fn store_text(&mut self, setting: &Setting, value: String) {
        if value == setting.default {
            self.texts.remove(setting.name);
        } else {
            self.texts.insert(setting.name, value);
        }
    }

    /// Sets a custom setting; `None` makes it empty. Returns `false` if the name has no dot or a reserved
    /// prefix. Errors: 42602.
    pub(crate) fn set_custom(&mut self, folded: &str, value: Option<&str>) -> Result<bool> {
        let Some((prefix, _)) = folded.split_once('.') else { return Ok(false) };
        if matches!(prefix, "orrery" | "memory") {
            return Ok(false);
        }
        if self.token.is_some() && VerifiedToken::governs(folded) {
            return Err(VerifiedToken::refusal(folded));
        }
        let is_name = |part: &str| {
            part.starts_with(|it: char| is_alphanumeric(it) && !it.is_ascii_digit() || it == '_')
                && part.chars().all(|it| is_alphanumeric(it) || matches!(it, '_' | '$'))
        };
        if !folded.split('.').all(is_name) {
            let message = format!("invalid configuration parameter name \"{folded}\"");
            let detail = "Custom parameter names must be two or more simple identifiers separated by dots.";
            return Err(Error::new(SqlState::INVALID_NAME, message).with_detail(detail));
        }
        self.custom.insert(folded.to_owned(), value.unwrap_or_default().to_owned());
        Ok(true)
    }

    /// The most memory that [`Settings::set`] takes to read a value.
    pub(crate) fn parsing_bytes(name: &str, value: &str) -> usize {
        // A built-in setting may be a list, in which every second byte begins an item.
        let is_built_in = table::find(&name.to_ascii_lowercase()).is_some();
        value.len().saturating_mul(if is_built_in { 2 * size_of::<String>() } else { 1 })
    }

    /// The memory that the application's own settings take.
    pub(crate) fn custom_bytes(&self) -> usize {
        self.custom.iter().map(|(name, value)| 2 * size_of::<String>() + name.len() + value.len()).sum()
    }

    /// The initial settings of a server's client.
    pub(crate) fn of_client() -> Settings {
        Settings { is_served: true, ..Settings::default() }
    }

    /// Errors: those that a client's session would meet with these settings.
    pub fn check_for_clients(settings: &[(String, String)]) -> Result<()> {
        Settings { defaults: settings.into(), ..Settings::of_client() }.reset_all()
    }

    /// RESET goes back to these from now on.
    pub(crate) fn keep_as_defaults(&mut self, settings: &[(String, String)]) {
        // A transaction's modes are not stored here, so RESET does not restore them.
        let is_kept = |it: &&(String, String)| self.clone().set(&it.0, Some(&it.1)).is_ok();
        self.defaults = settings.iter().filter(is_kept).cloned().collect();
    }

    /// Takes other values for RESET to go back to. A setting that the session has not changed gets its new one at once.
    pub(crate) fn replace_defaults(&mut self, settings: &[(String, String)]) {
        let before = self.clone();
        let mut untouched = before.clone();
        if untouched.reset_all().is_err() {
            return;
        }
        self.keep_as_defaults(settings);
        for (name, _) in before.defaults.iter().chain(settings) {
            let value_in =
                |all: &[(String, String)]| all.iter().rfind(|it| it.0.eq_ignore_ascii_case(name)).cloned();
            let is_untouched = before.show(name).ok() == untouched.show(name).ok();
            if is_untouched && value_in(&before.defaults) != value_in(&self.defaults) {
                // `keep_as_defaults` has kept only values that can be set.
                drop(self.set(name, None));
            }
        }
    }

    /// Runs RESET ALL, which keeps the session's roles.
    pub(crate) fn reset_all(&mut self) -> Result<()> {
        let Assumed { authorization, role, .. } = self.assumed.clone();
        self.discard_all()?;
        (self.assumed.authorization, self.assumed.role) = (authorization, role);
        Ok(())
    }

    /// Errors: 25006 under `orrery.read_only`.
    pub(crate) fn check_may_write(&self, action: &str) -> Result<()> {
        if !self.stays_read_only {
            return Ok(());
        }
        let message = format!("cannot {action} in a read-only session");
        Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, message))
    }

    /// Sets `default_transaction_read_only`. Pools turn it off when they reset a connection, so under `orrery.read_only` that is
    /// ignored, not refused.
    pub(crate) fn set_read_only(&mut self, on: bool) {
        self.read_only = on || self.stays_read_only;
    }

    /// Sets `orrery.read_only`. Errors: 25006 for turning it off.
    fn set_stays_read_only(&mut self, on: bool) -> Result<()> {
        if !on {
            return self.check_may_write("turn off orrery.read_only");
        }
        (self.read_only, self.stays_read_only) = (true, true);
        Ok(())
    }

    /// Whether both ask for the same roles.
    pub fn has_roles_of(&self, other: &Settings) -> bool {
        self.assumed == other.assumed
    }

    /// Whether a new session of the same client would have these settings and roles.
    pub(crate) fn are_defaults(&self) -> bool {
        let mut defaults = self.clone();
        defaults.discard_all().is_ok() && defaults.image() == self.image()
    }

    /// DISCARD ALL
    pub(crate) fn discard_all(&mut self) -> Result<()> {
        let defaults = self.defaults.clone();
        *self = Settings {
            token: self.token.take(),
            system_user: std::mem::take(&mut self.system_user),
            is_served: self.is_served,
            is_attached: self.is_attached,
            durability: self.durability,
            read_only: self.stays_read_only,
            stays_read_only: self.stays_read_only,
            sandbox: self.sandbox,
            defaults: defaults.clone(),
            ..Settings::default()
        };
        defaults.iter().try_for_each(|(name, value)| self.set(name, Some(value)))
    }

    /// On a cluster node, a transaction sees all that was committed so long before it began (*preview*).
    pub const MAX_STALENESS: &str = "orrery.max_staleness";

    /// Only superusers may make it `replica`.
    pub(crate) const REPLICATION_ROLE: &str = "session_replication_role";

    /// What plans depend on.
    pub(crate) fn bind_settings(&self) -> BindSettings {
        BindSettings {
            methods: self.methods,
            executor: self.executor,
            format: self.format,
            trusts_bodies: self.trusts_bodies,
            legacy_partition_hash: self.legacy_partition_hash,
            is_validation: false,
            keeps_types: self.is_served && !self.is_attached,
            files: Default::default(),
        }
    }
}

/// The setting `orrery.on_changed_row`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnChangedRow {
    /// What the release did that made the database.
    Auto,
    Recheck,
    Restart,
}

impl OnChangedRow {
    const NAMES: &[&str] = &["auto", "recheck", "restart"];
    const ALL: [Self; 3] = [Self::Auto, Self::Recheck, Self::Restart];

    pub(crate) fn restarts(self, catalog: &orrery_types::catalog::Catalog) -> bool {
        self == Self::Restart || self == Self::Auto && catalog.predates_format_10
    }
}
