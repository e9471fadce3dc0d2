//! The metadata generation that a lane announces. A peer drops the controller's messages on a lane of an earlier one.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use thalweg_cluster::controller::recovery::{Lineage, MetadataHost as _};
use thalweg_cluster::peer::handshake::{self, Answer, Call, Facts, PREFIX_BYTES};
use thalweg_model::metadata::Generation;

use super::*;

/// Accepts the next connection, and reads its handshake without answering.
fn next_call(listener: &TcpListener) -> (TcpStream, Call) {
    let mut called = None;
    eventually("the node calls", || {
        called = listener.accept().ok().and_then(|(mut stream, _)| {
            stream.set_read_timeout(Some(PATIENCE)).unwrap();
            let mut prefix = [0; PREFIX_BYTES];
            stream.read_exact(&mut prefix).ok()?;
            let (len, checksum) = handshake::prefix(prefix).unwrap();
            let mut text = vec![0; len];
            stream.read_exact(&mut text).ok()?;
            Some((stream, handshake::decode(&text, checksum).unwrap()))
        });
        called.is_some()
    });
    called.unwrap()
}

#[test]
fn a_lane_whose_handshake_spans_a_rejoin_announces_the_recovered_generation() {
    let node = TestNode::start(1, "one", 1);
    let peer = bind(0);
    peer.set_nonblocking(true).unwrap();
    introduce(std::slice::from_ref(&node));
    node.shared.directory.set(BTreeMap::from([(NodeId(2), peer.local_addr().unwrap().to_string())]));
    let (mut stream, call) = next_call(&peer);
    assert!(call.facts.generation.is_first());

    let generation = Generation { date: 0, number: 1, node: 2 };
    node.on(0, move |core| async move {
        core.generations().adopt(Lineage { generation, ..Lineage::default() });
        core.announce_generation();
    });
    let welcome = Answer::Welcome(Facts { node: 2, generation, ..call.facts });
    // On a machine that stalls, the node may have given up on this connection already.
    let sent = stream.write_all(&handshake::encode(&welcome).unwrap()).and_then(|()| stream.read(&mut [0; 1]));
    assert_eq!(sent.unwrap_or(0), 0, "the node uses a connection of its earlier generation");
    eventually("the node announces its generation", || next_call(&peer).1.facts.generation == generation);
}
