//! Compares the throughput of KMIP's Get with PyKMIP's server, and times Locate among many objects.
//!
//! Configure it with `BENCH_SECONDS` (per measurement), `BENCH_ROUNDS` and `KMIP_OBJECTS`. With
//! 100,000 objects or more, a missed threshold fails the run.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use benches::cluster::env_or;
use benches::pykmip::PyKmipServer;
use benches::report::{Spread, report_thresholds};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::kmip::requests::{self, ENCRYPT_DECRYPT, Operation};
use chaos_tests::kmip::{self, Connection, Identity};
use futures_util::future::join_all;
use ttlv::{Item, tag};

const CONNECTIONS: usize = 16;
const FULL_SIZE_OBJECTS: usize = 100_000;
const LOCATES: usize = 200;

/// A connection, and the key that it gets.
struct Client {
    connection: Connection,
    id: String,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let addresses: Vec<_> = cluster.nodes.iter().filter_map(|it| it.kmip_address.clone()).collect();
    let identity = Identity::of_dev_cluster(&cluster.ca).expect("`dev` wrote the files");
    let server = PyKmipServer::start(&cluster.ca).await;
    let mut ours = connect(&identity, &addresses).await;
    let mut theirs = connect(&server.identity, std::slice::from_ref(&server.address)).await;

    let mut rates = Vec::new();
    for _ in 0..env_or("BENCH_ROUNDS", 1) {
        rates.push((get_rate(&mut ours).await, get_rate(&mut theirs).await));
    }
    let spread = |figure: fn(&(f64, f64)) -> f64| Spread::of(rates.iter().map(figure));
    let ratio = spread(|(ours, theirs)| ours / theirs);
    println!("FIGURE Get/s on three nodes = {}", spread(|it| it.0).format(0));
    println!("FIGURE Get/s on PyKMIP's server = {}", spread(|it| it.1).format(0));
    println!("FIGURE Get/s, ratio = {}", ratio.format(1));

    let objects = env_or("KMIP_OBJECTS", 160);
    create_objects(&mut ours, objects).await;
    let locate = time_locates(&mut ours, objects).await;
    println!("FIGURE Locate by name: ms = {}", locate.format(2));
    let thresholds = [
        ("Get: at least 10 times PyKMIP's rate", ratio.median >= 10.0),
        ("Locate: under 50 ms", locate.max < 50.0),
    ];
    report_thresholds(&thresholds, objects >= FULL_SIZE_OBJECTS)
}

async fn call(connection: &mut Connection, operation: Operation) -> Item {
    connection
        .call(operation)
        .await
        .expect("no faults are injected")
        .expect("the operation is valid")
}

/// Spreads the connections over the addresses.
async fn connect(identity: &Identity, addresses: &[String]) -> Vec<Client> {
    let mut clients = Vec::new();
    for address in addresses.iter().cycle().take(CONNECTIONS) {
        let mut connection = identity.connect(address).await.expect("the server listens");
        let created =
            call(&mut connection, requests::create([requests::usage_mask(ENCRYPT_DECRYPT)])).await;
        let id =
            kmip::text(&created, tag::UNIQUE_IDENTIFIER).expect("Create returns one").to_owned();
        clients.push(Client { connection, id });
    }
    clients
}

async fn get_rate(clients: &mut [Client]) -> f64 {
    let start = Instant::now();
    let duration = Duration::from_secs_f64(env_or("BENCH_SECONDS", 0.5));
    let counts = join_all(clients.iter_mut().map(async |Client { connection, id }| {
        let mut count = 0.0;
        while start.elapsed() < duration {
            let object = call(connection, requests::get(Some(id))).await;
            assert_eq!(kmip::bytes(&object, tag::KEY_MATERIAL).map(<[u8]>::len), Some(32));
            count += 1.0;
        }
        count
    }));
    counts.await.iter().sum::<f64>() / start.elapsed().as_secs_f64()
}

fn name(number: usize) -> Item {
    requests::name(&format!("volume {number}"))
}

async fn create_objects(clients: &mut [Client], objects: usize) {
    let create = async |(first, client): (usize, &mut Client)| {
        for number in (first..objects).step_by(CONNECTIONS) {
            call(&mut client.connection, requests::create([name(number)])).await;
            if (number + 1).is_multiple_of(10_000) {
                eprintln!("created {} of {objects} objects", number + 1);
            }
        }
    };
    join_all(clients.iter_mut().enumerate().map(create)).await;
}

/// Returns the milliseconds for one Locate at a time, through each node in turn.
async fn time_locates(clients: &mut [Client], objects: usize) -> Spread {
    let mut times = Vec::new();
    for step in 0..LOCATES {
        let start = Instant::now();
        let operation = requests::locate([name(step * objects / LOCATES)]);
        let found = call(&mut clients[step % CONNECTIONS].connection, operation).await;
        times.push(start.elapsed().as_secs_f64() * 1e3);
        assert_eq!(found.all(tag::UNIQUE_IDENTIFIER).count(), 1);
    }
    Spread::of(times)
}
