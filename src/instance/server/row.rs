//! One row of a query's result, read by column name.

use std::str::FromStr;

use postgres::{SimpleQueryMessage, SimpleQueryRow};

use crate::instance::psql;

/// What `psql` is told to print for null.
pub(super) const NULL: &str = "\x01";

/// The columns of a row with their names, as text; `None` for null.
#[derive(Clone, Debug)]
pub(in crate::instance) struct Row(Vec<(String, Option<String>)>);

impl Row {
    /// The rows of all statements of a query, in order.
    pub(super) fn all_of(messages: &[SimpleQueryMessage]) -> Vec<Row> {
        let rows = messages.iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => Some(Row::of(row)),
            _ => None,
        });
        rows.collect()
    }

    /// The rows of one statement as `psql` prints them, below a line with the names.
    pub(super) fn all_printed(text: &str) -> Vec<Row> {
        let column = |(name, value): (&str, &str)| (name.to_owned(), (value != NULL).then(|| value.to_owned()));
        psql::rows(text).into_iter().map(|columns| Row(columns.into_iter().map(column).collect())).collect()
    }

    fn of(row: &SimpleQueryRow) -> Row {
        let columns = row.columns().iter().enumerate();
        // Names in the shared catalogs may be in any encoding, and `get` panics on that.
        let text = |index| row.try_get(index).ok().flatten().map(str::to_owned);
        Row(columns.map(|(index, column)| (column.name().to_owned(), text(index))).collect())
    }

    /// A row for a test. Columns in `nulls` are null unless `values` has them.
    #[cfg(test)]
    pub(in crate::instance) fn with(values: &[(&str, &str)], nulls: &str) -> Row {
        let values = values.iter().map(|(name, value)| ((*name).to_owned(), Some((*value).to_owned())));
        Row(values.chain(nulls.split_whitespace().map(|name| (name.to_owned(), None))).collect())
    }

    /// The text of a column; `None` for null. A misspelled name fails the tests instead of passing for null.
    pub(in crate::instance) fn text(&self, name: &str) -> Option<&str> {
        let column = self.0.iter().find(|(column, _)| column == name);
        debug_assert!(column.is_some(), "the query has no column {name}");
        column?.1.as_deref()
    }

    /// The value of a column; `None` for null or for text that does not parse.
    pub(in crate::instance) fn get<T: FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)?.parse().ok()
    }

    /// The value of a boolean column; `None` for null.
    pub(in crate::instance) fn boolean(&self, name: &str) -> Option<bool> {
        self.text(name).map(|text| text == "t")
    }

    /// Whether a boolean column is true; null is not.
    pub(in crate::instance) fn is_true(&self, name: &str) -> bool {
        self.boolean(name) == Some(true)
    }

    /// The text of the only column.
    pub(in crate::instance) fn into_value(self) -> Option<String> {
        self.0.into_iter().next()?.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_read_by_name() {
        let row = Row::with(&[("pid", "7"), ("active", "t"), ("lost", "f")], "reason");
        assert_eq!(["pid", "active", "reason"].map(|name| row.get::<i32>(name)), [Some(7), None, None]);
        assert_eq!(["active", "lost", "reason"].map(|name| row.boolean(name)), [Some(true), Some(false), None]);
    }
}
