//! Keeps the Attribute Index of each value while other values are deleted.
//!
//! An index is normally the value's position among those with its name. Once a deletion leaves a gap,
//! the indexes are stored in a further attribute, which KMIP clients do not see.

use model::Attribute;

const NAME: &str = "KMIP Indexes";

/// The indexes of the `count` values of the attribute `name`, in ascending order.
pub(crate) fn indexes_of(stored: &[Attribute], name: &str, count: usize) -> Vec<usize> {
    let parse =
        |list: &str| list.split(',').map(|index| index.parse().ok()).collect::<Option<Vec<_>>>();
    // The list is outdated if the values were replaced through another API.
    let listed = stored.iter().find_map(|attribute| list_for(attribute, name)).and_then(parse);
    listed
        .filter(|list| list.len() == count && list.is_sorted_by(|a, b| a < b))
        .unwrap_or_else(|| (0..count).collect())
}

/// Stores the indexes of the values of the attribute `name`, unless they equal their positions.
pub(crate) fn set_indexes(stored: &mut Vec<Attribute>, name: &str, indexes: &[usize]) {
    stored.retain(|attribute| list_for(attribute, name).is_none());
    if !indexes.iter().copied().eq(0..indexes.len()) {
        let list: Vec<_> = indexes.iter().map(usize::to_string).collect();
        stored.push(Attribute::text(NAME, format!("{} {name}", list.join(","))));
    }
}

fn list_for<'a>(attribute: &'a Attribute, name: &str) -> Option<&'a str> {
    let (list, listed_name) =
        attribute.value.text().filter(|_| attribute.name == NAME)?.split_once(' ')?;
    (listed_name == name).then_some(list)
}

#[test]
fn indexes_are_stored_only_while_they_have_a_gap() {
    let mut stored = Vec::new();
    set_indexes(&mut stored, "x-a b", &[1, 4]);
    assert_eq!(indexes_of(&stored, "x-a b", 2), [1, 4]);
    assert_eq!(indexes_of(&stored, "x-a", 2), [0, 1]);
    assert_eq!(indexes_of(&stored, "x-a b", 3), [0, 1, 2], "the list is outdated");
    set_indexes(&mut stored, "x-a b", &[0]);
    assert_eq!(stored, []);
}
