//! Quoting, shortening and hashing of text.

/// A value in single quotes, as `postgresql.conf` and `ALTER SYSTEM` write it. With an `E` in front it is an SQL string constant.
#[must_use]
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Text as the content of an XML element or attribute.
#[must_use]
pub fn for_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// The beginning of untrusted text, escaped for a message.
#[must_use]
pub fn excerpt(text: &str) -> String {
    text.chars().take(40).flat_map(char::escape_default).collect()
}

/// As `crm_str_to_boolean` in Pacemaker's strings.c.
#[must_use]
pub fn is_true(value: &str) -> bool {
    ["true", "on", "yes", "y", "1"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// FNV-1a. Unlike the standard library's hash, it is the same on every node and in every version of the agent.
#[must_use]
pub fn stable_hash(text: &str) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, step)
}

/// Text as one word of a command that a person will paste into a shell.
#[must_use]
pub fn for_shell(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:=,@".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r#"'"'"'"#)) }
}
