//! The server's command line, as `PostmasterMain` reads it. `postgres -C` cannot stand in: it does not tell where a value
//! is from, and fails on any mistake in the configuration files.

/// The short options that take a value.
const WITH_VALUE: &str = "BCcDdfhkNoprStW-";

/// The value that the parameter `start_opts` gives to a setting.
pub fn start_option(start_opts: &str, name: &str) -> Option<String> {
    given_settings(&split_words(start_opts)?).into_iter().rfind(|(given, _)| given == name).map(|(_, value)| value)
}

/// The names and values that these arguments set, in their order.
pub fn given_settings(arguments: &[String]) -> Vec<(String, String)> {
    let (mut settings, mut arguments) = (Vec::new(), arguments.iter().map(String::as_str));
    while let Some(argument) = arguments.next() {
        let letters = argument.strip_prefix('-').unwrap_or_default();
        let Some(at) = letters.find(|letter| WITH_VALUE.contains(letter)) else { continue };
        let (letter, attached) = letters[at..].split_at(1);
        let value = if attached.is_empty() { arguments.next().unwrap_or_default() } else { attached };
        let setting = match letter {
            "c" | "-" => value.split_once('='),
            "B" => Some(("shared_buffers", value)),
            "h" => Some(("listen_addresses", value)),
            "k" => Some(("unix_socket_directories", value)),
            "N" => Some(("max_connections", value)),
            "p" => Some(("port", value)),
            "S" => Some(("work_mem", value)),
            _ => None,
        };
        settings.extend(setting.map(|(name, value)| (name.to_ascii_lowercase().replace('-', "_"), value.to_owned())));
    }
    settings
}

/// Splits as a shell does: at blanks; single and double quotes group, and a backslash takes the next character literally
/// or continues a line. Within double quotes it stays, unless that character is special there.
/// Nothing is expanded. `None` when a quote is not closed.
pub fn split_words(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote: Option<char> = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (Some('\''), c) => word.get_or_insert_default().push(c),
            (_, '\\') => match chars.next()? {
                '\n' => {}
                kept if quote.is_some() && !"$`\"\\".contains(kept) => {
                    word.get_or_insert_default().extend(['\\', kept])
                }
                escaped => word.get_or_insert_default().push(escaped),
            },
            (Some(_), c) => word.get_or_insert_default().push(c),
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, c) if c.is_whitespace() => words.extend(word.take()),
            (None, c) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn options_as_people_write_them() {
        let words = |text| split_words(text).unwrap();
        assert_eq!(words(""), [""; 0]);
        assert_eq!(words(r#"-c a.b="x\.y\\z" x\.y"#), ["-c", r"a.b=x\.y\z", "x.y"]);
        assert_eq!(words(" -c  config_file=/etc/pg.conf "), ["-c", "config_file=/etc/pg.conf"]);
        assert_eq!(words("-c 'a b=\"c\"' -c \"d\\\"e\" ''"), ["-c", "a b=\"c\"", "-c", "d\"e", ""]);
    }

    #[test]
    fn nothing_is_expanded() {
        assert_eq!(split_words("$(id) `id`;id|id&").unwrap(), ["$(id)", "`id`;id|id&"]);
    }

    #[test]
    fn an_open_quote_is_no_list_of_words() {
        for text in ["'a", "\"a", "a\\"] {
            assert_eq!(split_words(text), None, "{text}");
        }
    }

    #[test]
    fn a_setting_is_found_in_every_spelling() {
        for text in ["-c a_b=x", "-ca_b=x", "--A-b=x", "-ic a-b=x", "--a_b=y \\\n -c 'a_b=x' -h --a_b=z"] {
            assert_eq!(start_option(text, "a_b").as_deref(), Some("x"), "{text}");
        }
        assert_eq!(start_option("-N30", "max_connections").as_deref(), Some("30"));
        assert_eq!(start_option("-c c=a_b=x -c", "a_b"), None);
    }

    proptest! {
        #![proptest_config(crate::types::seeded())]

        #[test]
        fn nonsense_never_panics(text in "([-c=N '\"\\\\]|\\PC)*") {
            let _ = start_option(&text, "a");
        }

        #[test]
        fn a_value_that_is_quoted_for_a_shell_is_read_back(value in ".*") {
            let text = format!("-c {} -F", crate::types::for_shell(&format!("a={value}")));
            prop_assert_eq!(start_option(&text, "a"), Some(value));
        }
    }
}
