//! What a server asks of a database for its tokens and quotas.

use crate::session::Session;
use crate::session::database::Database;
use crate::state::api_keys::ApiKey;
use crate::state::catalog_cache;
use crate::state::quotas::{COUNTED_TREES, Quotas};
use crate::state::settings::token::VerifiedToken;
use orrery_base::Result;
use orrery_base::kv::{Isolation, ReadMode, Transaction};
use orrery_base::task::Task;
use orrery_store::TxnOptions;
use orrery_types::catalog::access::RoleId;
use std::sync::Arc;

impl Database {
    /// The API key of this name, if it is valid now.
    pub fn api_key(&self, name: &str) -> Task<Result<Option<ApiKey>>> {
        let (db, name) = (self.0.clone(), name.to_owned());
        Task::new(self.hooks().clone(), move |cx| async move {
            let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
            txn.begin_statement()?;
            let key = ApiKey::read(&cx, &*txn, &name, ReadMode::Snapshot).await?;
            let catalog = catalog_cache::newest(&db, &cx).await?;
            Ok(key.filter(|it| it.is_valid(&catalog, db.name.as_deref(), cx.now())))
        })
    }

    /// Puts the newest quota of bytes in force, and returns what limits the role that has this [`crate::Credentials::key`].
    pub fn refresh_quotas(&self, role: RoleId) -> Task<Result<Quotas>> {
        let db = self.0.clone();
        Task::new(self.hooks().clone(), move |cx| async move {
            let catalog = catalog_cache::newest(&db, &cx).await?;
            let quotas = Quotas::for_session(&catalog.access, catalog.access.id_of(role));
            let indexes =
                quotas.bytes.iter().flat_map(|_| catalog.tables.values()).flat_map(|it| &it.indexes);
            db.store.set_quota(quotas.bytes, COUNTED_TREES, indexes.map(|it| it.tree).collect());
            Ok(quotas)
        })
    }
}

impl Session {
    /// Tells the session which token it has logged in with.
    pub fn set_token(&self, token: VerifiedToken) {
        self.handle.slot.with(|state| {
            state.features.audit.token_holder.clone_from(&token.holder);
            Arc::make_mut(&mut state.settings).token = Some(Arc::new(token));
        });
    }
}
