//! Fills the plan cache with the statements that are called most, as their clients would: same text, role and settings.

use crate::state::catalog_cache;
use crate::state::catalog_view::Viewpoint;
use crate::state::database::DatabaseState;
use crate::state::identity::{Identity, Login};
use crate::state::limits::governor_for_trial;
use crate::state::prepared::Planning;
use crate::state::settings::tuning::Overrides;
use crate::state::statement_log::plan_history::Example;
use crate::state::tuning_hooks::{Guided, Steering, TuningHooks as _};
use crate::tuning::Tuner;
use orrery_base::{Cx, Result, stored};
use orrery_sql::bind::BindSettings;
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use std::sync::Arc;

const STATEMENT_COUNT_MAX: usize = 32;

/// A statement without literals, from a session with the default settings.
#[derive(Clone)]
pub(super) struct SavedStatement {
    text: String,
    /// 0 for a type that was left open.
    declared_oids: Vec<u32>,
    login: Option<String>,
    keeps_types: bool,
}
stored!(SavedStatement { text, declared_oids, login, keeps_types });

impl SavedStatement {
    fn of(example: &Example) -> Option<SavedStatement> {
        let generic = orrery_parse::generic_text(&example.text, 0)?;
        let oid = |ty: &SqlType| if *ty == SqlType::Unknown { 0 } else { type_oid(*ty) as u32 };
        let saved = SavedStatement {
            text: example.text.to_string(),
            declared_oids: example.declared.as_ref()?.iter().map(oid).collect(),
            login: example.from.identity.login.as_ref().map(|it| it.name.to_string()),
            keeps_types: example.settings.keeps_types,
        };
        let has_defaults = example.settings == saved.settings()
            && example.from == viewpoint(example.from.database.clone(), example.from.identity.login.clone());
        (has_defaults && generic.split_whitespace().eq(saved.text.split_whitespace())).then_some(saved)
    }

    fn settings(&self) -> BindSettings {
        BindSettings { keeps_types: self.keeps_types, ..BindSettings::default() }
    }

    fn example(&self, db: &DatabaseState, catalog: &Catalog) -> Example {
        let login =
            |name: &str| Login { name: name.into(), id: catalog.access.role_named(name).map(|it| it.id) };
        let types = self.declared_oids.iter().map(|it| type_of_oid(catalog, *it).unwrap_or(SqlType::Unknown));
        Example {
            text: self.text.as_str().into(),
            param_types: Vec::new(),
            declared: Some(types.collect()),
            from: viewpoint(db.name.clone(), self.login.as_deref().map(login)),
            settings: self.settings(),
        }
    }
}

fn viewpoint(database: Option<Arc<str>>, login: Option<Login>) -> Viewpoint {
    Viewpoint { database, identity: Identity { login, ..Identity::default() }, ..Viewpoint::default() }
}

impl Tuner {
    pub(super) fn statements_to_save(&self) -> Vec<SavedStatement> {
        self.repeated_texts().iter().filter_map(SavedStatement::of).collect()
    }

    /// The most called statements that are always sent as the same text.
    fn repeated_texts(&self) -> Vec<Example> {
        let mut all = self.statements.list();
        all.sort_by_cached_key(|it| std::cmp::Reverse(it.record().counters.calls));
        let repeated = all.iter().filter_map(|logged| {
            let examples = &logged.record().history.examples;
            let latest = examples.back().filter(|it| it.declared.is_some() && it.from.temporary.is_none())?;
            (examples.len() > 1 && examples.iter().all(|it| it.text == latest.text)).then(|| latest.clone())
        });
        repeated.take(STATEMENT_COUNT_MAX).collect()
    }

    /// Returns how many statements had no plan. Errors: those of reading the catalog.
    pub(super) async fn warm_plans(
        &self,
        db: &DatabaseState,
        cx: &Cx,
        saved: &[SavedStatement],
    ) -> Result<u64> {
        let (catalog, mut count) = (catalog_cache::newest(db, cx).await?, 0);
        let mut examples = self.repeated_texts();
        examples.extend(saved.iter().map(|it| it.example(db, &catalog)));
        for example in examples {
            cx.yield_now().await;
            count += u64::from(self.warm_plan(db, &catalog, example).is_some());
        }
        Ok(count)
    }

    fn warm_plan(&self, db: &DatabaseState, catalog: &Arc<Catalog>, example: Example) -> Option<()> {
        let view = db.views.at(example.from);
        let (prepared, catalog) =
            (view.plans.get(&example.text, None).ok()?.with_declared(&example.declared?), view.of(catalog));
        if prepared.is_planned_under(&catalog) {
            return None;
        }
        let guided = Guided {
            logged: self.statements.of(&prepared),
            switches: self.switches(Overrides::default()),
            is_explained: false,
        };
        let planning = Planning {
            steering: Some(Steering { tuning: self, guided: &guided }),
            governor: &governor_for_trial(),
        };
        prepared.bind_steered(&catalog, example.settings, planning).ok().map(drop)
    }
}
