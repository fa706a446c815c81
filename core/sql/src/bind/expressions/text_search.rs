//! Configurations and dictionaries as arguments.

use crate::bind::binder::Binder;
use crate::system::text_search;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_expr::functions::Scalar;
use orrery_expr::functions::text_search::{CONFIGURATION, uses_default_configuration};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;

impl Binder<'_> {
    /// Adds the default configuration where a function needs it. Errors: 42704.
    pub(super) fn configure_text_search(&mut self, function: &Scalar, args: &mut Vec<Expr>) -> Result<()> {
        if uses_default_configuration(function) {
            let name = self.catalog.viewer.text_search.as_deref().unwrap_or("english");
            let name = text_search::find(self.catalog, TextBacked::Regconfig, name)?.name;
            args.insert(0, Expr::Literal { value: Datum::Text(name.into()), ty: CONFIGURATION });
        }
        Ok(())
    }
}
