//! The logical types of Parquet that its Arrow reader and writer leave out: UUID, JSON, INTERVAL, and the old timestamps of 96 bits.
//!
//! The crate's own support for the first two needs a feature of `arrow-schema`, with which the core would be built twice.

use arrow_schema::{DataType, Field, FieldRef, Schema, TimeUnit};
use parquet::basic::{ConvertedType, LogicalType, Type as PhysicalType};
use parquet::errors::Result;
use parquet::schema::types::{ColumnDescPtr, SchemaDescriptor, Type, TypePtr};
use std::sync::Arc;

const EXTENSION_KEY: &str = "ARROW:extension:name";
pub(crate) const UUID_MARK: &str = "arrow.uuid";
pub(crate) const JSON_MARK: &str = "arrow.json";
pub(crate) const INTERVAL_MARK: &str = "parquet.interval";

pub(crate) fn extension_of(field: &Field) -> Option<&str> {
    field.metadata().get(EXTENSION_KEY).map(String::as_str)
}

pub(crate) fn marked(field: Field, mark: &str) -> Field {
    let mut metadata = field.metadata().clone();
    metadata.insert(EXTENSION_KEY.to_owned(), mark.to_owned());
    field.with_metadata(metadata)
}

/// The schema with its intervals as plain bytes, if it has any. As intervals, they would be read without their months.
pub(crate) fn without_intervals(schema: &SchemaDescriptor) -> Result<Option<SchemaDescriptor>> {
    if !schema.columns().iter().any(|it| it.converted_type() == ConvertedType::INTERVAL) {
        return Ok(None);
    }
    with_leaves(schema, &mut |leaf| match leaf.get_basic_info().converted_type() {
        ConvertedType::INTERVAL => retyped(leaf, None),
        _ => Ok(leaf.clone()),
    })
    .map(Some)
}

/// The Arrow schema to read a file as: with marks for its logical types. `leaves` are the file's own.
pub(crate) fn for_reading(schema: &Schema, leaves: &[ColumnDescPtr]) -> Schema {
    let mut leaves = leaves.iter();
    let mut annotate = |field: Field| match leaves.next() {
        Some(leaf) if leaf.converted_type() == ConvertedType::INTERVAL => marked(field, INTERVAL_MARK),
        Some(leaf) if leaf.converted_type() == ConvertedType::JSON => marked(field, JSON_MARK),
        Some(leaf) if leaf.logical_type_ref() == Some(&LogicalType::Uuid) => marked(field, UUID_MARK),
        // As nanoseconds, those after 2262 would wrap around.
        Some(leaf) if leaf.physical_type() == PhysicalType::INT96 => match field.data_type().clone() {
            DataType::Timestamp(_, zone) => {
                field.with_data_type(DataType::Timestamp(TimeUnit::Microsecond, zone))
            }
            _ => field,
        },
        _ => field,
    };
    Schema::new(schema.fields().iter().map(|it| with_arrow_leaves(it, &mut annotate)).collect::<Vec<_>>())
}

/// The Parquet schema with the logical types that the Arrow schema's marks stand for.
pub(crate) fn for_writing(plain: &SchemaDescriptor, schema: &Schema) -> Result<SchemaDescriptor> {
    let mut types = Vec::new();
    for field in schema.fields() {
        with_arrow_leaves(field, &mut |leaf| {
            types.push(match extension_of(&leaf) {
                Some(UUID_MARK) => Some(LogicalType::Uuid),
                Some(JSON_MARK) => Some(LogicalType::Json),
                _ => None,
            });
            leaf
        });
    }
    let mut types = types.into_iter();
    with_leaves(plain, &mut |leaf| {
        types.next().flatten().map_or_else(|| Ok(leaf.clone()), |it| retyped(leaf, Some(it)))
    })
}

/// Visits the leaves in the order of Parquet's columns.
fn with_arrow_leaves(field: &Field, change: &mut dyn FnMut(Field) -> Field) -> FieldRef {
    let ty = match field.data_type() {
        DataType::List(item) => DataType::List(with_arrow_leaves(item, change)),
        DataType::LargeList(item) => DataType::LargeList(with_arrow_leaves(item, change)),
        DataType::ListView(item) => DataType::ListView(with_arrow_leaves(item, change)),
        DataType::LargeListView(item) => DataType::LargeListView(with_arrow_leaves(item, change)),
        DataType::FixedSizeList(item, size) => {
            DataType::FixedSizeList(with_arrow_leaves(item, change), *size)
        }
        DataType::Map(entries, is_sorted) => DataType::Map(with_arrow_leaves(entries, change), *is_sorted),
        DataType::Struct(members) => {
            DataType::Struct(members.iter().map(|it| with_arrow_leaves(it, change)).collect())
        }
        // Each batch would bring the whole dictionary, and convert it anew.
        DataType::Dictionary(_, values) => {
            return Arc::new(change(field.clone().with_data_type((**values).clone())));
        }
        _ => return Arc::new(change(field.clone())),
    };
    Arc::new(field.clone().with_data_type(ty))
}

fn with_leaves(
    schema: &SchemaDescriptor,
    change: &mut dyn FnMut(&TypePtr) -> Result<TypePtr>,
) -> Result<SchemaDescriptor> {
    fn visit(node: &TypePtr, change: &mut dyn FnMut(&TypePtr) -> Result<TypePtr>) -> Result<TypePtr> {
        let Type::GroupType { basic_info, fields } = &**node else { return change(node) };
        let fields = fields.iter().map(|it| visit(it, change)).collect::<Result<_>>()?;
        Ok(Arc::new(Type::GroupType { basic_info: basic_info.clone(), fields }))
    }
    visit(&schema.root_schema_ptr(), change).map(SchemaDescriptor::new)
}

fn retyped(leaf: &TypePtr, logical: Option<LogicalType>) -> Result<TypePtr> {
    let Type::PrimitiveType { basic_info, physical_type, type_length, .. } = &**leaf else {
        return Ok(leaf.clone());
    };
    let builder = Type::primitive_type_builder(basic_info.name(), *physical_type)
        .with_repetition(basic_info.repetition());
    builder.with_length(*type_length).with_logical_type(logical).build().map(Arc::new)
}
