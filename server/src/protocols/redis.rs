//! The port of the Redis protocol.

use super::gateway::Connection;
use super::{Accepted, Service};
use crate::auth::protocol::Protocol;
use crate::host::Client;
use crate::platform::{Peer, Stream};
use crate::server::Server;
use orrery_base::Result;
use orrery_engine::Encryption;
use orrery_gateway::Login;
use orrery_gateway::served::ServedSession;

/// Clients send a whole pipeline before they read its first reply.
const PIPELINE_BYTES_MAX: usize = 256 << 20;

pub(super) const SERVICE: Service =
    Service { protocol: Protocol::Redis, address: |it| it.redis.as_ref(), serve: |it| Box::pin(serve(it)) };

/// The port's database, and the role of a client that names none.
pub(crate) fn default_login(server: &Server) -> Login {
    let config = &server.config;
    Login {
        user: config.redis_user.as_ref().unwrap_or(&server.owner).clone(),
        database: config.redis_database.as_ref().unwrap_or(&config.database).clone(),
        ..Login::default()
    }
}

/// Goes on with a connection that a follower has moved here. Errors: why it ended.
pub(crate) async fn resume(
    stream: Box<dyn Stream>,
    from: (Peer, Option<Encryption>),
    served: ServedSession<Client>,
    state: Vec<u8>,
) -> Result<()> {
    let server = served.host.server.clone();
    let mut connection = Connection::from_follower(&served.host, Protocol::Redis, stream, from);
    connection.read_ahead_bytes = Some(PIPELINE_BYTES_MAX);
    orrery_redis::resume(connection, &server.redis, default_login(&server), served, state).await
}

async fn serve(accepted: Accepted) {
    let (server, address) = (accepted.server.clone(), accepted.peer.to_string());
    let login = default_login(&server);
    let serving = accepted.serve(|mut connection| {
        connection.read_ahead_bytes = Some(PIPELINE_BYTES_MAX);
        orrery_redis::serve(connection, &server.redis, login, address)
    });
    serving.await;
}
