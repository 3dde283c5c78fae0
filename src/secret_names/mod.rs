//! The names under which secrets are found. The debug log (`sys`) and the report (`policy`) may not import each other,
//! and both hide by this list.

/// What is shown instead of a secret.
pub const HIDDEN: &str = "********";

/// A parameter, option or variable whose name contains one of these words holds a secret.
pub const WORDS: [&str; 13] = [
    "pass",
    "passphrase",
    "passwd",
    "password",
    "pwd",
    "secret",
    "token",
    "_key",
    "-key",
    "apikey",
    "accesskey",
    "credential",
    "community",
];

/// How the names of shell commands end, such as `archive_command`. They take credentials in any form.
pub const COMMAND: &str = "command";
