//! The parameter `failover_priority`.

use std::collections::BTreeMap;

use super::node::NodeName;

/// Which nodes are preferred among equally advanced standbys, written as `srv1=3 srv2=2`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Priorities(BTreeMap<NodeName, u32>);

impl Priorities {
    /// 0 is refused: in Patroni it excludes a node, which here takes a constraint.
    pub fn parse(text: &str) -> Option<Self> {
        let entry = |word: &str| {
            let (node, number) = word.rsplit_once(['=', ':'])?;
            Some((node.parse().ok()?, number.parse().ok().filter(|number| *number > 0)?))
        };
        text.split([' ', '\t', ',', ';'])
            .filter(|word| !word.is_empty())
            .map(entry)
            .collect::<Option<_>>()
            .map(Priorities)
    }

    /// A node's priority. The highest is preferred.
    pub fn of(&self, node: &NodeName) -> u32 {
        self.0.get(node).copied().unwrap_or(1)
    }

    pub fn nodes(&self) -> impl Iterator<Item = &NodeName> {
        self.0.keys()
    }

    /// The priorities under which a node with more usable failover slots comes first.
    pub fn after_slots(mut self, slots: &BTreeMap<NodeName, u32>) -> Self {
        let highest = self.0.values().copied().max().unwrap_or(1);
        for (node, count) in slots {
            self.0.insert(node.clone(), self.of(node).saturating_add(count.saturating_mul(highest)));
        }
        self
    }

    /// The priorities under which these nodes come before all others.
    pub fn preferring<'a>(mut self, nodes: impl Iterator<Item = &'a NodeName>) -> Self {
        let highest = self.0.values().copied().max().unwrap_or(1);
        for node in nodes {
            self.0.insert(node.clone(), self.of(node).saturating_add(highest));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_not_listed_has_1() {
        let priorities = Priorities::parse("a=3, b:20;").unwrap();
        assert_eq!(["a", "b", "c"].map(|node| priorities.of(&node.parse().unwrap())), [3, 20, 1]);
        assert!(["a", "a=0", "a=-1", "=2", "a=high"].iter().all(|text| Priorities::parse(text).is_none()));
    }

    #[test]
    fn preferred_nodes_come_first_and_keep_their_order() {
        let [srv1, srv2, srv3]: [NodeName; 3] = ["srv1", "srv2", "srv3"].map(|name| name.parse().unwrap());
        let priorities = Priorities::parse("srv1=9 srv2=2").unwrap().preferring([&srv2, &srv3].into_iter());
        assert!(priorities.of(&srv2) > priorities.of(&srv3) && priorities.of(&srv3) > priorities.of(&srv1));
    }

    #[test]
    fn a_standby_with_the_logical_slots_comes_before_any_priority() {
        let [srv1, srv2, srv3]: [NodeName; 3] = ["srv1", "srv2", "srv3"].map(|name| name.parse().unwrap());
        let slots = BTreeMap::from([(srv1.clone(), 0), (srv2.clone(), 1), (srv3.clone(), 1)]);
        let priorities = Priorities::parse("srv1=9 srv2=2").unwrap().after_slots(&slots);
        assert!(priorities.of(&srv2) > priorities.of(&srv3) && priorities.of(&srv3) > priorities.of(&srv1));
    }
}
