//! The agent's meta-data, and the version in its packages.

use std::process::Command;

/// Names of the child elements, in their order.
fn children(node: roxmltree::Node<'_, '_>) -> String {
    let elements = node.children().filter(roxmltree::Node::is_element);
    elements.map(|child| child.tag_name().name().to_owned()).collect::<Vec<_>>().join(" ")
}

/// What `ra-api.rng` of OCF 1.1 asks for, in words of our own.
#[test]
fn the_meta_data_has_the_shape_that_ocf_1_1_asks_for() {
    let output = Command::new(env!("CARGO_BIN_EXE_pgbaton")).args(["ocf", "meta-data"]).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let options = roxmltree::ParsingOptions { allow_dtd: true, ..Default::default() };
    let document = roxmltree::Document::parse_with_options(&text, options).unwrap();
    assert_eq!(children(document.root_element()), "version longdesc shortdesc parameters actions");
    for node in document.descendants().filter(roxmltree::Node::is_element) {
        let attributes: Vec<_> = node.attributes().map(|attribute| attribute.name()).collect();
        let allowed: &[&str] = match node.tag_name().name() {
            "resource-agent" => &["name", "version"],
            "parameter" => &["name", "unique", "required", "reloadable"],
            "longdesc" | "shortdesc" => &["lang"],
            "content" => &["type", "default"],
            "action" => &["name", "timeout", "interval", "depth", "role"],
            "version" | "parameters" | "actions" => &[],
            other => panic!("element {other}"),
        };
        assert!(attributes.iter().all(|name| allowed.contains(name)), "{node:?}");
        match node.tag_name().name() {
            "parameter" => assert_eq!(children(node), "longdesc shortdesc content"),
            "content" => assert!(["boolean", "string", "integer"].contains(&node.attribute("type").unwrap())),
            "action" => assert!(node.attribute("timeout").unwrap().ends_with('s')),
            _ => {}
        }
    }
}

#[test]
fn the_version_names_the_release_and_the_build() {
    let output = Command::new(env!("CARGO_BIN_EXE_pgbaton")).arg("--version").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let (release, build) = text.trim_end().split_once('+').unwrap();
    assert_eq!(release, concat!("pgbaton ", env!("CARGO_PKG_VERSION")));
    assert!(build.len() == 8 && build.chars().all(|digit| digit.is_ascii_hexdigit()), "{text}");
}

#[test]
fn the_packages_have_the_programs_version() {
    let version = env!("CARGO_PKG_VERSION");
    assert!(include_str!("../../packaging/debian/changelog").starts_with(&format!("pgbaton ({version}-")));
    assert!(
        include_str!("../../packaging/rpm/resource-agents-pgbaton.spec")
            .contains(&format!("Version:        {version}\n"))
    );
}
