//! What results are found by. The key has what a plan is made from, so a result outlasts a change of plan.

use super::{ResultCache, eligibility};
use crate::state::catalog_view::Viewpoint;
use crate::state::prepared::{CACHED_TEXT_BYTES_MAX, Planned, Prepared, fields_of};
use orrery_base::Timestamp;
use orrery_base::hash::hash64;
use orrery_plan::Field;
use orrery_sql::bind::BindSettings;
use orrery_store::TreeWatch;
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::sync::{Arc, OnceLock, Weak};

const PARAM_BYTES_MAX: usize = 16 << 10;

/// Set when the cache first looks at a plan: `None` if the plan is not eligible.
pub(crate) type QuerySlot = Arc<OnceLock<Option<Arc<CachedQuery>>>>;

/// A key without its parameters and its catalog.
#[derive(PartialEq)]
pub(crate) struct QueryKey {
    pub(crate) text: Arc<str>,
    pub(crate) types: Arc<[SqlType]>,
    pub(crate) settings: BindSettings,
    /// See [`Prepared::read_under`].
    pub(crate) literal_format: Option<FormatSettings>,
    pub(crate) from: Viewpoint,
}

/// What the cache needs of an eligible plan. It keeps neither the plan nor the catalog alive.
pub(crate) struct CachedQuery {
    pub(crate) key: QueryKey,
    pub(crate) fields: Arc<[Field]>,
    pub(crate) largest_table: Option<u32>,
    pub(super) gives_one_row: bool,
    hash: u64,
    catalog: Weak<Catalog>,
    watches: Vec<Arc<TreeWatch>>,
}

impl ResultCache {
    /// `None` if the generic plan is not eligible.
    pub(crate) fn query_of<'a>(
        &self,
        prepared: &Prepared,
        planned: &'a Planned,
        from: &Viewpoint,
    ) -> Option<&'a Arc<CachedQuery>> {
        let analyze = || {
            let parsed = &prepared.parsed;
            let is_plain = prepared.is_query()
                && parsed.as_of.is_none()
                && parsed.of.is_none()
                && planned.signature.files.is_empty();
            let statement =
                planned.statement().filter(|_| is_plain && parsed.text.len() <= CACHED_TEXT_BYTES_MAX)?;
            Some(Arc::new(CachedQuery {
                watches: self.watch(eligibility::trees_of(statement)?),
                key: QueryKey {
                    text: parsed.text.clone(),
                    types: planned.given_types.clone(),
                    settings: planned.settings,
                    literal_format: prepared.format,
                    from: from.clone(),
                },
                fields: fields_of(statement)?.as_slice().into(),
                largest_table: statement
                    .source()
                    .tables
                    .iter()
                    .max_by_key(|it| it.assumed_rows())
                    .map(|it| it.id.0),
                gives_one_row: eligibility::gives_one_row(&statement.source().root),
                hash: hash64(planned.catalog.viewer.current.0.into(), parsed.text.as_bytes()),
                catalog: Arc::downgrade(&planned.catalog),
            }))
        };
        planned.cached_query.get_or_init(analyze).as_ref()
    }
}

impl CachedQuery {
    /// CACHE1
    pub(super) fn has_catalog_of(&self, other: &CachedQuery) -> bool {
        self.catalog.ptr_eq(&other.catalog)
    }

    pub(super) fn is_unchanged_since(&self, snapshot: Timestamp) -> bool {
        self.watches.iter().all(|it| it.written_at() <= snapshot)
    }

    pub(super) fn byte_count(&self) -> usize {
        let fields: usize = self.fields.iter().map(|it| size_of::<Field>() + it.name.len()).sum();
        size_of::<Self>() + self.key.text.len() + fields + size_of_val(&*self.watches)
    }

    /// The hash of a call and the size of its parameters, unless they are too large.
    pub(super) fn hash_with(&self, params: &[Datum]) -> Option<(u64, usize)> {
        let (mut hash, mut size) = (self.hash, 0);
        for value in params {
            feed(value, &mut |bytes| {
                (hash, size) = (hash64(hash, bytes), size + size_of::<Datum>() + bytes.len())
            });
        }
        (size <= PARAM_BYTES_MAX).then_some((hash, size))
    }
}

fn feed(value: &Datum, add: &mut impl FnMut(&[u8])) {
    match value {
        Datum::Null => add(&[]),
        Datum::Bool(it) => add(&[u8::from(*it)]),
        Datum::Int2(it) => add(&it.to_le_bytes()),
        Datum::Int4(it) | Datum::Date(it) => add(&it.to_le_bytes()),
        Datum::Int8(it) | Datum::Time(it) | Datum::Timestamp(it) | Datum::Timestamptz(it) => {
            add(&it.to_le_bytes())
        }
        Datum::Float4(it) => add(&it.to_le_bytes()),
        Datum::Float8(it) => add(&it.to_le_bytes()),
        Datum::Numeric(it) => add(&it.to_wide()),
        Datum::Text(it) | Datum::Jsonb(it) => add(it.as_bytes()),
        Datum::Bytea(it) => add(it),
        Datum::Interval(it) => add(&orrery_types::columns::interval_bytes(*it)),
        Datum::Uuid(it) => add(it),
        Datum::Array(it) => it.items.iter().for_each(|item| feed(item, add)),
        Datum::Record(it) => add(&it.encode()),
    }
}
