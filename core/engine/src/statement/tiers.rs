//! Tells the author of a storage policy when it cannot take effect.

use crate::state::database::DatabaseState;
use crate::statement::hooks::{FastAdmission, FastStatement, StatementHooks};
use orrery_types::catalog::Catalog;

pub(super) struct Tiers;

impl StatementHooks for Tiers {
    /// A page in object storage is loaded like any other.
    #[inline]
    fn admit_fast(_: &mut FastStatement<'_>) -> FastAdmission {
        FastAdmission::Run
    }

    fn schema_changed(db: &DatabaseState, before: &Catalog, after: &Catalog) -> Option<String> {
        crate::state::tiers::notice(db, before, after)
    }
}
