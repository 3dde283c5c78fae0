//! The administrator's commands, and the agent as the cluster's tools see it.

mod addresses;
mod convert;
mod history;
mod monitoring;
mod packaging;
mod planned_move;
mod privileges;
mod reinit;
mod report;
mod saved_cib;
mod warnings;
