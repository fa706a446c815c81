//! A migration's statements over PostgreSQL's protocol.

pub use orrerydb_client::protocol::{Address, Client, Reader, malformed, random_token};

use super::sql::{Call, NextChunk, Row, Sql};
use orrerydb::Result;

impl Sql for Client {
    fn rows(&mut self, sql: &str) -> Result<Vec<Row>> {
        self.send(b'Q', &[sql.as_bytes(), b"\0"]);
        let row = |body: Vec<u8>| {
            let mut reader = Reader(&body);
            (0..reader.u16()?).map(|_| Ok(reader.value()?.unwrap_or_default().to_owned())).collect()
        };
        self.collect(b'D')?.into_iter().map(row).collect()
    }

    fn run_batch(&mut self, calls: &[Call]) -> Result<Vec<u64>> {
        for call in calls {
            let name = self.prepare(&call.sql);
            self.bind(&name, &call.params);
            self.send(b'E', &[&[0; 5]]);
        }
        self.send(b'S', &[]);
        Some(self.row_counts()?).filter(|it| it.len() == calls.len()).ok_or_else(malformed)
    }

    fn copy_from(&mut self, sql: &str, next: NextChunk<'_>) -> Result<u64> {
        self.start(sql, b'G')?;
        while let Some(data) = next()? {
            self.send(b'd', &[&data]);
            self.flush()?;
        }
        self.send(b'c', &[]);
        self.row_counts()?.pop().ok_or_else(malformed)
    }

    fn copy_to(&mut self, sql: &str, take: &mut dyn FnMut(&[u8])) -> Result<()> {
        self.start(sql, b'H')?;
        while let Some(data) = self.next_copy_data()? {
            take(&data);
        }
        Ok(())
    }
}
