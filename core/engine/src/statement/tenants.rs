//! CREATE API KEY and DROP API KEY, and who may change quotas and credentials.

use crate::state::api_keys::{API_KEYS, ApiKey};
use crate::state::quotas::Quotas;
use crate::statement::hooks::{FastAdmission, FastStatement, StatementHooks};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::run::Running;
use orrery_base::kv::{self, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::{Error, Result, SqlState};
use orrery_exec::Batch;
use orrery_parse::ast::{AccessStatement, ApiKeyCommand, StoredSetting};
use orrery_plan::Field;
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::Table;
use orrery_types::catalog::access::{Attribute, RoleId, no_role};
use orrery_types::columns::array_of;
use orrery_types::datum::Datum;
use orrery_types::scopes::Scopes;
use orrery_types::{SqlType, text};

/// `orrery.api_keys` reads them all at once.
const KEY_COUNT_MAX: usize = 10_000;

/// The columns of CREATE API KEY.
pub(crate) fn key_fields() -> Vec<Field> {
    vec![Field { name: "api_key".to_owned(), ty: SqlType::Text }]
}

/// Whether the current user may make, see and drop the keys of a role. A key outlasts a membership, so that alone is not enough.
pub(crate) fn manages_keys_of(catalog: &Catalog, role: Option<RoleId>) -> bool {
    let (access, user) = (&catalog.access, catalog.viewer.current);
    let is_subordinate =
        |role| access.manages(user, role) && access.can_set_role(user, role) && !access.is_superuser(role);
    access.is_superuser(user) || role.is_some_and(|it| it == user || is_subordinate(it))
}

impl Running<'_> {
    /// Errors: 42501, 42704, 42710, 25006, 54000, 55000; 0A000 without a server.
    pub(crate) async fn api_key_command(
        &mut self,
        command: &ApiKeyCommand,
        catalog: &Catalog,
    ) -> Result<Execution> {
        let (txn, mut tag) = (self.scope.txn.clone(), Tag::command(command.tag()));
        if self.scope.read_only {
            let message = format!("cannot execute {} in a read-only transaction", command.tag());
            return Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        self.refuse_token(catalog, "manage API keys")?;
        let (ApiKeyCommand::Create { name, .. } | ApiKeyCommand::Drop { name, .. }) = command;
        txn.lock(self.cx, API_KEYS, name.as_bytes(), RowLock::Update, Wait::Block).await?;
        let missing = format!("API key \"{name}\" does not exist");
        match (command, ApiKey::read(self.cx, &*txn, name, ReadMode::Current).await?) {
            (ApiKeyCommand::Create { role, valid_until, rate_limit, scopes, .. }, None) => {
                let secret = self
                    .store_key(
                        catalog,
                        name,
                        role.as_deref(),
                        valid_until.as_deref(),
                        *rate_limit,
                        scopes.clone(),
                    )
                    .await?;
                let columns = vec![array_of([Datum::Text(secret.into())].iter(), SqlType::Text)?];
                if self.is_implicit {
                    self.autocommit().await?;
                }
                let link = Link::detached(self.session, self.state.settings.format);
                let batch = Batch { columns, row_count: 1 };
                return Ok(Execution::Rows(Rows::of_batches(vec![batch], key_fields(), tag, link)));
            }
            (ApiKeyCommand::Create { .. }, Some(_)) => {
                return Err(Error::new(
                    SqlState::DUPLICATE_OBJECT,
                    format!("API key \"{name}\" already exists"),
                ));
            }
            (_, Some(key)) if manages_keys_of(catalog, key.role_in(catalog)) => {
                txn.delete(API_KEYS, name.as_bytes())?
            }
            (_, Some(_)) => return Err(Error::denied(format!("permission denied for API key \"{name}\""))),
            (ApiKeyCommand::Drop { if_exists: true, .. }, None) => tag.notice = Some(missing + ", skipping"),
            (_, None) => return Err(Error::new(SqlState::UNDEFINED_OBJECT, missing)),
        }
        Ok(Execution::Done(tag))
    }

    /// Returns the secret.
    async fn store_key(
        &mut self,
        catalog: &Catalog,
        name: &str,
        role: Option<&str>,
        valid_until: Option<&str>,
        rate_limit: Option<u64>,
        scopes: Scopes,
    ) -> Result<String> {
        let (db, txn) = (&self.session.db, &*self.scope.txn);
        let named = |name| catalog.access.role_named(name).map(|it| it.id).ok_or_else(|| no_role(name));
        let id = role.map_or(Ok(catalog.viewer.current), named)?;
        let role = catalog.access.name_of(id).to_owned();
        if !manages_keys_of(catalog, Some(id)) {
            return Err(Error::denied(format!("permission denied to create an API key for role \"{role}\"")));
        }
        let parse = |text| text::parse_with(text, SqlType::Timestamptz, self.state.settings.format);
        let valid_until = match valid_until.map(parse).transpose()? {
            Some(Datum::Timestamptz(micros)) => Some(micros),
            _ => None,
        };
        db.newest_format().max(catalog.format).require_v4("an API key")?;
        // The engine's own randomness can be replayed from its seed.
        let server =
            db.server.hooks.get().ok_or_else(|| Error::unsupported("CREATE API KEY without a server"))?;
        if kv::rows_of(self.cx, txn, API_KEYS, KeyRange::all(), ReadMode::Snapshot).await?.len()
            >= KEY_COUNT_MAX
        {
            let message = format!("a database may have {KEY_COUNT_MAX} API keys");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let (database, created) = (catalog.database_name().to_owned(), self.cx.now());
        let (secret, sha256) = server.new_api_key(&database, name);
        let key = ApiKey { sha256, database, role_id: id.0, role, created, valid_until, rate_limit, scopes };
        txn.put(API_KEYS, name.as_bytes(), &key.encode()).map(|()| secret)
    }

    /// Checks TRUNCATE, ALTER ROLE and ALTER DATABASE for what the binder does not know: tokens and quotas. Errors: 42501, 22023, 55000.
    pub(crate) fn check_tenant_rights(&self, ddl: &Ddl, catalog: &Catalog) -> Result<()> {
        if let Ddl::Truncate { tables, refreshes: None, .. } = ddl {
            return tables.iter().try_for_each(|table| self.check_truncate(table, catalog));
        }
        let Ddl::Access { statement, .. } = ddl else { return Ok(()) };
        match &**statement {
            AccessStatement::Set(StoredSetting { name: Some(name), role, database, value })
                if Quotas::is_name(name) =>
            {
                catalog.require_superuser(&format!("change {name}"))?;
                if name != Quotas::RATE_LIMIT && (role.is_some() || database.is_none()) {
                    let message = format!("{name} is set with ALTER DATABASE");
                    return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
                }
                value.iter().try_for_each(|it| Quotas::parse(name, it).map(drop))?;
                self.session.db.newest_format().max(catalog.format).require_v4(name)
            }
            AccessStatement::AlterRole(..) | AccessStatement::Set(StoredSetting { role: Some(_), .. }) => {
                self.refuse_token(catalog, "alter its role")
            }
            _ => Ok(()),
        }
    }

    /// TRUNCATE ignores policies, and schemas that were written for PostgREST grant it to the roles of end users.
    fn check_truncate(&self, table: &Table, catalog: &Catalog) -> Result<()> {
        let is_jwt = self.state.settings.token.as_ref().is_some_and(|token| token.is_jwt);
        if is_jwt && catalog.access.has_row_security(catalog.viewer.current, table.id.0) {
            let message = format!(
                "a session of a JSON Web Token cannot truncate table \"{}\", which has row security",
                table.name
            );
            return Err(Error::denied(message).with_hint("Use DELETE."));
        }
        Ok(())
    }

    /// A token must not be traded for a credential that outlasts it, nor change a role that many users share.
    fn refuse_token(&self, catalog: &Catalog, action: &str) -> Result<()> {
        let is_limited = self.state.settings.token.is_some()
            && self
                .state
                .definer
                .is_none_or(|owner| catalog.access.can_set_role(catalog.viewer.session, owner))
            && !catalog.access.may(catalog.viewer.current, Attribute::CreateRole);
        match is_limited {
            true => Err(Error::denied(format!(
                "a session that logged in with a token needs CREATEROLE to {action}"
            ))),
            false => Ok(()),
        }
    }
}

pub(super) struct Tenants;

impl StatementHooks for Tenants {
    /// The server paces statements, and the store holds the quota of bytes.
    #[inline]
    fn admit_fast(_: &mut FastStatement<'_>) -> FastAdmission {
        FastAdmission::Run
    }

    fn admit_ddl(running: &Running<'_>, ddl: &Ddl, catalog: &Catalog) -> Result<()> {
        running.check_tenant_rights(ddl, catalog)
    }
}
