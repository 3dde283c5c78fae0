//! Pacemaker's XML as a tree that can be kept, changed and written again. Its meaning is all in elements and attributes.

use std::fmt;

use roxmltree::Document;

use super::text::{for_xml, is_true};

/// How deeply elements may be nested, as in libxml2.
const DEEPEST: usize = 256;

/// For a reader that keeps nothing. The depth is checked first, because the parser recurses.
pub fn xml_document(text: &str) -> Result<Document<'_>, String> {
    let deeper = |depth: usize, tag: &str| match tag.bytes().next() {
        Some(b'/') => Some(depth.saturating_sub(1)),
        Some(b'!' | b'?') => Some(depth),
        _ => Some(depth + usize::from(!tag.trim_end().ends_with("/>"))).filter(|depth| *depth <= DEEPEST),
    };
    text.split('<').skip(1).try_fold(0, deeper).ok_or(format!("elements are nested more than {DEEPEST} deep"))?;
    Document::parse(text.trim_start()).map_err(|error| error.to_string())
}

/// An element with everything below it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Element {
    /// Its tag.
    pub tag: String,
    attributes: Vec<(String, String)>,
    /// The elements directly below it.
    pub children: Vec<Element>,
}

impl Element {
    /// The root of a document; `None` if the text is no XML.
    pub fn parse(text: &str) -> Option<Self> {
        Self::read(text).ok()
    }

    /// The root of a document, or what is wrong with it.
    pub fn read(text: &str) -> Result<Self, String> {
        Ok(Self::copy_of(xml_document(text)?.root_element()))
    }

    fn copy_of(node: roxmltree::Node<'_, '_>) -> Self {
        Element {
            tag: node.tag_name().name().to_owned(),
            attributes: node.attributes().map(|it| (it.name().to_owned(), it.value().to_owned())).collect(),
            children: node.children().filter(roxmltree::Node::is_element).map(Self::copy_of).collect(),
        }
    }

    /// An element without children.
    pub fn new(tag: &str, attributes: &[(&str, &str)]) -> Self {
        let attributes = attributes.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        Element { tag: tag.to_owned(), attributes, children: Vec::new() }
    }

    /// Adds a child.
    pub fn with(mut self, child: Element) -> Self {
        self.children.push(child);
        self
    }

    pub fn with_all(mut self, children: impl IntoIterator<Item = Element>) -> Self {
        self.children.extend(children);
        self
    }

    /// The value of an attribute; empty if it is missing.
    pub fn get(&self, name: &str) -> &str {
        self.attributes.iter().find(|(found, _)| found == name).map_or("", |(_, value)| value)
    }

    /// All attributes, by name and value.
    pub fn attributes(&self) -> &[(String, String)] {
        &self.attributes
    }

    /// Whether an attribute is true.
    pub fn says(&self, name: &str) -> bool {
        is_true(self.get(name))
    }

    /// Sets an attribute.
    pub fn set(&mut self, name: &str, value: &str) {
        self.attributes.retain(|(found, _)| found != name);
        self.attributes.push((name.to_owned(), value.to_owned()));
    }

    /// The elements at a path like `configuration/nodes/node` below this one.
    pub fn at(&self, path: &str) -> Vec<&Element> {
        path.split('/').fold(vec![self], |found, tag| {
            found.into_iter().flat_map(|parent| &parent.children).filter(|child| child.tag == tag).collect()
        })
    }

    /// The elements with this tag at any depth, in the document's order.
    pub fn all(&self, tag: &str) -> Vec<&Element> {
        let mut found = if self.tag == tag { vec![self] } else { Vec::new() };
        self.children.iter().for_each(|child| found.append(&mut child.all(tag)));
        found
    }

    /// Lets `change` see this element and then every one below it.
    pub fn edit(&mut self, change: &mut dyn FnMut(&mut Element)) {
        change(self);
        self.children.iter_mut().for_each(|child| child.edit(change));
    }
}

/// On one line. With `{:#}` each element has a line of its own, and is indented.
impl fmt::Display for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_element(f, self, 0)
    }
}

fn write_element(f: &mut fmt::Formatter<'_>, element: &Element, depth: usize) -> fmt::Result {
    let (indent, end) = if f.alternate() { (depth, "\n") } else { (0, "") };
    write!(f, "{:indent$}<{}", "", element.tag)?;
    for (name, value) in &element.attributes {
        // A parser turns these into blanks, and Pacemaker would see a changed parameter.
        let value = for_xml(value).replace('\n', "&#10;").replace('\r', "&#13;").replace('\t', "&#9;");
        write!(f, " {name}=\"{value}\"")?;
    }
    if element.children.is_empty() {
        return write!(f, "/>{end}");
    }
    write!(f, ">{end}")?;
    element.children.iter().try_for_each(|child| write_element(f, child, depth + 1))?;
    write!(f, "{:indent$}</{}>{end}", "", element.tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_the_same() {
        let tree = Element::new("a", &[]).with(Element::new("b", &[("v", "<\"&\n\t'>")]).with(Element::new("b", &[])));
        assert_eq!(Element::parse(&tree.to_string()).as_ref(), Some(&tree));
        assert_eq!(Element::parse(&format!("{tree:#}")).as_ref(), Some(&tree));
        assert_eq!([tree.at("b").len(), tree.at("b/b").len(), tree.all("b").len(), tree.at("c").len()], [1, 1, 2, 0]);
    }

    #[test]
    fn endless_nesting_is_refused() {
        assert!(Element::read(&"<a>".repeat(100_000)).unwrap_err().contains("nested"));
        assert!(Element::read(&format!("<a>{}</a>", "<b/> <!-- c --><d></d>".repeat(1000))).is_ok());
    }
}
