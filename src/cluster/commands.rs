//! The commands that exit reasons offer to an administrator.

use super::{Cluster, ledger, record};
use crate::policy::election::words::Commands;
use crate::types::{NodeName, Position, Stored};

impl Commands for Cluster {
    fn give_up(&self, node: &NodeName, until: Position) -> String {
        ledger::way_to_give_up(self, node, until)
    }

    fn reinstate(&self, node: &NodeName) -> String {
        ledger::way_to_take_back(self, node)
    }

    fn remove(&self, entry: &Stored) -> String {
        ledger::way_to_remove(self, entry)
    }

    fn remove_record(&self) -> String {
        record::way_to_remove_record(self)
    }
}
