//! The resource that is to be converted, and what else in the CIB concerns that.

use crate::cluster::cib::Cib;
use crate::cluster::xml::Element;
use crate::operator::error::{Error, Exit};
use crate::policy::convert::{self, Agent};
use crate::policy::overview::definition::{Definition, Pairs};
use crate::types::{excerpt, is_true};

/// How the names of the shell agent's node attributes go on after `<resource>-`.
const SHELL_ATTRIBUTES: [&str; 5] = ["status", "data-status", "master-baseline", "xlog-loc", "receiver-status"];

/// A resource of another agent.
pub(super) struct Resource<'a> {
    pub(super) cib: &'a Cib,
    pub(super) agent: Agent,
    pub(super) definition: Definition,
    /// The parameters that it gets.
    pub(super) parameters: Pairs,
    primitive: &'a Element,
}

impl<'a> Resource<'a> {
    /// The named resource or the only one, if it can be converted.
    pub(super) fn find(cib: &'a Cib, named: Option<&str>) -> Result<Self, Error> {
        let mut all: Vec<_> = cib.root.all("primitive").into_iter().filter_map(|it| Self::of(cib, it)).collect();
        let names = all.iter().map(|it| it.definition.resource.as_str()).collect::<Vec<_>>().join(", ");
        all.retain(|it| named.is_none_or(|name| name == it.definition.resource || name == it.definition.clone));
        match (all.pop(), named) {
            (Some(one), _) if all.is_empty() => one.obstacle().map_or(Ok(one), |why| Err(Exit::Refused.because(why))),
            (Some(_), _) => Err(Exit::SeveralResources.because(format!("several can be converted: {names}; name one"))),
            (None, Some(name)) if !names.is_empty() => {
                Err(Exit::NoSuchResource.because(format!("cannot convert '{}'; name one of {names}", excerpt(name))))
            }
            (None, _) => Err(Exit::NoSuchResource.because("no resource uses pgsqlms or pgsql; nothing to convert")),
        }
    }

    fn of(cib: &'a Cib, primitive: &'a Element) -> Option<Self> {
        let agent = Agent::of(cib.template(primitive).unwrap_or(primitive).get("type"))?;
        let definition = cib.definition(primitive.get("id"))?;
        Some(Resource { cib, agent, parameters: convert::parameters(agent, &definition.values), definition, primitive })
    }

    /// Why no script would be right, with the cure.
    fn obstacle(&self) -> Option<String> {
        let Definition { resource, values, meta, .. } = &self.definition;
        let replicates = matches!(values.get("rep_mode").map(String::as_str), Some("sync" | "async"));
        let says = |name| meta.get(name).map(|value| is_true(value));
        let why = if self.agent == Agent::Shell && !replicates {
            "has neither rep_mode=sync nor async, and pgbaton needs replication; see pgbaton-setup(7)"
        } else if values.get("replication_slot_name").is_some_and(|name| !name.is_empty()) {
            "has replication_slot_name, and a new primary would lack those slots; remove it first, see pgbaton-setup(7)"
        } else if !self.is_plain() {
            "has a template, or parameters by rule, by reference or of several lines; define it plainly first"
        } else if self.cib.property("maintenance-mode").is_some_and(|mode| is_true(&mode))
            || says("maintenance") == Some(true)
            || says("is-managed") == Some(false)
        {
            "is in maintenance or unmanaged, so the result could not be checked; end that first"
        } else {
            let name = self.attribute_in_a_rule()?;
            &format!("sets the node attribute {name} for a rule, and pgbaton will not; replace that rule first")
        };
        Some(format!("{resource} {why}"))
    }

    /// Whether all parameters are the primitive's own, the same on all nodes, and printable.
    fn is_plain(&self) -> bool {
        let sets = self.primitive.at("instance_attributes");
        let own: Vec<_> = sets.iter().flat_map(|set| &set.children).collect();
        self.primitive.get("template").is_empty()
            && sets.iter().chain(&own).all(|it| it.tag != "rule" && it.get("id-ref").is_empty())
            && own.len() == self.definition.values.len()
            && !self.parameters.values().any(|value| value.contains(char::is_control))
    }

    fn attribute_in_a_rule(&self) -> Option<String> {
        let expressions = self.cib.root.all("expression");
        self.old_attributes().into_iter().find(|name| expressions.iter().any(|it| it.get("attribute") == name))
    }

    /// The node attributes that only the old agent maintains.
    pub(super) fn old_attributes(&self) -> Vec<String> {
        let endings = SHELL_ATTRIBUTES.iter().filter(|_| self.agent == Agent::Shell);
        endings.map(|ending| format!("{}-{ending}", self.definition.resource)).collect()
    }

    /// The mandatory orders that stop an address after the demotion. Those of anything else may have to stay so.
    pub(super) fn address_orders(&self) -> Vec<&Element> {
        let is_address = |primitive: &&Element| matches!(primitive.get("type"), "IPaddr" | "IPaddr2" | "IPv6addr");
        let mut orders = self.cib.root.all("rsc_order");
        orders.retain(|order| {
            ["first", "first-action", "then-action"].map(|name| order.get(name))
                == [self.definition.clone.as_str(), "demote", "stop"]
                && matches!(order.get("kind"), "" | "Mandatory")
                && order.get("score") != "0"
                && self.cib.outermost(order.get("then")).is_some_and(|it| it.all("primitive").iter().all(is_address))
        });
        orders
    }

    /// The operations that pgbaton has no action for. crmsh would refuse the definition with them.
    pub(super) fn unknown_operations(&self) -> Vec<&Element> {
        let mut operations = self.primitive.at("operations/op");
        operations.retain(|op| matches!(op.get("name"), "reload" | "status" | "methods"));
        operations
    }
}
