//! Runs TLS handshakes on another thread: one takes longer than most responses.

use std::io;

use rustls::Connection;
use tokio::net::TcpStream;
use tokio::runtime::Handle;

use super::Channel;
use crate::tasks::AbortOnDrop;

/// Lets `shake` perform the handshake on `thread`. Returns the encrypted connection.
pub(crate) async fn perform<E, F>(
    thread: &Handle,
    stream: TcpStream,
    shake: impl FnOnce(TcpStream) -> F + Send + 'static,
) -> Result<Channel, E>
where
    E: From<io::Error> + Send + 'static,
    F: Future<Output = Result<(TcpStream, Connection), E>> + Send,
{
    // Each runtime polls only sockets of its own.
    let stream = stream.into_std()?;
    let shaking = thread.spawn(async move {
        let (stream, session) = shake(TcpStream::from_std(stream)?).await?;
        Ok::<_, E>((stream.into_std()?, session))
    });
    let (stream, session) = AbortOnDrop(shaking).ended().await?;
    Ok(Channel::encrypted(TcpStream::from_std(stream)?, session))
}
