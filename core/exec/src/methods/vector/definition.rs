//! What CREATE INDEX says about a vector index, with pgvector's limits and errors.

use orrery_base::{Error, Result, SqlState};
use orrery_expr::gin::no_class;
use orrery_types::SqlType;
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::{Index, IndexKind, Table};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::vector::VectorKind;
use orrery_vector::{Encoding, Metric, Space};

const SPARSE_ELEMENT_COUNT_MAX: usize = 1000;

#[derive(Clone, Copy)]
pub(super) struct Definition {
    pub(super) space: Space,
    pub(super) dimensions: usize,
    pub(super) is_graph: bool,
    pub(super) m: usize,
    pub(super) ef_construction: usize,
    pub(super) list_count: Option<usize>,
    pub(super) has_codebook: bool,
}

impl Definition {
    /// Errors: 42704, 42804, 0A000, 22023, 54000.
    pub(super) fn of(table: &Table, index: &Index) -> Result<Self> {
        let (ty, method) = (table.columns[index.columns[0].ordinal].ty, index.kind.name());
        let (class, operator) = index.vector_class(ty).ok_or_else(|| no_class(ty, method))?;
        let (name, dimensions, dimensions_max) = match (ty.vector(), ty) {
            (Some((VectorKind::Full, dimensions)), _) => ("vector", dimensions, 2000),
            (Some((VectorKind::Half, dimensions)), _) => ("halfvec", dimensions, 4000),
            (Some((VectorKind::Sparse, dimensions)), _) => ("sparsevec", dimensions, u32::MAX),
            (None, SqlType::TextBacked(TextBacked::Bit(length))) => ("bit", length, 64_000),
            _ => {
                return Err(Error::new(
                    SqlState::FEATURE_NOT_SUPPORTED,
                    format!("type not supported for {method} index"),
                ));
            }
        };
        if !class.starts_with(name) {
            let message = format!("operator class \"{class}\" does not accept data type {name}");
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
        }
        let dimensions = dimensions.ok_or_else(|| invalid("column does not have dimensions"))?;
        if dimensions > dimensions_max {
            let message =
                format!("column cannot have more than {dimensions_max} dimensions for {method} index");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let defaults = Definition {
            space: space_of(ty, operator),
            dimensions: dimensions as usize,
            is_graph: index.kind == IndexKind::Hnsw,
            m: 16,
            ef_construction: 64,
            list_count: None,
            has_codebook: false,
        };
        defaults.with_options(index)
    }

    /// The parser has checked the range of each.
    fn with_options(mut self, index: &Index) -> Result<Self> {
        let options = &index.declared.options;
        for option in options.iter() {
            let parameter = option.name.parameter();
            match (self.is_graph, parameter, parameter.and_then(|parameter| options.number(parameter))) {
                (true, Some(Parameter::M), Some(m @ 2..=100)) => self.m = m,
                (true, Some(Parameter::EfConstruction), Some(ef)) => self.ef_construction = ef,
                (false, Some(Parameter::Lists), Some(count @ 1..)) => self.list_count = Some(count),
                (false, Some(Parameter::Quantizer), _) => self.has_codebook = option.text == "pq",
                _ => return Err(invalid(format!("unrecognized parameter \"{}\"", option.name.as_str()))),
            }
        }
        if self.ef_construction < 2 * self.m {
            return Err(invalid("ef_construction must be greater than or equal to 2 * m"));
        }
        Ok(self)
    }

    /// The vector that the index holds of a row. Errors: 54000.
    pub(super) fn vector_in(&self, index: &Index, row: &[Datum]) -> Result<Option<Vec<u8>>> {
        let passes = index.columns.iter().all(|it| !row[it.ordinal].is_null());
        match vector_of(&row[index.columns[0].ordinal]).filter(|it| passes && self.space.has_distances(it)) {
            Some(vector)
                if self.space.encoding == Encoding::Sparse && vector.len() / 8 > SPARSE_ELEMENT_COUNT_MAX =>
            {
                let message = format!(
                    "sparsevec cannot have more than {SPARSE_ELEMENT_COUNT_MAX} non-zero elements for hnsw index"
                );
                Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))
            }
            vector => Ok(vector),
        }
    }

    /// Whether the index can be searched for this vector.
    pub(super) fn accepts(&self, vector: &[u8]) -> bool {
        let fits = match self.space.encoding {
            Encoding::F32 => vector.len() == 4 * self.dimensions,
            Encoding::F16 => vector.len() == 2 * self.dimensions,
            Encoding::Sparse => vector.starts_with(&(self.dimensions as u32).to_le_bytes()),
            Encoding::Bits => vector.len() == self.dimensions.div_ceil(8),
        };
        fits && self.space.has_distances(vector)
    }
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message.into())
}

/// Of a distance operator over this type.
pub(crate) fn space_of(ty: SqlType, operator: &str) -> Space {
    let encoding = match ty.vector().map(|it| it.0) {
        Some(VectorKind::Full) => Encoding::F32,
        Some(VectorKind::Half) => Encoding::F16,
        Some(VectorKind::Sparse) => Encoding::Sparse,
        None => Encoding::Bits,
    };
    let metric = match operator {
        "<#>" => Metric::InnerProduct,
        "<=>" => Metric::Cosine,
        "<+>" => Metric::L1,
        "<~>" => Metric::Hamming,
        "<%>" => Metric::Jaccard,
        _ => Metric::L2,
    };
    Space { encoding, metric }
}

/// A vector or a bit string in its [`Encoding`]; `None` for NULL.
pub(crate) fn vector_of(value: &Datum) -> Option<Vec<u8>> {
    let pack = |digits: &[u8]| {
        digits.iter().zip((0..8).rev()).fold(0, |byte, (digit, bit)| byte | (digit & 1) << bit)
    };
    match value {
        Datum::Bytea(bytes) => Some(bytes.to_vec()),
        Datum::Text(digits) => Some(digits.as_bytes().chunks(8).map(pack).collect()),
        _ => None,
    }
}
