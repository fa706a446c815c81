//! Between the engine's disk requests and the public ones. A request that the engine adds has to be expressed here by released ones, or refused.

use super::{DiskError, DiskErrorKind, DiskOp, DiskReply, DiskResult, FileId};
use orrery_base::disk as engine;

pub(crate) fn from_engine(result: engine::DiskResult) -> DiskResult {
    result.map(Into::into).map_err(Into::into)
}

pub(crate) fn to_engine(result: DiskResult) -> engine::DiskResult {
    result.map(Into::into).map_err(Into::into)
}

/// Conversions in both directions between two enums whose variants have the same names.
macro_rules! both_ways {
    ($name:ident { $($variant:ident $(($($item:ident),*))? $({$($field:ident),*})?),* $(,)? } $(files: $files:ident)?) => {
        both_ways!(@ engine::$name, $name, $($variant $(($($item),*))? $({$($field),*})?),*; $($files)?);
        both_ways!(@ $name, engine::$name, $($variant $(($($item),*))? $({$($field),*})?),*; $($files)?);
    };
    (@ $from:ty, $to:ty, $($variant:ident $(($($item:ident),*))? $({$($field:ident),*})?),*; $($files:ident)?) => {
        impl From<$from> for $to {
            fn from(it: $from) -> Self {
                type Source = $from;
                match it {
                    $(Source::$variant $(($($item),*))? $({$($field),*})? => {
                        Self::$variant $(($($item.into()),*))? $({$($field: $field.into()),*})?
                    })*
                    $(Source::$files(files) => {
                        Self::$files(files.into_iter().map(|(file, len)| (file.into(), len)).collect())
                    })?
                }
            }
        }
    };
}

both_ways!(FileId { Data, Log(number), Temp(number), Stream(number) });
both_ways!(DiskErrorKind { NotFound, Full, Denied, Abandoned, Other });
both_ways!(DiskReply { Len(len), Read(bytes), Written(len), Stream(file), Done } files: Files);
both_ways!(DiskOp {
    List,
    Len { file },
    Read { file, offset, len },
    Write { file, offset, data },
    Sync { file },
    Allocate { file, len, fill },
    Truncate { file, len },
    Remove { file },
    OpenStream { name, write },
});

impl From<engine::DiskError> for DiskError {
    fn from(it: engine::DiskError) -> Self {
        DiskError { kind: it.kind.into(), os_code: it.os_code, message: it.message }
    }
}

impl From<DiskError> for engine::DiskError {
    fn from(it: DiskError) -> Self {
        engine::DiskError { kind: it.kind.into(), os_code: it.os_code, message: it.message }
    }
}
