//! What an action does when a fact is unavailable: it logs why, and continues with a value given by the caller.

use crate::survey::node::Fact;

pub trait Fallback<T> {
    /// The fact, or `None` after a warning.
    fn known(self) -> Option<T>;

    /// The fact, or `instead` after a warning.
    fn or_warn(self, instead: T) -> T;
}

impl<T> Fallback<T> for Fact<T> {
    fn known(self) -> Option<T> {
        self.map_err(|unknown| log::warn!("{unknown}")).ok()
    }

    fn or_warn(self, instead: T) -> T {
        self.known().unwrap_or(instead)
    }
}
