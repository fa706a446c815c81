//! The OpenAPI description: `openapi.json` has its head and the schemas, and the table of routes gives the paths.

use super::JSON;
use super::arguments::{Argument, Kind};
use super::events::EVENT_STREAM;
use super::request::NDJSON;
use super::routes::{Handler, PREFIX, ROUTES, Route};
use serde_json::{Value, json};

pub(super) fn description() -> Value {
    let mut description: Value =
        serde_json::from_str(include_str!("openapi.json")).expect("the file is JSON");
    description["info"]["version"] = json!(env!("CARGO_PKG_VERSION"));
    for route in ROUTES {
        let (method, path) = route.method_and_path();
        description["paths"][format!("{PREFIX}{path}")][method.to_lowercase()] = operation(route);
    }
    description
}

fn operation(route: &Route) -> Value {
    let (body, answer) = match route.handler {
        Handler::Sql(_) | Handler::Command(_) | Handler::Apply | Handler::Explain => (None, "Result"),
        Handler::Ask => (None, "Proposal"),
        Handler::Backups => (None, "Backups"),
        Handler::Health(_) => (None, "Health"),
        Handler::Login => (Some("Login"), "Tokens"),
        Handler::Mcp => (Some("JsonRpc"), "JsonRpc"),
        Handler::Events | Handler::Metrics | Handler::OpenApi => (None, "Document"),
        Handler::Query => (Some("Query"), "Result"),
        Handler::Status => (None, "Status"),
        Handler::Transaction => (Some("Transaction"), "Results"),
    };
    let named = |name: &str| json!({ "$ref": format!("#/components/schemas/{name}") });
    let response = |about: &str, schema: Value| json!({ "description": about, "content": { JSON: { "schema": schema } } });
    let mut responses =
        json!({ "200": response("Success", named(answer)), "default": response("An error", named("Error")) });
    let text = json!({ "schema": { "type": "string" } });
    match route.handler {
        Handler::Health(_) => responses["503"] = response("It is not", named(answer)),
        Handler::Metrics => {
            responses["200"]["content"] = json!({ "text/plain": text, "application/openmetrics-text": text })
        }
        Handler::Events => responses["200"]["content"] = json!({ EVENT_STREAM: text }),
        Handler::Query => responses["200"]["content"][NDJSON] = text,
        Handler::Mcp => {
            responses["202"] = json!({ "description": "A notification was accepted" });
            responses["default"] =
                response("An error", json!({ "anyOf": [named("Error"), named("JsonRpc")] }));
        }
        _ => {}
    }
    let (parameters, fields) = arguments(route);
    let mut operation = json!({ "operationId": route.id, "summary": route.summary, "parameters": parameters, "responses": responses });
    if let Some(schema) = body.map(named).or(fields) {
        operation["requestBody"] = json!({ "required": true, "content": { JSON: { "schema": schema } } });
    }
    if matches!(route.handler, Handler::Health(_) | Handler::Login | Handler::OpenApi) {
        operation["security"] = json!([]);
    }
    operation
}

/// The parameters of the path and the query string, and the schema of a body if the route needs one.
fn arguments(route: &Route) -> (Vec<Value>, Option<Value>) {
    let (method, path) = route.method_and_path();
    let is_in_path = |it: &Argument| path.contains(&format!("{{{}}}", it.name));
    let has_body = method != "GET" && !route.arguments.iter().all(is_in_path);
    let (fields, parameters): (Vec<_>, Vec<_>) =
        route.all_arguments().partition(|it| has_body && !is_in_path(it));
    let parameters = parameters.into_iter().map(|it| {
        let place = if is_in_path(it) { "path" } else { "query" };
        json!({ "name": it.name, "in": place, "required": it.is_required, "schema": schema(it) })
    });
    let body = json!({
        "type": "object",
        "properties": Value::from_iter(fields.iter().map(|it| (it.name, schema(it)))),
        "required": Value::from_iter(fields.iter().filter(|it| it.is_required).map(|it| it.name)),
        "additionalProperties": false,
    });
    (parameters.collect(), has_body.then_some(body))
}

fn schema(argument: &Argument) -> Value {
    let mut schema = match argument.kind {
        Kind::Text => json!({ "type": "string" }),
        Kind::Count => json!({ "type": "integer", "minimum": 0 }),
        Kind::Boolean => json!({ "type": "boolean" }),
        Kind::OneOf(words) => json!({ "type": "string", "enum": words }),
    };
    schema["description"] = json!(argument.about);
    schema
}
