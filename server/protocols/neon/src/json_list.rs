//! A JSON array that stays text until it is needed. Split up, a list of short values takes twenty times the memory of its text.

use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::value::RawValue;

#[derive(Serialize)]
pub struct JsonList(Box<RawValue>);

impl JsonList {
    pub fn of_texts(texts: &[Option<String>]) -> JsonList {
        JsonList(serde_json::value::to_raw_value(texts).expect("texts are JSON"))
    }

    /// It allocates nothing.
    pub fn count(&self) -> usize {
        self.parse::<de::IgnoredAny>().len()
    }

    /// As they were written, so that numbers keep all their digits.
    pub fn values(&self) -> Vec<&RawValue> {
        self.parse()
    }

    fn parse<'a, T: Deserialize<'a>>(&'a self) -> Vec<T> {
        let JsonList(text) = self;
        serde_json::from_str(text.get()).expect("it was read as an array before")
    }
}

impl Default for JsonList {
    fn default() -> Self {
        JsonList::of_texts(&[])
    }
}

impl<'de> Deserialize<'de> for JsonList {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(from)?;
        if text.get().starts_with('[') {
            Ok(JsonList(text))
        } else {
            Err(de::Error::custom("invalid type: expected a sequence"))
        }
    }
}
