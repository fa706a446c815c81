//! The catalog as sessions see it: as their role, through `search_path`, with their temporary tables. What is remembered of texts belongs to
//! a view, since names and rights are others in another; sessions that see alike share it.

use crate::session::identity::Identity;
use crate::statement::auto_parameters::AutoParameters;
use crate::statement::plans::PlanCache;
use orrery_base::task::lock;
use orrery_types::catalog::access::{RoleId, Viewer};
use orrery_types::catalog::{Catalog, SearchPath};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

/// From where a catalog is seen.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Viewpoint {
    /// See [`Viewer::database`].
    pub(crate) database: Option<Arc<str>>,
    pub(crate) identity: Identity,
    pub(crate) path: Option<SearchPath>,
    /// What the names of the session's temporary tables begin with.
    pub(crate) temporary: Option<Arc<str>>,
}

/// See the module.
#[derive(Default)]
pub(crate) struct CatalogView {
    pub(crate) from: Viewpoint,
    /// The newest catalog, and how it looks from here.
    seen: Mutex<Option<(Arc<Catalog>, Arc<Catalog>)>>,
    pub(crate) plans: PlanCache,
    pub(crate) auto_parameters: AutoParameters,
}

impl Viewpoint {
    /// How a catalog looks from here. A session that may not be who it says is nobody, for whom no statement is bound.
    pub(crate) fn see(&self, catalog: Catalog) -> Catalog {
        let nobody = Viewer { session: RoleId::NOBODY, current: RoleId::NOBODY, ..Viewer::default() };
        let viewer = Viewer {
            database: self.database.clone(),
            ..self.identity.viewer(&catalog.access).unwrap_or(nobody)
        };
        Catalog { viewer, path: self.path.clone(), temporary: self.temporary.clone(), ..catalog }
    }
}

impl CatalogView {
    /// How a catalog looks from here: the same each time, so that plans under it are found again.
    pub(crate) fn of(&self, catalog: &Arc<Catalog>) -> Arc<Catalog> {
        let has_names = self.from.path == catalog.path && self.from.temporary == catalog.temporary;
        let is_opener = self.from.database.is_none() && self.from.identity == Identity::default();
        if has_names && is_opener && catalog.viewer == Viewer::default() {
            return catalog.clone();
        }
        let mut seen = lock(&self.seen);
        if let Some((base, view)) = &*seen
            && Arc::ptr_eq(base, catalog)
        {
            return view.clone();
        }
        let view = Arc::new(self.from.see((**catalog).clone()));
        if has_names && view.viewer == catalog.viewer {
            return catalog.clone();
        }
        *seen = Some((catalog.clone(), view.clone()));
        view
    }
}

/// Views that are kept while no session uses them: many set their path or role for a transaction at a time.
const VIEW_COUNT_MAX: usize = 64;

/// The views without temporary tables, the latest used last.
#[derive(Default)]
pub(crate) struct CatalogViews(Mutex<VecDeque<Arc<CatalogView>>>);

impl CatalogViews {
    /// The view from there. That of a session with temporary tables is nobody else's.
    pub(crate) fn at(&self, from: Viewpoint) -> Arc<CatalogView> {
        let new = |from| Arc::new(CatalogView { from, ..CatalogView::default() });
        if from.temporary.is_some() {
            return new(from);
        }
        let mut all = lock(&self.0);
        let known = all.iter().position(|it| it.from == from).and_then(|place| all.remove(place));
        let view = known.unwrap_or_else(|| new(from));
        if all.len() >= VIEW_COUNT_MAX {
            all.pop_front();
        }
        all.push_back(view.clone());
        view
    }
}
