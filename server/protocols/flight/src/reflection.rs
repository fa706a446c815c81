//! gRPC's server reflection, for the advisor service. Flight's clients bring their own definitions.

use crate::advisor::{self, FILE, LISTS, PACKAGE, REQUEST, SERVICE};
use crate::grpc::Status;
use crate::protobuf::{Fields, Message};
use orrery_base::Result;

/// The two have the same messages.
pub(crate) const SERVICES: [&str; 2] =
    ["grpc.reflection.v1.ServerReflection", "grpc.reflection.v1alpha.ServerReflection"];

/// The fields of the request.
const FILE_BY_NAME: u64 = 3;
const FILE_WITH_SYMBOL: u64 = 4;
const LIST_SERVICES: u64 = 7;
/// Those of the response.
const ORIGINAL_REQUEST: u64 = 2;
const FILES: u64 = 4;
const SERVICE_LIST: u64 = 6;
const ERROR: u64 = 7;

pub(crate) fn answer(request: Fields<'_>) -> Result<Message> {
    let response = Message::new().bytes(ORIGINAL_REQUEST, request.0);
    Ok(if request.optional_text(LIST_SERVICES)?.is_some() {
        response.bytes(SERVICE_LIST, Message::new().bytes(1, Message::new().bytes(1, SERVICE)))
    } else if request.text(FILE_BY_NAME)? == FILE || is_defined(request.text(FILE_WITH_SYMBOL)?) {
        response.bytes(FILES, Message::new().bytes(1, advisor::descriptor()))
    } else {
        response.bytes(
            ERROR,
            Message::new().integer(1, Status::NotFound as i64).bytes(2, "no such file, symbol or extension"),
        )
    })
}

fn is_defined(symbol: &str) -> bool {
    match symbol.rsplit_once('.') {
        Some((PACKAGE, name)) => {
            symbol == SERVICE || name == REQUEST || LISTS.iter().any(|it| it.message == name)
        }
        Some((SERVICE, name)) => LISTS.iter().any(|it| it.method == name),
        _ => false,
    }
}
