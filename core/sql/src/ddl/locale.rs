//! The row of the state tree that names a database's locale. Without it the locale is `C`.

use super::STATE;
use super::change::Change;
use orrery_base::kv::{self, ReadMode, Transaction};
use orrery_base::task::Cx;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::CatalogFormat;
use orrery_types::catalog::access::DATABASE;
use orrery_types::catalog::locale::Locale;
use std::sync::Arc;

const LOCALE_KEY: &[u8] = &[4];

pub(super) async fn read(cx: &Cx, txn: &dyn Transaction, mode: ReadMode) -> Result<Arc<Locale>> {
    let Some(name) = kv::value_of(cx, txn, STATE, LOCALE_KEY, mode).await? else { return Ok(Arc::default()) };
    Locale::parse(&String::from_utf8_lossy(&name))
        .map(Arc::new)
        .map_err(|_| Error::corrupt("the database's locale cannot be read"))
}

impl Change {
    /// Errors: 55000 once a table may depend on the rules that the database has; 0A000.
    pub(super) fn set_locale(&mut self, locale: Locale) -> Result<()> {
        let current = &self.catalog.locale;
        if current.rules == locale.rules && !self.catalog.tables.is_empty() || **current == locale {
            return Ok(());
        }
        if !self.catalog.tables.is_empty() {
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("cannot change the locale from \"{current}\" to \"{locale}\" because the database has tables"))
                .with_hint("Load an export into a new database that has this locale."));
        }
        self.catalog.format.require(CatalogFormat::V12, "a locale")?;
        crate::system::collations::check_order(&locale)?;
        self.txn.put(STATE, LOCALE_KEY, locale.to_string().as_bytes())?;
        if self.catalog.access.served.is_some() {
            self.catalog.access.update(DATABASE, |security| security.locale = Some(locale.to_string()));
        }
        self.catalog.locale = Arc::new(locale);
        Ok(())
    }
}
