//! Which web pages may call these routes. CORS alone would only hide the response, and does not cover WebSocket, so a request from another
//! origin is refused before anything runs.

use crate::server::Server;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use orrery_base::{Error, Result};

/// Comparing it with `Host` would not do: after DNS rebinding the two agree. Errors: 42501.
pub(super) fn allowed_origin(server: &Server, headers: &HeaderMap) -> Result<Option<HeaderValue>> {
    let Some(origin) = headers.get(header::ORIGIN) else { return Ok(None) };
    match server.loaded().config.http_origins.iter().any(|it| it == "*" || origin == it.as_str()) {
        true => Ok(Some(origin.clone())),
        false => Err(Error::denied("this origin is not among the server's http_origins")),
    }
}

/// The response to a preflight, or to a method that the route does not have.
pub(super) fn allowed_methods(methods: &[&str], request: &Request) -> Response {
    let methods = methods.join(", ");
    if request.method() != Method::OPTIONS {
        return (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, methods)]).into_response();
    }
    let asked = super::header(request.headers(), "access-control-request-headers").unwrap_or_default();
    let headers = [
        (header::ALLOW, methods.as_str()),
        (header::ACCESS_CONTROL_ALLOW_METHODS, &methods),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, asked),
        (header::ACCESS_CONTROL_MAX_AGE, "3600"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

pub(super) fn shared_with(origin: Option<HeaderValue>, mut response: Response) -> Response {
    let headers = response.headers_mut();
    // A response depends on the origin and on the token, and a cache knows nothing of the header `apikey`.
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if let Some(origin) = origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
    }
    response
}
