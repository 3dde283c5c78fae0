//! Why the server did not answer.

/// Why there is no answer to a query.
#[derive(Debug, thiserror::Error)]
pub enum SqlError {
    /// Nothing listens: no socket, or the connection was refused.
    #[error("cannot connect to {0}")]
    NoListener(String),
    /// The server says that it is starting, recovering or shutting down.
    #[error("the server is not accepting connections: {0}")]
    NotNow(String),
    /// The server answered with any other error: it is alive.
    #[error("the server refuses: {0}")]
    Refused(String),
    /// The server answered with an error that says that it cannot work.
    #[error("the server cannot work: {0}")]
    Failing(String),
    /// The server that answered belongs to another instance.
    #[error("the server at {0} belongs to another instance; correct pghost or pgport")]
    Stranger(String),
    /// No answer in time.
    #[error("no answer from {0} in {1} ms")]
    Timeout(String, u128),
    /// The connection broke, or the agent could not make one.
    #[error("the connection failed: {0}")]
    Broken(String),
}
