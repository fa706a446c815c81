//! What a request has sent that is not stored. Senders drop a whole batch after an error, so an error belongs to its point alone.

use orrery_base::{Error, Result, SqlState};

#[derive(Default)]
pub struct Skipped {
    /// Points and samples that cannot be stored, and why the first of them cannot.
    pub invalid_count: usize,
    pub first_error: Option<Error>,
    /// These have no table. Like Prometheus without storage for them, the server drops them without an error.
    pub exemplar_count: usize,
    pub histogram_count: usize,
}

impl Skipped {
    /// Counts the points that an error has cost. Errors: 54000, a limit of the whole request, after which a sender splits its batch.
    pub(crate) fn reject(&mut self, count: usize, error: Error) -> Result<()> {
        if error.code() == SqlState::PROGRAM_LIMIT_EXCEEDED {
            return Err(error);
        }
        self.add_invalid(count, error);
        Ok(())
    }

    pub fn add_invalid(&mut self, count: usize, error: Error) {
        self.invalid_count += count;
        self.first_error.get_or_insert(error);
    }
}
