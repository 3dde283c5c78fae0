//! What the actions do for two sites. Without the parameter `other_site`, every function here returns at once.

pub(crate) mod adoption;
pub(crate) mod guard;
pub(crate) mod notes;
pub(crate) mod upkeep;
pub(crate) mod upstream;
