//! A Parquet file as a [`Source`]. It reads only the wanted columns, of the row groups that their statistics do not rule out, a page of
//! each at a time.

use crate::columns::Columns;
use crate::damage::{damaged, guarded};
use crate::parquet_chunks::Chunks;
use crate::parquet_schema;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{Error, Result};
use orrery_files::pruning::{Bounds, Keep};
use orrery_files::{Input, Source};
use orrery_plan::Field;
use orrery_plan::external::FileRows;
use orrery_types::SqlType;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::text::FormatSettings;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::statistics::StatisticsConverter;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder,
};
use parquet::basic::{Compression, Type as PhysicalType};
use parquet::errors::ParquetError;
use parquet::file::metadata::{
    ColumnChunkMetaData, ParquetMetaDataOptions, ParquetMetaDataReader, RowGroupMetaData,
};
use std::cell::OnceCell;
use std::sync::Arc;

struct ParquetFile {
    file: Input,
    metadata: ArrowReaderMetadata,
    columns: Columns,
}

pub(crate) fn open(mut file: Input, name: &str, truncates_nanoseconds: bool) -> Result<Box<dyn Source>> {
    let part = format!("{name}, footer");
    guarded(&part, || crate::parquet_depth::check(&mut file))?;
    let metadata = guarded(&part, || read_footer(&Chunks(file.try_clone()?)))?;
    let columns = Columns::of(metadata.schema(), name, truncates_nanoseconds);
    Ok(Box::new(ParquetFile { file, metadata, columns }))
}

fn read_footer(file: &Chunks) -> parquet::errors::Result<ArrowReaderMetadata> {
    let mut footer = ParquetMetaDataReader::new().parse_and_finish(file)?;
    let schema = footer.file_metadata().schema_descr_ptr();
    let has_intervals = match parquet_schema::without_intervals(&schema)? {
        Some(plain) => {
            let options = ParquetMetaDataOptions::new().with_schema(Arc::new(plain));
            footer =
                ParquetMetaDataReader::new().with_metadata_options(Some(options)).parse_and_finish(file)?;
            true
        }
        None => false,
    };
    let mut counts = footer.row_groups().iter().map(|it| u64::try_from(it.num_rows()).ok());
    let total = counts.try_fold(0u64, |sum, count| sum.checked_add(count?));
    if total.is_none() || total != u64::try_from(footer.file_metadata().num_rows()).ok() {
        return Err(ParquetError::General(
            "the row groups do not add up to the file's number of rows".to_owned(),
        ));
    }
    let footer = Arc::new(footer);
    let plain = ArrowReaderMetadata::try_new(
        footer.clone(),
        ArrowReaderOptions::new().with_skip_arrow_metadata(has_intervals),
    )?;
    let wanted = parquet_schema::for_reading(plain.schema(), schema.columns());
    ArrowReaderMetadata::try_new(footer, ArrowReaderOptions::new().with_schema(Arc::new(wanted)))
}

impl ParquetFile {
    fn group(&self, number: usize) -> &RowGroupMetaData {
        self.metadata.metadata().row_group(number)
    }

    /// The chunks of a row group that belong to these columns.
    fn chunks<'a>(
        &'a self,
        group: usize,
        places: &'a [usize],
    ) -> impl Iterator<Item = &'a ColumnChunkMetaData> {
        let is_wanted = move |leaf: usize| {
            places.binary_search(&self.metadata.parquet_schema().get_column_root_idx(leaf)).is_ok()
        };
        self.group(group).columns().iter().enumerate().filter(move |it| is_wanted(it.0)).map(|it| it.1)
    }

    /// What the statistics say of a column that is read as `ty`.
    fn bounds(&self, group: usize, (place, ty): (usize, SqlType)) -> Option<Bounds> {
        let (schema, own) = (self.metadata.schema(), self.columns.plain(place).ok()?);
        let field = schema.field(place);
        let is_integer = |ty| matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8);
        let is_plain = own == self.columns.fields[place].ty && own != SqlType::Interval;
        let keeps_order = is_plain && own == ty || is_integer(own) && is_integer(ty);
        // The converter finds the column by its name.
        if !keeps_order || field.data_type().is_nested() || schema.index_of(field.name()).ok()? != place {
            return None;
        }
        let converter =
            StatisticsConverter::try_new(field.name(), schema, self.metadata.parquet_schema()).ok()?;
        let group = self.group(group);
        let chunk = group.column(converter.parquet_column_index()?);
        let statistics = chunk.statistics()?;
        // Old writers compared all as signed numbers or bytes.
        let is_signed = matches!(chunk.column_type(), PhysicalType::INT32 | PhysicalType::INT64)
            && !field.data_type().is_unsigned_integer();
        let is_ordered =
            chunk.column_type() != PhysicalType::INT96 && (is_signed || !statistics.is_min_max_deprecated());
        let bound = |values: parquet::errors::Result<arrow_array::ArrayRef>| {
            let values = values.ok().filter(|_| is_ordered)?;
            let values =
                orrery_arrow::column_in(&crate::values::checked(&values, own, true).ok()?, own).ok()?;
            datum_at(&*values, own, 0).ok().filter(|it| !it.is_null())
        };
        let null_count = statistics.null_count_opt();
        Some(Bounds {
            min: bound(converter.row_group_mins([group])),
            max: bound(converter.row_group_maxes([group])),
            has_no_nulls: null_count == Some(0),
            has_only_nulls: null_count == Some(group.num_rows() as u64),
        })
    }

    /// `places` are in order.
    fn reader(&self, group: usize, places: &[usize]) -> parquet::errors::Result<ParquetRecordBatchReader> {
        let bytes = |it: &ColumnChunkMetaData| {
            it.uncompressed_size().max(it.unencoded_byte_array_data_bytes().unwrap_or(0)) as f64
        };
        let row_bytes =
            self.chunks(group, places).map(bytes).sum::<f64>() / self.group(group).num_rows().max(1) as f64;
        let ranges = self.chunks(group, places).map(ColumnChunkMetaData::byte_range);
        self.file.announce(ranges.map(|(start, length)| start..start.saturating_add(length)).collect());
        ParquetRecordBatchReaderBuilder::new_with_metadata(
            Chunks(self.file.try_clone()?),
            self.metadata.clone(),
        )
        .with_row_groups(vec![group])
        .with_projection(ProjectionMask::roots(self.metadata.parquet_schema(), places.iter().copied()))
        .with_batch_size(((BATCH_BYTES as f64 / row_bytes.max(1.0)) as usize).clamp(1, BATCH_ROW_COUNT))
        .build()
    }

    /// The error of the first column that cannot be read alone: that of several does not say which it is.
    fn first_damage(&self, group: usize, places: &[usize], part: &str) -> Option<Error> {
        places.iter().find_map(|&place| {
            let part = format!("{part}, column {}", self.columns.fields[place].name);
            if let Some(chunk) =
                self.chunks(group, &[place]).find(|it| matches!(it.compression(), Compression::LZO))
            {
                return Some(Error::unsupported(format!("{part}: compression {}", chunk.compression())));
            }
            let count = || {
                self.reader(group, &[place])?
                    .map(|it| Ok(it?.num_rows() as i64))
                    .sum::<parquet::errors::Result<i64>>()
            };
            match guarded(&part, count) {
                Ok(count) if count == self.group(group).num_rows() => None,
                Ok(count) => {
                    Some(damaged(&part, &format!("{count} values for {} rows", self.group(group).num_rows())))
                }
                Err(error) => Some(error),
            }
        })
    }
}

impl Source for ParquetFile {
    fn columns(&self) -> &[Field] {
        &self.columns.fields
    }

    fn check_column(&self, place: usize) -> Result<()> {
        self.columns.plain(place).map(drop)
    }

    fn row_estimate(&self) -> f64 {
        self.metadata.metadata().file_metadata().num_rows() as f64
    }

    fn read(
        self: Box<Self>,
        wanted: &[(usize, SqlType)],
        keep: Keep<'_>,
        settings: FormatSettings,
    ) -> Result<Box<dyn FileRows>> {
        let is_kept = |&group: &usize| {
            let known = vec![OnceCell::new(); wanted.len()];
            keep(&|place| {
                known[place].get_or_init(|| self.bounds(group, wanted[place]).unwrap_or_default()).clone()
            })
        };
        let all = 0..self.metadata.metadata().num_row_groups();
        let groups = guarded(&format!("{}, statistics", self.columns.file_name), || {
            Ok::<Vec<_>, Error>(all.filter(is_kept).collect())
        })?;
        let mut places: Vec<usize> = wanted.iter().map(|it| it.0).collect();
        places.sort_unstable();
        places.dedup();
        Ok(Box::new(ParquetRows {
            file: *self,
            wanted: wanted.to_vec(),
            places,
            settings,
            groups: groups.into_iter(),
            current: None,
        }))
    }
}

struct ParquetRows {
    file: ParquetFile,
    wanted: Vec<(usize, SqlType)>,
    /// The wanted columns in the order in which the reader gives them.
    places: Vec<usize>,
    settings: FormatSettings,
    groups: std::vec::IntoIter<usize>,
    current: Option<RowGroup>,
}

struct RowGroup {
    number: usize,
    /// For messages.
    part: String,
    /// Made at the first read of a column.
    reader: Option<ParquetRecordBatchReader>,
    left_count: u64,
}

impl ParquetRows {
    /// The next rows of a row group that has some left.
    fn decode(&self, group: &mut RowGroup) -> Result<Batch> {
        if self.places.is_empty() {
            return Ok(Batch {
                columns: Vec::new(),
                row_count: group.left_count.min(BATCH_ROW_COUNT as u64) as usize,
            });
        }
        let read = guarded(&group.part, || {
            let mut reader =
                group.reader.take().map_or_else(|| self.file.reader(group.number, &self.places), Ok)?;
            let batch = reader.next().transpose()?.filter(|it| it.num_rows() as u64 <= group.left_count);
            group.reader = Some(reader);
            batch.ok_or_else(|| {
                ParquetError::General(
                    "the columns have another number of rows than the footer says".to_owned(),
                )
            })
        });
        let batch = read.map_err(|error| {
            self.file.first_damage(group.number, &self.places, &group.part).unwrap_or(error)
        })?;
        let column = |&wanted: &(usize, SqlType)| {
            let array = batch.column(self.places.partition_point(|it| *it < wanted.0));
            self.file.columns.convert(wanted, array, &group.part, self.settings)
        };
        Ok(Batch {
            columns: self.wanted.iter().map(column).collect::<Result<_>>()?,
            row_count: batch.num_rows(),
        })
    }
}

impl FileRows for ParquetRows {
    fn next_batch(&mut self) -> Result<Option<Batch>> {
        let Some(mut group) = self.current.take().filter(|it| it.left_count > 0) else {
            let Some(number) = self.groups.next() else { return Ok(None) };
            let part = format!("{}, row group {number}", self.file.columns.file_name);
            self.current = Some(RowGroup {
                number,
                part,
                reader: None,
                left_count: self.file.group(number).num_rows() as u64,
            });
            return Ok(Some(Batch { columns: Vec::new(), row_count: 0 }));
        };
        let batch = self.decode(&mut group)?;
        group.left_count -= batch.row_count as u64;
        self.current = Some(group);
        Ok(Some(batch))
    }
}
