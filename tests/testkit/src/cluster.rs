//! Several `thalwegd` processes on loopback that form one cluster.

use crate::{Broker, Options, free_ports};

/// Nodes 1, 2, 3, ...: `nodes[0]` is node 1.
#[derive(Debug)]
pub struct Cluster {
    pub nodes: Vec<Broker>,
    /// `thalweg.rpc.listener` of each.
    pub rpc: Vec<String>,
    options: Options,
    /// `controller.quorum.bootstrap.servers` of all.
    bootstrap: String,
}

impl Cluster {
    /// `N` nodes that found a cluster; returns when all are ready.
    pub fn start<const N: usize>(options: Options) -> Self {
        Self::start_with::<N>(options, |_| Vec::new())
    }

    /// The same with further settings for each node id, as `key=value`.
    pub fn start_with<const N: usize>(options: Options, more: impl Fn(usize) -> Vec<String>) -> Self {
        let mut cluster = Self::prepare::<N>(options);
        for (id, node) in (1..).zip(&mut cluster.nodes) {
            *node.options_mut() = node.options_mut().clone().settings(&more(id));
        }
        cluster.nodes.iter_mut().for_each(Broker::spawn);
        cluster.await_ready();
        cluster
    }

    /// The same with no process running yet.
    pub fn prepare<const N: usize>(options: Options) -> Self {
        let rpc = free_ports::<N>().iter().map(|port| format!("127.0.0.1:{port}")).collect();
        Self::prepare_at(rpc, options)
    }

    /// Like [`Self::prepare`], with a node for each of these values of `thalweg.rpc.listener`.
    pub fn prepare_at(rpc: Vec<String>, options: Options) -> Self {
        let bootstrap = rpc.join(",");
        let mut cluster = Self { nodes: Vec::new(), rpc: Vec::new(), options, bootstrap };
        rpc.into_iter().for_each(|address| cluster.add(address));
        cluster
    }

    /// One more node, with the same bootstrap servers; started by whoever asked for it.
    pub fn prepare_another(&mut self) -> &mut Broker {
        let [port] = free_ports();
        self.add(format!("127.0.0.1:{port}"));
        self.nodes.last_mut().unwrap()
    }

    fn add(&mut self, address: String) {
        let options = self
            .options
            .clone()
            .property("node.id", self.nodes.len() + 1)
            .property("thalweg.rpc.listener", &address)
            .property("controller.quorum.bootstrap.servers", &self.bootstrap);
        self.nodes.push(Broker::prepare(options));
        self.rpc.push(address);
    }

    /// Waits until all serve, and know each other.
    pub fn await_ready(&mut self) {
        for node in &mut self.nodes {
            node.await_ready().unwrap_or_else(|error| panic!("{error}"));
        }
        let count = self.nodes.len();
        self.nodes.iter().for_each(|node| node.await_brokers(count));
    }

    /// Kafka listeners of all nodes, as clients list them.
    pub fn bootstrap(&self) -> String {
        self.nodes.iter().map(Broker::bootstrap).collect::<Vec<_>>().join(",")
    }

    /// The node of this id.
    pub fn node(&mut self, id: impl TryInto<usize>) -> &mut Broker {
        &mut self.nodes[index_of(id)]
    }

    /// Like [`Self::node`], for reading.
    pub fn get(&self, id: impl TryInto<usize>) -> &Broker {
        &self.nodes[index_of(id)]
    }
}

fn index_of(id: impl TryInto<usize>) -> usize {
    id.try_into().ok().expect("a node id") - 1
}
