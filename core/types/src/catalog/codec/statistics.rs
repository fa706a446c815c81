//! Statistics. The layout is in the head of [`super`].

use super::{Reader, VERSION_2, Writer};
use crate::catalog::{ColumnGroup, ColumnStatistics, TableStatistics};
use orrery_base::Result;

/// Encodes statistics.
pub fn encode_statistics(statistics: &TableStatistics) -> Vec<u8> {
    let TableStatistics { row_count, byte_count, columns, groups } = statistics;
    let mut out = Writer(vec![VERSION_2]);
    out.u64(*row_count);
    out.u64(*byte_count);
    out.list(columns, |out, column| {
        let ColumnStatistics {
            null_fraction,
            distinct_count,
            mean_width_bytes,
            most_common,
            histogram,
            correlation,
        } = column;
        out.f64(*null_fraction);
        out.f64(*distinct_count);
        out.f64(*mean_width_bytes);
        out.list(most_common, |out, (value, share)| {
            out.datum(value);
            out.f64(*share);
        });
        out.list(histogram, |out, value| out.datum(value));
        out.f64(*correlation);
    });
    out.list(groups, |out, group| {
        out.list(&group.columns, |out, ordinal| out.u32(*ordinal as u32));
        out.f64(group.distinct_count);
    });
    out.0
}

/// The other way round.
pub fn decode_statistics(bytes: &[u8]) -> Result<TableStatistics> {
    let (mut input, version) = Reader::versioned(bytes)?;
    let mut statistics = TableStatistics {
        row_count: input.u64()?,
        byte_count: input.u64()?,
        columns: input.list(|input| {
            Ok(ColumnStatistics {
                null_fraction: input.f64()?,
                distinct_count: input.f64()?,
                mean_width_bytes: input.f64()?,
                most_common: input.list(|input| Ok((input.datum()?, input.f64()?)))?,
                histogram: input.list(Reader::datum)?,
                correlation: input.f64()?,
            })
        })?,
        groups: Vec::new(),
    };
    if version == VERSION_2 {
        statistics.groups = input
            .list(|input| Ok(ColumnGroup { columns: input.ordinals()?, distinct_count: input.f64()? }))?;
    }
    input.end()?;
    Ok(statistics)
}

#[cfg(test)]
mod tests {
    use super::super::VERSION;
    use super::*;
    use crate::datum::{Datum, Interval};

    #[test]
    fn statistics_come_back() {
        let values = vec![
            Datum::Null,
            Datum::Bool(true),
            Datum::Int2(-2),
            Datum::Int4(3),
            Datum::Int8(i64::MIN),
            Datum::Float4(0.5),
            Datum::Float8(-0.25),
            Datum::Numeric("12.50".parse().unwrap()),
            Datum::Text("é".into()),
            Datum::Bytea(vec![0, 255].into()),
            Datum::Date(-1),
            Datum::Timestamp(5),
            Datum::Timestamptz(6),
            Datum::Interval(Interval { months: 1, days: -2, micros: 3 }),
            Datum::Uuid([7; 16]),
        ];
        let column = ColumnStatistics {
            null_fraction: 0.1,
            distinct_count: 15.0,
            mean_width_bytes: 4.5,
            most_common: values.iter().map(|value| (value.clone(), 0.01)).collect(),
            histogram: values,
            correlation: -1.0,
        };
        let groups = vec![ColumnGroup { columns: vec![0, 3], distinct_count: 7.0 }];
        let mut statistics =
            TableStatistics { row_count: 10, byte_count: 100, columns: vec![column], groups };
        let mut bytes = encode_statistics(&statistics);
        assert_eq!(decode_statistics(&bytes).unwrap(), statistics);
        // What was written before there were groups: another version, and nothing after the columns.
        bytes[0] = VERSION;
        bytes.truncate(bytes.len() - (4 + 4 + 2 * 4 + 8));
        statistics.groups.clear();
        assert_eq!(decode_statistics(&bytes).unwrap(), statistics);
    }
}
