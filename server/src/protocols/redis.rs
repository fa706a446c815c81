//! The port of the Redis protocol.

use super::{Accepted, Service};
use crate::auth::protocol::Protocol;
use orrery_gateway::Login;

/// Clients send a whole pipeline before they read its first reply.
const PIPELINE_BYTES_MAX: usize = 256 << 20;

pub(super) const SERVICE: Service =
    Service { protocol: Protocol::Redis, address: |it| it.redis.as_ref(), serve: |it| Box::pin(serve(it)) };

async fn serve(accepted: Accepted) {
    let (server, address) = (accepted.server.clone(), accepted.peer.to_string());
    let config = &server.config;
    let login = Login {
        user: config.redis_user.as_ref().unwrap_or(&server.owner).clone(),
        database: config.redis_database.as_ref().unwrap_or(&config.database).clone(),
        ..Login::default()
    };
    let serving = accepted.serve(|mut connection| {
        connection.read_ahead_bytes = Some(PIPELINE_BYTES_MAX);
        orrery_redis::serve(connection, &server.redis, login, address)
    });
    serving.await;
}
