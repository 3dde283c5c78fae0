//! The errors that `?` turns into the generic failure of an action. Each names its program or file by itself. An
//! `io::Error` does not, so it has no conversion.

use crate::cluster::ClusterError;
use crate::instance::{
    AsOwnerError, ControlError, EndError, LaunchError, SettingsError, SignalFileError, SqlError,
    TemporaryUpstreamError, WalError,
};
use crate::sys::{IdentityError, ProgramError};
use crate::types::Failure;

macro_rules! reported_by_their_words {
    ($($error:ty),* $(,)?) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Failure::of(error)
            }
        }
    )*};
}

reported_by_their_words!(
    AsOwnerError,
    ClusterError,
    ControlError,
    EndError,
    IdentityError,
    LaunchError,
    ProgramError,
    SettingsError,
    SignalFileError,
    SqlError,
    TemporaryUpstreamError,
    WalError,
    String,
);
