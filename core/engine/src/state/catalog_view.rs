//! Catalog views: the catalog as a session sees it through its role, its `search_path` and its temporary
//! tables. Each view has its own plan cache, because names and privileges differ between views. Sessions with
//! the same viewpoint share a view.

use crate::state::auto_parameters::AutoParameters;
use crate::state::identity::Identity;
use crate::state::plan_cache::PlanCache;
use orrery_base::task::lock;
use orrery_types::catalog::access::{RoleId, Viewer};
use orrery_types::catalog::{Catalog, SearchPath};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

/// The parts of a session that decide how it sees the catalog.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Viewpoint {
    /// See [`Viewer::database`].
    pub(crate) database: Option<Arc<str>>,
    pub(crate) identity: Identity,
    pub(crate) path: Option<SearchPath>,
    /// What the names of the session's temporary tables begin with.
    pub(crate) temporary: Option<Arc<str>>,
    pub(crate) sees_automatic_indexes: bool,
    pub(crate) host_functions: orrery_types::catalog::access::HostFunctions,
    pub(crate) frames: orrery_types::catalog::access::Frames,
}

/// One viewpoint with its cached catalog and plans.
#[derive(Default)]
pub(crate) struct CatalogView {
    pub(crate) from: Viewpoint,
    /// The latest shared catalog, and the copy of it for this viewpoint.
    seen: Mutex<Option<(Arc<Catalog>, Arc<Catalog>)>>,
    pub(crate) plans: PlanCache,
    pub(crate) auto_parameters: AutoParameters,
}

impl Viewpoint {
    /// Whether its program has registered functions or data frames.
    pub(crate) fn has_registrations(&self) -> bool {
        !self.host_functions.0.is_empty() || !self.frames.is_empty()
    }

    /// Applies the viewpoint to a catalog. A session that may no longer use its role becomes `NOBODY`, for
    /// which no statement binds.
    pub(crate) fn see(&self, catalog: Catalog) -> Catalog {
        let nobody = Viewer { session: RoleId::NOBODY, current: RoleId::NOBODY, ..Viewer::default() };
        let viewer = Viewer {
            database: self.database.clone(),
            sees_automatic_indexes: self.sees_automatic_indexes,
            host_functions: self.host_functions.clone(),
            frames: self.frames.clone(),
            ..self.identity.viewer(&catalog.access).unwrap_or(nobody)
        };
        Catalog { viewer, path: self.path.clone(), temporary: self.temporary.clone(), ..catalog }
    }
}

impl CatalogView {
    /// Applies the viewpoint to a catalog. It returns the same pointer for the same catalog, so cached plans
    /// stay valid.
    pub(crate) fn of(&self, catalog: &Arc<Catalog>) -> Arc<Catalog> {
        let has_names = self.from.path == catalog.path && self.from.temporary == catalog.temporary;
        let is_opener = self.from.database.is_none()
            && self.from.identity == Identity::default()
            && !self.from.sees_automatic_indexes
            && !self.from.has_registrations();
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
        if catalog.is_committed() {
            view.mark_committed();
        }
        *seen = Some((catalog.clone(), view.clone()));
        view
    }
}

/// How many views stay cached without a session. Many applications set their path or role for one transaction
/// at a time.
const VIEW_COUNT_MAX: usize = 64;

/// The views without temporary tables, the latest used last.
#[derive(Default)]
pub(crate) struct CatalogViews(Mutex<VecDeque<Arc<CatalogView>>>);

impl CatalogViews {
    /// Returns the view for a viewpoint. The view of a session with temporary tables is not shared.
    pub(crate) fn at(&self, from: Viewpoint) -> Arc<CatalogView> {
        let new = |from| Arc::new(CatalogView { from, ..CatalogView::default() });
        if from.temporary.is_some() || from.has_registrations() {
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
