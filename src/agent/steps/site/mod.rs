//! What the actions do for two sites. Without the parameter `other_site`, every function here returns at once.

pub mod adoption;
pub mod guard;
pub mod notes;
pub mod upkeep;
pub mod upstream;
