//! Reads the XML responses of S3 and STS. Namespaces are ignored, because servers differ in them.

use roxmltree::{Document, Node};

/// Parses a document. The parser rejects DTDs, so it expands no custom entities.
pub(crate) fn parse(body: &[u8]) -> Option<Document<'_>> {
    // A server sends whitespace to keep the connection open during a slow operation.
    Document::parse(str::from_utf8(body).ok()?.trim_start()).ok()
}

/// The first element called `name`, at any depth.
pub(crate) fn find<'a>(document: &'a Document<'a>, name: &str) -> Option<Node<'a, 'a>> {
    document.descendants().find(|node| node.tag_name().name() == name)
}

/// The text of the child element called `name`, unless it is missing or empty.
pub(crate) fn text<'a>(parent: Node<'a, 'a>, name: &str) -> Option<&'a str> {
    parent.children().find(|node| node.tag_name().name() == name)?.text()
}

/// Escapes the text of an element.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
