//! Values between Python and the database. Classes of the standard library are imported once, when first needed.

use crate::error::{self, Error};
use orrerydb::{Interval, Numeric, SqlState, Value, ValueRef};
use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBool, PyByteArray, PyBytes, PyDict, PyFloat, PyInt, PyList, PyMemoryView, PyString};

/// What is imported.
struct Classes {
    decimal: Py<PyAny>,
    date: Py<PyAny>,
    datetime: Py<PyAny>,
    time: Py<PyAny>,
    timedelta: Py<PyAny>,
    uuid: Py<PyAny>,
    interval: Py<PyAny>,
    json: Py<PyAny>,
    to_json: Py<PyAny>,
    epoch: Py<PyAny>,
    epoch_utc: Py<PyAny>,
}

static CLASSES: PyOnceLock<Classes> = PyOnceLock::new();

/// Days from year 1 to 1970, plus one: `date.toordinal` of the epoch.
const EPOCH_ORDINAL: i32 = 719_163;
const DAY_MICROS: i64 = 86_400_000_000;
/// As PostgreSQL has it.
const DIMENSION_COUNT_MAX: usize = 6;

fn classes(py: Python<'_>) -> PyResult<&'static Classes> {
    CLASSES.get_or_try_init(py, || {
        let times = py.import("datetime")?;
        let datetime = times.getattr("datetime")?;
        let utc = times.getattr("timezone")?.getattr("utc")?;
        Ok(Classes {
            decimal: py.import("decimal")?.getattr("Decimal")?.unbind(),
            date: times.getattr("date")?.unbind(),
            time: times.getattr("time")?.unbind(),
            timedelta: times.getattr("timedelta")?.unbind(),
            uuid: py.import("uuid")?.getattr("UUID")?.unbind(),
            interval: py.import("orrerydb._types")?.getattr("Interval")?.unbind(),
            json: py.import("orrerydb._json")?.getattr("Json")?.unbind(),
            to_json: py.import("orrerydb._json")?.getattr("to_json")?.unbind(),
            epoch: datetime.call1((1970, 1, 1))?.unbind(),
            epoch_utc: datetime.call1((1970, 1, 1, 0, 0, 0, 0, utc))?.unbind(),
            datetime: datetime.unbind(),
        })
    })
}

/// The value of a parameter, of the type that PostgreSQL's own module for Python declares it with. Errors: the module's, with their SQLSTATE.
pub(crate) fn from_python(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    if object.is_none() {
        Ok(Value::Null)
    } else if object.is_exact_instance_of::<PyInt>() {
        integer(object)
    } else if let Ok(text) = object.cast_exact::<PyString>() {
        text_of(text)
    } else if let Ok(float) = object.cast_exact::<PyFloat>() {
        Ok(Value::Float8(float.value()))
    } else if let Ok(bool) = object.cast_exact::<PyBool>() {
        Ok(Value::Bool(bool.is_true()))
    } else if let Ok(bytes) = object.cast_exact::<PyBytes>() {
        Ok(Value::Bytea(bytes.as_bytes().into()))
    } else {
        other(object).map_err(|error| unfit(object.py(), error))
    }
}

/// Errors: 22021 for what is no Unicode text (a half of a surrogate pair).
fn text_of(text: &Bound<'_, PyString>) -> PyResult<Value> {
    let unicode = text.to_str().map_err(|error| {
        let message = format!("a text is not Unicode: {}", error.value(text.py()));
        error::misuse(text.py(), SqlState::CHARACTER_NOT_IN_REPERTOIRE, &message)
    })?;
    Ok(Value::Text(unicode.into()))
}

fn integer(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    match object.extract::<i64>() {
        Ok(value) => Ok(Value::integer(value)),
        Err(_) => numeric(&object.str()?),
    }
}

fn numeric(text: &Bound<'_, PyString>) -> PyResult<Value> {
    let (py, text) = (text.py(), text.to_str()?);
    let invalid = || format!("invalid input syntax for type numeric: \"{text}\"");
    let number = text.parse::<Numeric>().map(Value::Numeric);
    number.map_err(|_| error::misuse(py, SqlState::INVALID_TEXT_REPRESENTATION, &invalid()))
}

fn other(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    let py = object.py();
    let classes = classes(py)?;
    let is = |class: &Py<PyAny>| object.is_instance(class.bind(py));
    if is(&classes.datetime)? {
        // pandas' "not a time" is one, too.
        if object.get_type().name()? == "NaTType" {
            return Ok(Value::Null);
        }
        let is_aware = !object.call_method0("utcoffset")?.is_none();
        let epoch = if is_aware { &classes.epoch_utc } else { &classes.epoch };
        let micros = micros_of(&object.sub(epoch)?)?;
        return Ok(if is_aware { Value::Timestamptz(micros) } else { Value::Timestamp(micros) });
    }
    if is(&classes.date)? {
        return Ok(Value::Date(object.call_method0("toordinal")?.extract::<i32>()? - EPOCH_ORDINAL));
    }
    if is(&classes.decimal)? {
        return numeric(&object.str()?);
    }
    if is(&classes.uuid)? {
        return Ok(Value::Uuid(object.getattr("bytes")?.extract()?));
    }
    if is(&classes.interval)? {
        let (months, days, micros) = object.extract()?;
        return Ok(Value::Interval(Interval { months, days, micros }));
    }
    if is(&classes.timedelta)? {
        let (days, micros) = (object.getattr("days")?.extract()?, micros_of(object)?);
        let micros = micros - i64::from(days) * DAY_MICROS;
        return Ok(Value::Interval(Interval { months: 0, days, micros }));
    }
    if is(&classes.time)? {
        if !object.call_method0("utcoffset")?.is_none() {
            // As its text, which is one of `timetz`.
            return Ok(Value::Text(object.call_method0("isoformat")?.extract::<String>()?.into()));
        }
        let part = |name| object.getattr(name)?.extract::<i64>();
        let seconds = (part("hour")? * 60 + part("minute")?) * 60 + part("second")?;
        return Ok(Value::Time(seconds * 1_000_000 + part("microsecond")?));
    }
    if object.is_instance_of::<PyDict>() || is(&classes.json)? {
        return json(object);
    }
    if let Ok(list) = object.cast::<PyList>() {
        return list_of(list);
    }
    if object.is_instance_of::<PyByteArray>() || object.is_instance_of::<PyMemoryView>() {
        let bytes = py.get_type::<PyBytes>().call1((object,))?;
        return from_python(&bytes);
    }
    // Subclasses (enumerations, numpy's float64).
    if let Ok(text) = object.cast::<PyString>() {
        return text_of(text);
    }
    if object.is_instance_of::<PyFloat>() {
        return object.extract().map(Value::Float8);
    }
    if object.is_instance_of::<PyInt>() {
        return integer(object);
    }
    if object.hasattr("dtype")? && object.hasattr("tolist")? {
        return from_numpy(object);
    }
    // The classes of the package `pgvector`.
    if object.get_type().module()?.to_str()?.starts_with("pgvector.") && object.hasattr("to_text")? {
        return from_python(&object.call_method0("to_text")?);
    }
    if object.hasattr("__fspath__")? {
        return from_python(&object.call_method0("__fspath__")?);
    }
    // pandas' "not available".
    if object.get_type().name()? == "NAType" {
        return Ok(Value::Null);
    }
    let message = format!("a parameter of type {} has no counterpart in SQL", object.get_type().name()?);
    Err(error::misuse(py, SqlState::FEATURE_NOT_SUPPORTED, &message))
}

/// numpy's scalars and arrays know their values in Python, but for times of nanoseconds, which they give as bare numbers.
fn from_numpy(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    let kind = object.getattr("dtype")?.getattr("kind")?.extract::<String>()?;
    let unit = match kind.as_str() {
        "f" if let Some(array) = floats(object)? => return Ok(array),
        "M" => "datetime64[us]",
        "m" => "timedelta64[us]",
        _ => return from_python(&object.call_method0("tolist")?),
    };
    // Days are dates; a time of another unit that Python's classes hold is one by itself.
    let plain = object.call_method0("tolist")?;
    if plain.is_instance_of::<PyInt>() || plain.is_instance_of::<PyList>() {
        let plain = object.call_method1("astype", (unit,))?.call_method0("tolist")?;
        if plain.is_instance_of::<PyInt>() {
            return Err(out_of_range(object.py()));
        }
        return from_python(&plain);
    }
    from_python(&plain)
}

/// A plain numpy array of floats, without a Python object for each. `None` for scalars, masked arrays and the like.
fn floats(array: &Bound<'_, PyAny>) -> PyResult<Option<Value>> {
    if array.get_type().name()? != "ndarray" {
        return Ok(None);
    }
    let lengths: Vec<usize> = array.getattr("shape")?.extract()?;
    if !(1..=DIMENSION_COUNT_MAX).contains(&lengths.len()) || lengths.contains(&0) {
        return Ok(None);
    }
    let bytes = array.call_method1("astype", ("<f8",))?.call_method0("tobytes")?.cast_into::<PyBytes>()?;
    let items = bytes.as_bytes().as_chunks().0.iter().map(|it| Value::Float8(f64::from_le_bytes(*it)));
    orrerydb::list_value(&lengths, items.collect())
        .map(Some)
        .map_err(|error| error::raise(array.py(), &error))
}

/// A list as an array; lists in it are further dimensions.
fn list_of(list: &Bound<'_, PyList>) -> PyResult<Value> {
    let (mut lengths, mut items) = (Vec::new(), Vec::new());
    let mut first = Some(list.clone());
    while let Some(level) = first {
        lengths.push(level.len());
        // A list that holds itself has no end.
        if lengths.len() > DIMENSION_COUNT_MAX {
            let message = format!("an array has more than {DIMENSION_COUNT_MAX} dimensions");
            return Err(error::misuse(list.py(), SqlState::PROGRAM_LIMIT_EXCEEDED, &message));
        }
        first = level.get_item(0).ok().and_then(|item| item.cast_into::<PyList>().ok());
    }
    push_items(list, &lengths, &mut items)?;
    orrerydb::list_value(&lengths, items).map_err(|error| error::raise(list.py(), &error))
}

fn push_items(list: &Bound<'_, PyList>, lengths: &[usize], into: &mut Vec<Value>) -> PyResult<()> {
    let unlike = || {
        let message = "multidimensional arrays must have sub-arrays with matching dimensions";
        error::misuse(list.py(), SqlState::ARRAY_SUBSCRIPT_ERROR, message)
    };
    let Some((&length, inner)) = lengths.split_first() else { return Err(unlike()) };
    if list.len() != length {
        return Err(unlike());
    }
    for item in list.iter() {
        match item.cast::<PyList>() {
            Ok(below) => push_items(below, inner, into)?,
            Err(_) if inner.is_empty() => into.push(from_python(&item)?),
            Err(_) => return Err(unlike()),
        }
    }
    Ok(())
}

fn micros_of(delta: &Bound<'_, PyAny>) -> PyResult<i64> {
    let part = |name| delta.getattr(name)?.extract::<i64>();
    Ok(part("days")? * DAY_MICROS + part("seconds")? * 1_000_000 + part("microseconds")?)
}

/// A dictionary, a list or any other value that `json.dumps` takes, as `jsonb`. Errors: 22023.
pub(crate) fn json(object: &Bound<'_, PyAny>) -> PyResult<Value> {
    let py = object.py();
    let text = classes(py)?.to_json.bind(py).call1((object,)).map_err(|error| unfit(py, error))?;
    orrerydb::json_value(text.extract()?).map_err(|error| error::raise(py, &error))
}

/// What an object's own methods raise is about a value that does not fit.
fn unfit(py: Python<'_>, error: PyErr) -> PyErr {
    match error.is_instance_of::<PyException>(py) && !error.is_instance_of::<Error>(py) {
        true => error::misuse(py, SqlState::INVALID_PARAMETER_VALUE, &error.value(py).to_string()),
        false => error,
    }
}

/// A value as Python has it.
pub(crate) fn to_python<'py>(py: Python<'py>, value: ValueRef<'_>) -> PyResult<Bound<'py, PyAny>> {
    Ok(match value {
        ValueRef::Null => py.None().into_bound(py),
        ValueRef::Bool(value) => PyBool::new(py, value).to_owned().into_any(),
        ValueRef::Int2(value) => value.into_pyobject(py)?.into_any(),
        ValueRef::Int4(value) => value.into_pyobject(py)?.into_any(),
        ValueRef::Int8(value) => value.into_pyobject(py)?.into_any(),
        ValueRef::Float4(value) => PyFloat::new(py, f64::from(value)).into_any(),
        ValueRef::Float8(value) => PyFloat::new(py, value).into_any(),
        ValueRef::Text(value) | ValueRef::Jsonb(value) => PyString::new(py, value).into_any(),
        ValueRef::Time(micros) => {
            // 24:00 is no time of Python's.
            let (seconds, micros) = (micros / 1_000_000, micros % 1_000_000);
            let parts = (seconds / 3600, seconds / 60 % 60, seconds % 60, micros);
            classes(py)?.time.bind(py).call1(parts).map_err(|_| out_of_range(py))?
        }
        ValueRef::Array(array) => {
            let mut items = array.items.iter();
            let lengths: Vec<u32> = array.dimensions.iter().map(|it| it.length).collect();
            level(py, &lengths, &mut items)?.into_any()
        }
        // Rows are shown as texts, so one only comes as a part of something else.
        ValueRef::Record(record) => {
            let mut text = String::new();
            record.format_into(&mut text, Default::default());
            PyString::new(py, &text).into_any()
        }
        ValueRef::Bytea(value) => PyBytes::new(py, value).into_any(),
        ValueRef::Numeric(value) => classes(py)?.decimal.bind(py).call1((value.to_string(),))?,
        ValueRef::Uuid(value) => {
            let none = py.None();
            classes(py)?.uuid.bind(py).call1((&none, PyBytes::new(py, &value)))?
        }
        ValueRef::Date(days) => {
            let ordinal =
                days.checked_add(EPOCH_ORDINAL).filter(|&day| day > 0).ok_or_else(|| out_of_range(py))?;
            let date = classes(py)?.date.bind(py).call_method1("fromordinal", (ordinal,));
            date.map_err(|_| out_of_range(py))?
        }
        ValueRef::Timestamp(micros) => instant(py, &classes(py)?.epoch, micros)?,
        ValueRef::Timestamptz(micros) => instant(py, &classes(py)?.epoch_utc, micros)?,
        ValueRef::Interval(interval) if !interval.is_finite() => {
            return Err(error::misuse(
                py,
                SqlState::DATETIME_FIELD_OVERFLOW,
                "Python has no infinite intervals: cast it to text",
            ));
        }
        ValueRef::Interval(Interval { months: 0, days, micros }) => {
            classes(py)?.timedelta.bind(py).call1((days, 0, micros))?
        }
        ValueRef::Interval(Interval { months, days, micros }) => {
            classes(py)?.interval.bind(py).call1((months, days, micros))?
        }
    })
}

/// One level of an array as a list; its bounds do not count.
fn level<'py>(
    py: Python<'py>,
    lengths: &[u32],
    items: &mut std::slice::Iter<'_, Value>,
) -> PyResult<Bound<'py, PyList>> {
    let list = PyList::empty(py);
    let Some((length, inner)) = lengths.split_first() else { return Ok(list) };
    for _ in 0..*length {
        if !inner.is_empty() {
            list.append(level(py, inner, items)?)?;
        } else if let Some(item) = items.next() {
            list.append(to_python(py, ValueRef::from(item))?)?;
        }
    }
    Ok(list)
}

fn instant<'py>(py: Python<'py>, epoch: &Py<PyAny>, micros: i64) -> PyResult<Bound<'py, PyAny>> {
    let delta = classes(py)?.timedelta.bind(py).call1((0, 0, micros));
    delta.and_then(|delta| epoch.bind(py).add(delta)).map_err(|_| out_of_range(py))
}

fn out_of_range(py: Python<'_>) -> PyErr {
    let message = "a date or time outside of Python's years 1 to 9999: cast it to text";
    error::misuse(py, SqlState::DATETIME_FIELD_OVERFLOW, message)
}

/// Lets a tuple be filled from conversions that may fail, without a vector in between.
pub(crate) struct Converted<'py> {
    pub(crate) outcome: PyResult<Bound<'py, PyAny>>,
}

impl<'py> IntoPyObject<'py> for Converted<'py> {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = PyErr;

    fn into_pyobject(self, _: Python<'py>) -> PyResult<Self::Output> {
        self.outcome
    }
}
