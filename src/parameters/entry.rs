//! What an entry of the table consists of, and the macro that turns the table into code.

use std::path::PathBuf;

/// The description of one parameter.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The name in the resource definition.
    pub name: &'static str,
    /// What applies when the parameter is not set.
    pub default: Unset,
    /// Whether a new value takes effect in a running instance. Otherwise Pacemaker restarts the resource.
    pub reloadable: bool,
    /// One line, without a full stop.
    pub short: &'static str,
    /// Whole sentences, with literal text between backticks.
    pub long: &'static str,
    /// The content type in the meta-data.
    pub content: Content,
    /// Whether two resources must not have the same value.
    pub unique: bool,
    /// Whether the parameter exists only for old resource definitions. The manual's overview omits it.
    pub deprecated: bool,
    /// Whether the rejoin worker gets the value. Otherwise the worker sees the default.
    pub worker: bool,
}

impl Entry {
    /// Supplies the optional keys that an entry omits.
    pub(super) const BLANK: Entry = Entry {
        name: "",
        default: Unset::Empty,
        reloadable: false,
        short: "",
        long: "",
        content: Content::String,
        unique: false,
        deprecated: false,
        worker: false,
    };
}

/// What applies when a parameter is not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unset {
    /// No value.
    Empty,
    /// This value.
    Value(&'static str),
    /// This value, unless the server is unfit for it. The accessor returns `None`, and leaves that to its caller.
    Usually(&'static str),
    /// The value of the parameter with this name.
    SameAs(&'static str),
}

/// The content types of the meta-data that are in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// Any text.
    String,
    /// A whole number.
    Integer,
}

/// The configured value of a parameter, or else its default.
pub(super) fn value<'a>(table: &[Entry], name: &str, get: &dyn Fn(&str) -> Option<&'a str>) -> Option<&'a str> {
    get(name).or_else(|| match table.iter().find(|entry| entry.name == name)?.default {
        Unset::Empty | Unset::Usually(_) => None,
        Unset::Value(value) => Some(value),
        Unset::SameAs(other) => value(table, other, get),
    })
}

/// A type that can hold any text, so that reading the parameters never fails.
pub(super) trait Field {
    fn from_text(text: Option<&str>) -> Self;
    fn to_text(&self) -> Option<String>;
}

impl Field for String {
    fn from_text(text: Option<&str>) -> Self {
        text.unwrap_or_default().to_owned()
    }

    fn to_text(&self) -> Option<String> {
        Some(self.clone())
    }
}

impl Field for PathBuf {
    fn from_text(text: Option<&str>) -> Self {
        String::from_text(text).into()
    }

    fn to_text(&self) -> Option<String> {
        Some(self.to_string_lossy().into_owned())
    }
}

impl<F: Field> Field for Option<F> {
    fn from_text(text: Option<&str>) -> Self {
        text.is_some().then(|| F::from_text(text))
    }

    fn to_text(&self) -> Option<String> {
        self.as_ref()?.to_text()
    }
}

/// Makes `TABLE` and a struct with one field per entry. An entry with `=> Type` also gets an accessor of the same name,
/// which parses the field. The keys after `long` are optional fields of
/// [`Entry`].
macro_rules! parameters {
    (
        $(#[$attribute:meta])*
        pub struct $parameters:ident;
        $(
            $visibility:vis $name:ident: $field:ty $(=> $parsed:ty)? {
                $(parser: $parser:expr, expected: $expected:literal,)?
                default: $default:expr,
                reloadable: $reloadable:literal,
                short: $short:literal,
                long: $long:literal,
                $($key:ident: $value:expr,)*
            }
        )*
    ) => {
        /// Every parameter, in the order of the meta-data.
        pub static TABLE: &[Entry] = &[$(
            Entry {
                name: stringify!($name),
                default: $default,
                reloadable: $reloadable,
                short: $short,
                long: $long,
                $($key: $value,)*
                ..Entry::BLANK
            },
        )*];

        $(#[$attribute])*
        pub struct $parameters {
            $(#[doc = $short] $visibility $name: $field,)*
        }

        impl $parameters {
            /// Reads the parameters; `get` returns the value of each one that is set.
            pub fn read<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Self {
                Self { $($name: Field::from_text(value(TABLE, stringify!($name), &get)),)* }
            }

            /// The value of a parameter as text.
            fn text(&self, name: &str) -> Option<String> {
                match name {
                    $(stringify!($name) => self.$name.to_text(),)*
                    _ => None,
                }
            }

            /// One failure for each malformed value.
            pub fn complaints(&self) -> Vec<Failure> {
                let parsed = [$($(Result::<$parsed, _>::err(self.$name()),)?)*];
                parsed.into_iter().flatten().chain(self.further_complaints()).collect()
            }

            $($(
                #[doc = $short]
                pub fn $name(&self) -> Result<$parsed, Failure> {
                    ($parser)(self.$name.as_str()).ok_or_else(|| malformed(stringify!($name), &self.$name, $expected))
                }
            )?)*
        }
    };
}

pub(super) use parameters;
