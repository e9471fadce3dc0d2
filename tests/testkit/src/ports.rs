//! Free ports for brokers.

use std::collections::VecDeque;
use std::net::TcpListener;
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Mutex;

/// Below Linux's ephemeral range (32768 and up): a port from that range could become some client's own port while a
/// broker is down between `kill9` and `restart`, and the broker could not come back on it.
const PORT_MIN: u16 = 23_400;
const BLOCKS: u16 = 250;
const BLOCK_PORTS: u16 = 32;
/// A test program gives up its older blocks, so that it leaves some to the others.
const CLAIMS_MAX: usize = 64;

static CLAIMS: Mutex<VecDeque<Claim>> = Mutex::new(VecDeque::new());

/// A block of ports that no other test program takes, even while nothing listens on them.
struct Claim {
    block: u16,
    unused: Range<u16>,
    /// An abstract socket's name has one owner in a network namespace, and is free again when that process ends.
    _name: UnixDatagram,
}

impl Claim {
    /// The first free block after this one.
    fn after(block: u16) -> Self {
        (1..=BLOCKS).find_map(|step| Self::take((block + step) % BLOCKS)).expect("a free block of ports")
    }

    fn take(block: u16) -> Option<Self> {
        let name = SocketAddr::from_abstract_name(format!("thalweg-test-ports-{block}")).unwrap();
        let first = PORT_MIN + block * BLOCK_PORTS;
        Some(Self { block, unused: first..first + BLOCK_PORTS, _name: UnixDatagram::bind_addr(&name).ok()? })
    }
}

/// `N` consecutive ports of 127.0.0.1 that nothing listens on now, and that no other test gets.
pub fn free_ports<const N: usize>() -> [u16; N] {
    const { assert!(N <= BLOCK_PORTS as usize) };
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let mut candidates = (0..BLOCKS * BLOCK_PORTS).map(|_| next_ports());
    candidates.find(|ports| ports.iter().all(is_free)).expect("free ports from 23400 on")
}

fn next_ports<const N: usize>() -> [u16; N] {
    let mut claims = CLAIMS.lock().unwrap();
    if claims.back().is_none_or(|claim| claim.unused.len() < N) {
        let start = (std::process::id() % u32::from(BLOCKS)) as u16;
        let claim = Claim::after(claims.back().map_or(start, |claim| claim.block));
        claims.push_back(claim);
    }
    if claims.len() > CLAIMS_MAX {
        claims.pop_front();
    }

    let unused = &mut claims.back_mut().unwrap().unused;
    std::array::from_fn(|_| unused.next().unwrap())
}
