//! Blocks of random rows give those rows back, filters agree with a comparison of each value, and damage is refused.

use super::*;
use orrery_base::rng::Rng;

/// The bytes of each field, or NULL.
type Values = Vec<Option<Vec<u8>>>;

fn row_of(format: &RowFormat, values: &Values) -> Vec<u8> {
    let mut row = vec![0; format.variable_at];
    row[..4].copy_from_slice(&[1, 0, values.len() as u8, 0]);
    for (index, (value, &(field, at))) in values.iter().zip(&format.fields).enumerate() {
        row[4 + index / 8] |= u8::from(value.is_none()) << (index % 8);
        let value = value.as_deref().unwrap_or_default();
        if field == Field::Bytes {
            row.extend(value);
            let end = (row.len() - format.variable_at) as u32;
            row[at..at + 4].copy_from_slice(&end.to_le_bytes());
        } else {
            row[at..at + value.len()].copy_from_slice(value);
        }
    }
    row
}

/// Integers of one of the shapes that have an encoding.
fn integers(rng: &mut Rng, count: usize) -> Vec<i64> {
    let (base, step) =
        (*rng.pick(&[0, -7, 1 << 40, i64::MIN, i64::MAX - 5]), *rng.pick(&[1, 1, 100, 1 << 33]));
    let (shape, spread) = (rng.below(5), *rng.pick(&[1, 3, 200, 60_000, 1 << 31, u64::MAX]));
    let few: Vec<u64> = (0..20).map(|_| rng.next_u64()).collect();
    let mut last = 0;
    let code = |row| {
        last = match shape {
            0 => row as u64,
            1 if !rng.chance(1, 40) => last,
            2 => *rng.pick(&few),
            _ => rng.below(spread),
        };
        base.wrapping_add(last.wrapping_mul(step) as i64)
    };
    (0..count).map(code).collect()
}

fn field_values(rng: &mut Rng, field: Field, count: usize) -> Values {
    let (null_share, style) = (*rng.pick(&[0, 0, 1, 9, 10]), rng.below(4));
    let float = |it: i64| match style {
        0 => (it % 100_000) as f64 / 100.0,
        1 => [0.0, -0.0, f64::NAN, f64::INFINITY, 1e300, 5.0][it.unsigned_abs() as usize % 6],
        2 => it as f64,
        _ => f64::from_bits(it as u64),
    };
    let bytes = |it: i64| match field {
        Field::Float32 if style == 3 => (it as u32).to_le_bytes().to_vec(),
        Field::Float32 => (float(it) as f32).to_le_bytes().to_vec(),
        Field::Float64 => float(it).to_le_bytes().to_vec(),
        Field::Int128 if style == 0 => (i128::from(it) << 20).to_le_bytes().to_vec(),
        Field::Bytes => it.to_string().repeat(style as usize).into_bytes(),
        _ => i128::from(it).to_le_bytes()[..field.width()].to_vec(),
    };
    integers(rng, count).into_iter().map(|it| (!rng.chance(null_share, 10)).then(|| bytes(it))).collect()
}

struct Case {
    format: RowFormat,
    keys: Vec<Vec<u8>>,
    columns: Vec<Values>,
    values: Vec<Vec<u8>>,
    timestamps: Vec<i64>,
    block: Vec<u8>,
}

fn case(seed: u64) -> Case {
    let mut rng = Rng::new(seed);
    let count = *rng.pick(&[1, 2, 9, 100, 300, 300, 1500]) * if seed.is_multiple_of(97) { 5 } else { 1 };
    let style = rng.below(4);
    let key = |it: i64| match style {
        0 => it.to_string().into_bytes(),
        1 => [&[1][..], &(it >> 2).to_be_bytes(), &[1, 0x80, it as u8 & 3, 7]].concat(),
        _ => it.to_be_bytes().to_vec(),
    };
    let mut keys: Vec<_> = integers(&mut rng, count).into_iter().map(key).collect();
    keys.sort();
    keys.dedup();
    let format = RowFormat::new(Vec::from_iter((0..rng.below(11)).map(|_| *rng.pick(&Field::ALL))));
    let columns: Vec<_> = format.fields.iter().map(|it| field_values(&mut rng, it.0, keys.len())).collect();
    let values = Vec::from_iter(
        (0..keys.len()).map(|row| row_of(&format, &columns.iter().map(|it| it[row].clone()).collect())),
    );
    let timestamps = integers(&mut rng, keys.len());
    let row = |at: usize| Row { key: &keys[at], value: &values[at], timestamp: timestamps[at] as u64 };
    let block = encode(&format, &Vec::from_iter((0..keys.len()).map(row)));
    Case { format, keys, columns, values, timestamps, block }
}

#[test]
fn rows_come_back_byte_for_byte_and_are_found() {
    for seed in 0..600 {
        let Case { format, keys, values, timestamps, block, .. } = case(seed);
        assert_eq!(Block::verify(&block), Ok(()), "seed {seed}");
        let (block, mut rng) = (Block::new(&block), Rng::new(seed));
        assert_eq!((block.format(), block.row_count()), (format, keys.len()));
        assert_eq!(block.value_lens(1..keys.len()), Vec::from_iter(values[1..].iter().map(Vec::len)));
        for (row, key) in keys.iter().enumerate() {
            let mut found = vec![9];
            block.key_into(row, &mut found);
            block.value_into(row, &mut found);
            assert_eq!(found, [&[9], &key[..], &values[row]].concat(), "seed {seed}, row {row}");
            assert_eq!((block.timestamp(row) as i64, block.search(key)), (timestamps[row], Ok(row)));
            let mut near = key.clone();
            match rng.below(3) {
                0 => near.truncate(rng.below(key.len() as u64) as usize),
                1 => near.push(0),
                _ => near[rng.below(key.len() as u64) as usize] ^= 1 << rng.below(8),
            }
            assert_eq!(block.search(&near), keys.binary_search(&near), "seed {seed}, {near:?}");
        }
    }
}

fn decoded(column: &Column<'_>, rows: &Rows<'_>) -> Vec<Vec<u8>> {
    let (mut ends, mut bytes, mut wide, mut floats, mut floats32) =
        (vec![1], vec![0], vec![], vec![], vec![]);
    match column.field() {
        _ if column.has_strings() => column.strings_into(rows, &mut ends, &mut bytes),
        Field::Float64 => column.floats_into(rows, &mut floats),
        Field::Float32 => column.floats32_into(rows, &mut floats32),
        _ => column.integers_into::<i128>(rows, &mut wide),
    }
    let strings = ends.windows(2).map(|it| bytes[it[0] as usize..it[1] as usize].to_vec());
    let numbers = wide.iter().map(|it| it.to_le_bytes()[..column.field().width()].to_vec());
    let floats = floats.iter().map(|it| it.to_le_bytes().to_vec());
    strings.chain(numbers).chain(floats).chain(floats32.iter().map(|it| it.to_le_bytes().to_vec())).collect()
}

#[test]
fn columns_are_decoded_and_filtered_as_their_rows_are() {
    for seed in 0..600 {
        let Case { columns, block, .. } = case(seed);
        let (block, mut rng) = (Block::new(&block), Rng::new(seed));
        for (column, values) in block.columns().zip(&columns) {
            let first = rng.below(values.len() as u64) as usize;
            let range = first..rng.range(first as u64..values.len() as u64) as usize + 1;
            let mut mask = Vec::from_iter(range.clone().map(|_| u8::from(rng.chance(3, 4))));
            let mut expected =
                Vec::from_iter(range.clone().filter(|it| mask[it - first] == 1).map(|it| it as u16));
            for rows in [Rows::Range(range.clone()), Rows::Selected(&expected)] {
                for (index, value) in decoded(&column, &rows).iter().enumerate() {
                    let row = rows.get(index);
                    assert_eq!((!column.is_null(row)).then_some(value), values[row].as_ref(), "seed {seed}");
                }
            }
            let wants_nulls = rng.chance(1, 5);
            column.keep_nulls(wants_nulls, first, &mut mask);
            expected.retain(|it| values[usize::from(*it)].is_none() == wants_nulls);
            if column.has_strings() {
                let passes = Vec::from_iter((0..=column.code_max()).map(|_| rng.below(2) as u8));
                column.keep_listed(&passes, first, &mut mask);
                expected.retain(|it| passes[column.code((*it).into()) as usize] == 1);
            } else {
                let integer = |row: usize| i128::from(column.integer_of(column.code(row)));
                let [low, high] = [0; 2]
                    .map(|_| integer(rng.below(values.len() as u64) as usize) + i128::from(rng.below(3)) - 1);
                match column.codes_between(low..=high) {
                    Some(codes) => column.keep_between(codes, first, &mut mask),
                    None => mask.fill(0),
                }
                expected.retain(|it| (low..=high).contains(&integer((*it).into())));
            }
            let mut kept = vec![7];
            kept_rows(&mask, first, &mut kept);
            assert_eq!((count_kept(&mask), kept), (expected.len(), expected), "seed {seed}");
        }
    }
}

/// BLOCK4.
#[test]
fn a_damaged_block_is_refused_or_read_without_a_panic() {
    for seed in 1..97 {
        let (whole, mut rng) = (case(seed).block, Rng::new(seed));
        for _ in 0..60 {
            let mut bytes = whole.clone();
            let reach = if rng.chance(3, 4) { Block::new(&whole).template_at() } else { whole.len() };
            bytes[rng.below(reach as u64) as usize] ^= 1 << rng.below(8);
            if Block::verify(&bytes).is_err() {
                continue;
            }
            let (block, mut into) = (Block::new(&bytes), Vec::new());
            for row in [0, block.row_count() / 2, block.row_count() - 1] {
                into.clear();
                block.key_into(row, &mut into);
                assert!(block.search(&into).unwrap_or_else(|it| it) <= block.row_count());
                block.prefetch_row(row);
                block.value_into(row, &mut into);
                block.timestamp(row);
            }
            for column in block.columns() {
                let mut mask = vec![1; block.row_count()];
                assert_eq!(decoded(&column, &Rows::Range(0..mask.len())).len(), mask.len());
                column.keep_nulls(false, 0, &mut mask);
                column.keep_listed(&[1, 0], 0, &mut mask);
                let codes = if column.has_strings() { None } else { column.codes_between(-5..=1 << 41) };
                codes.into_iter().for_each(|it| column.keep_between(it, 0, &mut mask));
            }
        }
    }
}

#[test]
fn rows_that_would_not_come_back_are_refused() {
    let format = RowFormat::new([Field::Int16, Field::Bytes, Field::Bytes]);
    let row = row_of(&format, &vec![None, Some(b"ab".to_vec()), None]);
    assert!(format.accepts(&row, &row));
    // The version, a NULL bit over a value, one of no field, a value under a NULL, and the ends.
    for (at, byte) in [(0, 2), (4, 0b111), (4, 0b1101), (5, 1), (7, 1), (7, 3), (11, 1)] {
        let mut other = row.clone();
        other[at] = byte;
        assert!(!format.accepts(&row, &other), "byte {at}");
    }
    assert!((0..row.len()).all(|len| !format.accepts(&row, &row[..len])));
    let older = RowFormat::new([Field::Int16]);
    assert_eq!(format.of_row(&row_of(&older, &vec![None])), Some(older.clone()));
    assert_eq!(older.of_row(&row), None);
}

fn block_of(fields: &[Field], count: usize, values: impl Fn(usize) -> Values) -> Vec<u8> {
    let format = RowFormat::new(fields.iter().copied());
    let rows = Vec::from_iter((0..count).map(|it| ((it as u32).to_be_bytes(), row_of(&format, &values(it)))));
    encode(&format, &Vec::from_iter(rows.iter().map(|it| Row { key: &it.0, value: &it.1, timestamp: 7 })))
}

#[test]
fn each_shape_takes_the_bytes_that_it_needs() {
    let check = |field, value: &dyn Fn(i64) -> Vec<u8>, expected| {
        let block = block_of(&[field], 8000, |row| vec![Some(value(row as i64))]);
        assert_eq!(Block::verify(&block), Ok(()));
        assert_eq!(block.len() / 8000, expected, "{field:?}: {} bytes", block.len());
    };
    let int = |it: i64| it.to_le_bytes().to_vec();
    check(Field::Int64, &|it| int(5 + 3 * it), 0);
    check(Field::Int64, &|it| int((it / 100).pow(5)), 0);
    check(Field::Int64, &|it| int((1 << 50) + it * 7919 % 250 * 1_000_000), 1);
    check(Field::Int64, &|it| int((it * 7919 % 100).pow(7)), 1);
    check(Field::Float64, &|it| ((it * 7919 % 60_000) as f64 / 100.0).to_le_bytes().to_vec(), 2);
    check(Field::Bytes, &|it| format!("airport {}", it * 7919 % 100).into_bytes(), 1);
    check(Field::Bytes, &|it| format!("{it:010}").into_bytes(), 10);
}

fn unpacked(packed: &[u8]) -> Option<Vec<u8>> {
    let mut block = vec![0xff; unpacked_len(packed)?];
    unpack(packed, &mut block).map(|()| block)
}

fn projected(chunked: &[u8], fields: &[usize]) -> Option<Vec<u8>> {
    let outline = Outline::new(chunked)?;
    let mut projection = Projection::new(&outline);
    for chunk in outline.chunks_of(fields) {
        let mut data = vec![0; chunk.unpacked_len()];
        chunk.unpack(chunked.get(chunk.stored.clone())?, &mut data)?;
        projection.add(&chunk, &data);
    }
    Some(projection.finish()).filter(|block| Block::verify(block).is_ok())
}

fn unchunked(chunked: &[u8]) -> Option<Vec<u8>> {
    let mut block = vec![0; unpacked_len(chunked)?];
    Outline::new(chunked)?.unpack(chunked, &mut block).map(|()| block)
}

#[test]
fn each_column_of_a_chunked_block_comes_back_by_itself() {
    let key_and_field = |block: Block<'_>, row, field| {
        let [mut key, mut value] = [Vec::new(), Vec::new()];
        block.key_into(row, &mut key);
        block.value_into(row, &mut value);
        (key, block.column(field).is_null(row), block.format().bytes(&value, field).to_vec())
    };
    for seed in 1..150 {
        let bytes = case(seed).block;
        let whole = Block::new(&bytes);
        let chunked = chunk(whole);
        assert!(unchunked(&chunked).as_ref() == Some(&bytes), "seed {seed}");
        for field in 0..whole.field_count() {
            let part = projected(&chunked, &[field]).unwrap();
            for row in (0..whole.row_count()).rev().step_by(7) {
                assert_eq!(
                    key_and_field(Block::new(&part), row, field),
                    key_and_field(whole, row, field),
                    "seed {seed}"
                );
            }
        }
    }
}

#[test]
fn damage_to_a_chunk_is_noticed_and_none_causes_a_panic() {
    for seed in 1..40 {
        let bytes = case(seed).block;
        let fields = Vec::from_iter(0..Block::new(&bytes).field_count());
        let mut chunked = chunk(Block::new(&bytes));
        let chunks = Outline::new(&chunked).unwrap().chunks_of(&fields);
        for at in 0..chunked.len().min(1200) {
            chunked[at] ^= 1 << (seed % 8);
            unchunked(&chunked);
            let is_noticed = projected(&chunked, &fields).is_none();
            assert!(
                is_noticed || !chunks.iter().any(|chunk| chunk.stored.contains(&at)),
                "seed {seed}, byte {at}"
            );
            chunked[at] ^= 1 << (seed % 8);
        }
    }
}

#[test]
fn a_packed_block_comes_back_and_damage_causes_no_panic() {
    for seed in 1..300 {
        let (block, mut rng) = (case(seed).block, Rng::new(seed));
        let mut packed = pack(Block::new(&block));
        assert!(unpacked(&packed) == Some(block), "seed {seed}");
        assert_eq!(unpacked(&packed[..rng.below(packed.len() as u64) as usize]), None);
        for at in 0..packed.len().min(800) {
            let bit = 1 << rng.below(8);
            packed[at] ^= bit;
            unpacked(&packed);
            packed[at] ^= bit;
        }
    }
}

#[test]
fn packed_codes_take_only_their_bits() {
    for bits in 1..64 {
        let value = |row: usize| orrery_base::hash::hash64(0, &row.to_le_bytes()) >> (64 - bits);
        let block = block_of(&[Field::Int64], 4096, |row| vec![Some(value(row).to_le_bytes().to_vec())]);
        let packed = pack(Block::new(&block));
        assert_eq!(8 * packed.len() / 4096, bits);
        assert!(unpacked(&packed) == Some(block), "{bits} bits");
    }
}

/// Golden bytes: part of the file format (docs/internals/format.md).
#[test]
fn golden_packed_bytes() {
    let stripes = [[0b1000_1000; 8], [0b1100_0110; 8], [0b1111_1010; 8]].concat();
    let packed = [&[65, 0, 0, 0, 1, 0, 0, 0, 8, 8, 42, 64, 0, 0, 0, 8, 3][..], &stripes].concat();
    assert_eq!(unpacked(&packed), Some([42].into_iter().chain((0..64).map(|it| it / 8)).collect()));
}

/// Golden bytes: part of the file format (docs/internals/format.md).
#[test]
fn golden_bytes() {
    let number = |row: usize| (row != 1).then(|| (10 * row as i16 - 5).to_le_bytes().to_vec());
    let block =
        block_of(&[Field::Int16, Field::Bytes], 3, |row| vec![number(row), Some(b"abc"[row..].to_vec())]);
    let hex: String = block.iter().map(|it| format!("{it:02x}")).collect();
    let expected = concat!(
        // The header.
        "03000200010002000b0004000100000003000000000000000000000000000000",
        // The directory: keys, timestamps, the number, the text.
        "030000000000000000000000000000000000000000000000000000000000008001000000000000000200000000000000",
        "03010000000000000000000000000000e400000000000000070000000000000001000000000000000000000000000000",
        "010101000000000005000000e7000000e400000000000000fbffffffffffffff14000000000000000100000000000000",
        "0800000200020000070000000000000000000000e8000000f00000000000000000000000000000000200000000000000",
        // The key template, codes, valid bits, offsets, strings, padding.
        "000000000000010500000300050006006162636263630000000000000000",
    );
    assert_eq!(hex, expected);
}
