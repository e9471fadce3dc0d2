//! What `tc netem` does where the kernel has it: packets between hosts are late, overtake each other, get lost and come twice.
//!
//! Each host gets a second device, and a route over it to every other host. Behind these devices is this program, which carries packets
//! from one to another as [`Quality`] says. Clients reach the hosts as before.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use rustix::ioctl::{Opcode, Setter, ioctl};
use thalweg_testkit::Random;

/// Longer than a packet can be on these devices.
const PACKET_MAX_BYTES: usize = 2048;
/// Packets on their way; a real link has a queue with an end, too.
const PACKETS_MAX: usize = 20_000;
/// Where an IPv4 packet has the last byte of its destination, which is the number of a host.
const DESTINATION: usize = 19;

/// Of all links between hosts, in both directions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quality {
    pub(crate) delay: Duration,
    /// Up to so much more for each packet by itself, so that packets overtake each other.
    pub(crate) jitter: Duration,
    pub(crate) lost_percent: u64,
    pub(crate) twice_percent: u64,
}

impl Quality {
    /// Between data centers, over a link that is too full.
    pub(crate) const POOR: Self =
        Self { delay: Duration::from_millis(4), jitter: Duration::from_millis(8), lost_percent: 2, twice_percent: 1 };
}

/// Packets on their way: when they arrive, in which order they left, and at which host they arrive.
type Flying = BinaryHeap<Reverse<(Instant, u64, usize, Vec<u8>)>>;

struct Air {
    quality: Quality,
    /// Host 1 has the first one.
    devices: Vec<File>,
    flying: Mutex<Flying>,
    left: Condvar,
}

/// Devices for so many hosts, in the namespace that this runs in; whoever asks for them gives them to the hosts. They carry packets for
/// as long as this process lives.
pub(crate) fn devices(hosts: usize, quality: Quality) -> Vec<String> {
    let names: Vec<String> = (1..=hosts).map(|host| format!("air{host}")).collect();
    let devices = names.iter().map(|name| open(name)).collect();
    let air = Arc::new(Air { quality, devices, flying: Mutex::default(), left: Condvar::new() });
    for host in 1..=hosts {
        let air = Arc::clone(&air);
        std::thread::spawn(move || air.take_off(host));
    }
    std::thread::spawn(move || air.land());
    names
}

impl Air {
    /// Takes what a host sends, until its device is gone.
    fn take_off(&self, host: usize) {
        let (mut random, mut packet, mut number) = (Random(host as u64), [0; PACKET_MAX_BYTES], 0);
        while let Ok(length) = (&self.devices[host - 1]).read(&mut packet) {
            let is_ipv4 = length > DESTINATION && packet[0] >> 4 == 4;
            let to = usize::from(packet[DESTINATION]);
            if !is_ipv4 || !(1..=self.devices.len()).contains(&to) || random.below(100) < self.quality.lost_percent {
                continue;
            }
            for _ in 0..1 + usize::from(random.below(100) < self.quality.twice_percent) {
                number += 1;
                let jitter_us = random.below(1 + self.quality.jitter.as_micros() as u64);
                let lands = Instant::now() + self.quality.delay + Duration::from_micros(jitter_us);
                let mut flying = self.flying.lock().unwrap();
                if flying.len() < PACKETS_MAX {
                    flying.push(Reverse((lands, number, to, packet[..length].to_vec())));
                    self.left.notify_one();
                }
            }
        }
    }

    /// Gives packets to their hosts when it is time.
    fn land(&self) {
        let mut flying = self.flying.lock().unwrap();
        loop {
            let now = Instant::now();
            let due = flying.peek().map(|Reverse((lands, ..))| lands.saturating_duration_since(now));
            flying = match due {
                None => self.left.wait(flying).unwrap(),
                Some(wait) if !wait.is_zero() => self.left.wait_timeout(flying, wait).unwrap().0,
                Some(_) => {
                    let Reverse((.., to, packet)) = flying.pop().unwrap();
                    drop(flying);
                    // A device that is down takes nothing, as a cable that is out.
                    let _ = (&self.devices[to - 1]).write(&packet);
                    self.flying.lock().unwrap()
                }
            };
        }
    }
}

/// `struct ifreq` as TUNSETIFF reads it.
#[repr(C)]
struct Request {
    name: [u8; 16],
    flags: u16,
    rest: [u8; 22],
}

/// `TUNSETIFF`, `IFF_TUN | IFF_NO_PI`: IP packets as they are, and nothing before them.
const SET_DEVICE: Opcode = 0x4004_54ca;
const BARE_IP: u16 = 0x1001;

#[expect(unsafe_code, reason = "no safe call makes a TUN device")]
fn open(name: &str) -> File {
    let device = File::options().read(true).write(true).open("/dev/net/tun").expect("this test needs /dev/net/tun");
    let mut request = Request { name: [0; 16], flags: BARE_IP, rest: [0; 22] };
    request.name[..name.len()].copy_from_slice(name.as_bytes());
    // SAFETY: the kernel reads a `struct ifreq` of 40 bytes from the pointer it is given, as long as the call lasts, and that is what
    // `Request` is.
    unsafe { ioctl(&device, Setter::<SET_DEVICE, Request>::new(request)) }.expect("a TUN device");
    device
}
