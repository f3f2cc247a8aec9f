//! Retries audit log reads on other nodes.
//!
//! A node responds with 500 if it lacks the requested records, because it is new, found corruption,
//! or has a small disk. Another node may still have them.

use client::{Client, Error};
use wire::Code;

const MISSING_LEAVES_HINT: &str = "the nodes that were tried may lack these leaves: check `audit status`, and pass the other \
     nodes with --addr";

pub(crate) async fn read_from_any_node<T>(
    client: &Client,
    read: impl AsyncFn(&Client) -> Result<T, Error>,
) -> Result<T, Error> {
    let mut response = read(client).await;
    let mut nodes = 0..client.addresses().len();
    while let Err(Error::Problem(problem)) = &mut response
        && problem.code == Code::Internal
    {
        let Some(node) = nodes.next() else {
            problem.detail.get_or_insert_with(|| MISSING_LEAVES_HINT.into());
            break;
        };
        response = read(&client.starting_at(node)).await;
    }
    response
}
