//! The reactor on the real kernel: files, sockets, timers, other threads and cancelled operations.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod readiness;

use std::cell::{Cell, RefCell};
use std::fs::OpenOptions;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::OpenOptionsExt as _;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use futures::future::{join_all, select};
use rustix::time::{ClockId, clock_gettime};
use thalweg_reactor::queue::bounded;
use thalweg_reactor::{
    ALIGNMENT_BYTES, AlignedBuffer, File, Listener, Stream, Thread, choose_backend, poll_before_sleep, sleep, spawn,
    unblock, within, yield_now,
};

/// The limit on waits that should end at once.
const TIMEOUT: Duration = Duration::from_secs(20);

fn run<T: 'static>(future: impl Future<Output = T> + 'static) -> std::io::Result<T> {
    choose_backend(crate::DEMAND)?;
    thalweg_reactor::run(future)
}

fn spawn_thread<F: Future<Output: Send + 'static> + 'static>(
    name: &str,
    make: impl FnOnce() -> F + Send + 'static,
) -> std::io::Result<Thread<F::Output>> {
    choose_backend(crate::DEMAND)?;
    thalweg_reactor::spawn_thread(name, None, make)
}

fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap()
}

fn connect(address: std::net::SocketAddr) -> TcpStream {
    let client = TcpStream::connect(address).unwrap();
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    client.set_write_timeout(Some(TIMEOUT)).unwrap();
    client
}

/// Both ends of a connection.
fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = connect(listener.local_addr().unwrap());
    (client, listener.accept().unwrap().0)
}

fn pattern(len: usize) -> Bytes {
    (0..len).map(|at| (at * 31 % 251) as u8).collect()
}

#[test]
fn spawn_polls_a_task_at_once_and_yield_runs_the_others() {
    let order = run(async {
        let order = Rc::new(RefCell::new(Vec::new()));
        for name in ["a", "b"] {
            let order = Rc::clone(&order);
            spawn(async move {
                order.borrow_mut().push(format!("{name} begins"));
                yield_now().await;
                order.borrow_mut().push(format!("{name} goes on"));
            })
            .detach();
            yield_now().await;
        }
        yield_now().await;
        order.take()
    });
    assert_eq!(order.unwrap(), ["a begins", "a goes on", "b begins", "b goes on"]);
}

#[test]
fn timers_fire_in_order_and_within_times_out() {
    let (order, waited, limited) = run(async {
        let began = Instant::now();
        let order = Rc::new(RefCell::new(Vec::new()));
        let sleepers = [30_u64, 10, 20].map(|time| {
            let order = Rc::clone(&order);
            async move {
                sleep(Duration::from_millis(time)).await;
                order.borrow_mut().push(time);
            }
        });
        join_all(sleepers).await;
        let waited = began.elapsed();
        let never = within(Duration::from_millis(5), std::future::pending::<()>()).await;
        let now = within(Duration::ZERO, async { 7 }).await;
        (order.take(), waited, (never, now))
    })
    .unwrap();
    assert_eq!(order, [10, 20, 30]);
    assert!(waited >= Duration::from_millis(30), "{waited:?}");
    assert_eq!(limited, (None, Some(7)));
}

#[test]
fn a_reactor_with_nothing_to_do_sleeps() {
    let used = || {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
        fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
    };
    let ticks = run(async move {
        let before = used();
        sleep(Duration::from_millis(300)).await;
        used() - before
    });
    assert!(ticks.unwrap() <= 3, "a busy loop would use 30 ticks");
}

#[test]
fn files_are_written_and_read_with_o_direct() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file");
    let content = pattern(3 * ALIGNMENT_BYTES);
    let expected = content.clone();
    let (read, past_end, len) = run(async move {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true);
        // Falls back to the page cache on a file system without O_DIRECT.
        let direct = options.clone().custom_flags(libc::O_DIRECT | libc::O_DSYNC).open(&path);
        let file = File::new(direct.or_else(|_| options.create(true).create_new(false).open(&path)).unwrap());
        let mut buffer = AlignedBuffer::for_writing(content.len());
        buffer.as_mut_slice().copy_from_slice(&content);
        let (written, buffer) = file.write_at(0, buffer, 0).await;
        assert_eq!(written.unwrap(), content.len());
        let (written, _) = file.write_at(ALIGNMENT_BYTES as u64, buffer, 2 * ALIGNMENT_BYTES).await;
        assert_eq!(written.unwrap(), ALIGNMENT_BYTES, "only the buffer's last page is written");
        file.fdatasync().await.unwrap();
        let read = file.read_at(0, 1 << 20).await.unwrap();
        let past_end = file.read_at(1 << 20, 1).await.unwrap();
        let len = file.len().unwrap();
        file.truncate(10).await.unwrap();
        assert_eq!(file.len().unwrap(), 10);
        (Bytes::from_owner(read), past_end.len(), len)
    })
    .unwrap();
    assert_eq!(len as usize, 4 * ALIGNMENT_BYTES);
    assert_eq!(past_end, 0);
    assert!(read[..expected.len()] == expected[..]);
    assert!(read[expected.len()..] == expected[2 * ALIGNMENT_BYTES..]);
}

#[test]
fn large_messages_of_many_pieces_go_through_a_small_socket() {
    let (client, server) = pair();
    let sent: Vec<Bytes> = (0..3000_usize).map(|piece| pattern(piece % 7 * 1000)).collect();
    let expected = sent.concat();
    let length = expected.len();
    let reading = std::thread::spawn(move || {
        let mut client = client;
        let mut received = Vec::new();
        client.write_all(b"go").unwrap();
        std::io::Read::by_ref(&mut client).take(length as u64).read_to_end(&mut received).unwrap();
        client.write_all(&received).unwrap();
        received
    });
    let echoed = run(async move {
        let stream = Stream::new(server);
        let (got, buffer) = stream.receive(BytesMut::with_capacity(100), 100, false).await;
        assert_eq!((got.unwrap(), &buffer[..]), (2, &b"go"[..]));
        stream.send(sent).await.unwrap();
        // `whole` waits for all of it, and takes no more.
        let mut buffer = BytesMut::new();
        while buffer.len() < length {
            let room = (length - buffer.len()).min(1 << 20);
            buffer.reserve(room + 10);
            let (got, back) = stream.receive(buffer, room, true).await;
            assert_eq!(got.unwrap(), room);
            buffer = back;
        }
        buffer.reserve(1);
        let (got, buffer) = stream.receive(buffer, 1, false).await;
        assert_eq!(got.unwrap(), 0, "the client has closed");
        buffer
    })
    .unwrap();
    assert!(reading.join().unwrap() == expected);
    assert!(echoed == expected);
}

#[test]
fn a_send_takes_larger_portions_while_no_other_task_runs() {
    let portions = |is_alone: bool| {
        let (mut client, server) = pair();
        let reading = std::thread::spawn(move || std::io::copy(&mut client, &mut std::io::sink()).unwrap());
        let portions = run(async move {
            let (portions, is_over) = (Cell::new(0), Rc::new(Cell::new(is_alone)));
            let ends = Rc::clone(&is_over);
            let other = spawn(async move {
                while !ends.get() {
                    yield_now().await;
                }
            });
            let stream = Stream::new(server);
            let mut sending = std::pin::pin!(stream.send(vec![pattern(4 << 20)]));
            // Each portion wakes the task once.
            let counted = std::future::poll_fn(|context| {
                portions.update(|portions| portions + 1);
                sending.as_mut().poll(context)
            });
            counted.await.unwrap();
            is_over.set(true);
            other.await;
            portions.get() - 1
        });
        assert_eq!(reading.join().unwrap(), 4 << 20);
        portions.unwrap()
    };
    assert_eq!((portions(true), portions(false)), (5, 16));
}

#[test]
fn a_full_socket_is_not_writable_because_its_peer_has_finished_sending() {
    let (client, server) = pair();
    client.shutdown(std::net::Shutdown::Write).unwrap();
    run(async move {
        let stream = Stream::new(server);
        let mut outgoing = thalweg_reactor::Outgoing::new(vec![pattern(1 << 20); 256]);
        while thalweg_reactor::within(Duration::from_millis(100), stream.writable()).await.is_some() {
            let sent_before = outgoing.sent_bytes();
            stream.offer(&mut outgoing).await.unwrap();
            assert!(outgoing.sent_bytes() > sent_before);
        }

        drop(client);
        assert!(stream.writable().await.is_err());
    })
    .unwrap();
}

#[test]
fn a_dropped_receive_is_cancelled_and_consumes_no_data() {
    let (mut client, server) = pair();
    run(async move {
        let stream = Stream::new(server);
        for _ in 0..1000 {
            let receive = stream.receive(BytesMut::with_capacity(4096), 4096, true);
            drop(select(Box::pin(receive), Box::pin(yield_now())).await);
        }
        sleep(Duration::from_millis(20)).await; // lets the cancellations complete
        client.write_all(b"hello").unwrap();
        let (got, buffer) = stream.receive(BytesMut::with_capacity(4096), 4096, false).await;
        assert_eq!((got.unwrap(), &buffer[..]), (5, &b"hello"[..]));
    })
    .unwrap();
}

#[test]
fn the_end_of_a_reactor_drops_its_tasks_and_closes_their_sockets() {
    let (mut client, server) = pair();
    let dropped = Rc::new(Cell::new(0));
    let counted = Rc::clone(&dropped);
    struct Guard(Rc<Cell<u32>>);
    impl Drop for Guard {
        fn drop(&mut self) {
            self.0.set(self.0.get() + 1);
        }
    }
    run(async move {
        for _ in 0..10 {
            let (guard, stream) = (Guard(Rc::clone(&counted)), Stream::new(server.try_clone().unwrap()));
            spawn(async move {
                let _guard = guard;
                let _ = stream.receive(BytesMut::with_capacity(64), 64, false).await;
            })
            .detach();
        }
    })
    .unwrap();
    assert_eq!(dropped.get(), 10);
    assert_eq!(client.read(&mut [0]).unwrap(), 0, "the last descriptor is closed");
}

#[test]
fn connections_are_accepted_here_and_served_on_another_thread() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (mut to, mut from) = bounded::<TcpStream>(4);
    let serving = spawn_thread("serving", move || async move {
        let mut served = 0;
        while let Some(socket) = from.receive().await {
            let stream = Stream::new(socket);
            let (got, buffer) = stream.receive(BytesMut::with_capacity(64), 5, true).await;
            assert_eq!(got.unwrap(), 5);
            stream.send(vec![buffer.freeze(), Bytes::from_static(b"!")]).await.unwrap();
            served += 1;
        }
        served
    })
    .unwrap();
    let accepting = spawn_thread("accepting", move || async move {
        let listener = Listener::new(listener).unwrap();
        for _ in 0..20 {
            assert!(to.try_send(listener.accept().await.unwrap()).is_ok());
        }
    })
    .unwrap();
    for _ in 0..20 {
        let mut client = connect(address);
        client.write_all(b"hello").unwrap();
        let mut response = String::new();
        client.read_to_string(&mut response).unwrap();
        assert_eq!(response, "hello!");
    }
    accepting.join().unwrap();
    assert_eq!(serving.join().unwrap(), 20);
}

/// Both queues empty and fill thousands of times. One lost wake-up fails the test.
#[test]
fn no_wake_up_between_two_cores_is_lost() {
    const COUNT: u64 = 200_000;
    let (mut request_sender, mut requests) = bounded::<u64>(8);
    let (mut response_sender, mut responses) = bounded::<u64>(8);
    let echo = spawn_thread("echo", move || async move {
        while let Some(value) = requests.receive().await {
            while response_sender.try_send(value).is_err() {
                std::future::poll_fn(|context| response_sender.poll_room(context)).await;
            }
        }
    })
    .unwrap();
    let requester = spawn_thread("asking", move || async move {
        let (mut sent, mut received) = (0, 0);
        while received < COUNT {
            while sent < COUNT && request_sender.try_send(sent).is_ok() {
                sent += 1;
                if sent % 1000 == 0 {
                    break; // now and then with the queue half full
                }
            }
            let began = Instant::now();
            assert_eq!(within(TIMEOUT, responses.receive()).await, Some(Some(received)));
            // The timeout's own timer would also wake the receiver, and hide a lost wake-up.
            assert!(began.elapsed() < TIMEOUT / 2, "a wake-up was lost");
            received += 1;
        }
    })
    .unwrap();
    requester.join().unwrap();
    echo.join().unwrap();
}

#[test]
fn blocking_work_leaves_the_core_free() {
    let (release, released) = std::sync::mpsc::channel();
    let ended = run(async move {
        let blocked = spawn(unblock(move || released.recv_timeout(TIMEOUT)));
        for _ in 0..2 {
            sleep(Duration::from_millis(5)).await;
        }
        release.send(()).unwrap();
        blocked.await
    });
    assert_eq!(ended.unwrap(), Ok(()), "the blocking work stalled the core");
}

#[test]
fn more_operations_than_the_ring_has_room_for() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file");
    std::fs::write(&path, pattern(1 << 20)).unwrap();
    let read = run(async move {
        let file = File::new(std::fs::File::open(&path).unwrap());
        let reads = (0..5000_u64).map(|at| {
            let file = file.clone();
            async move { file.read_at(at % 256 * 4096, 4096).await.unwrap().len() }
        });
        join_all(reads).await.into_iter().sum::<usize>()
    });
    assert_eq!(read.unwrap(), 5000 * 4096);
}

#[test]
fn a_dropped_accept_closes_its_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let mut client = run(async move {
        let listener = Listener::new(listener).unwrap();
        let accept = listener.accept();
        // The accept is submitted and completes, but is dropped before it is polled again.
        let mut accept = Box::pin(accept);
        assert!(futures::poll!(accept.as_mut()).is_pending());
        sleep(Duration::from_millis(1)).await;
        let client = connect(address);
        sleep(Duration::from_millis(20)).await;
        drop(accept);
        client
    })
    .unwrap();
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
}

#[test]
fn connect_succeeds_on_an_open_port_and_is_refused_on_a_closed_one() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let accepted = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut received = [0; 5];
        stream.read_exact(&mut received).unwrap();
        received
    });
    run(async move {
        let stream = within(TIMEOUT, Stream::connect(address)).await.unwrap().unwrap();
        stream.send(vec![Bytes::from_static(b"hello")]).await.unwrap();
    })
    .unwrap();
    assert_eq!(&accepted.join().unwrap(), b"hello");
    // The listener is gone with its thread.
    let refused = run(async move { within(TIMEOUT, Stream::connect(address)).await.unwrap().err() }).unwrap();
    assert_eq!(refused.unwrap().kind(), std::io::ErrorKind::ConnectionRefused);
}

#[test]
fn connect_supports_ipv6_and_can_be_cancelled() {
    if let Ok(listener) = TcpListener::bind("[::1]:0") {
        let address = listener.local_addr().unwrap();
        run(async move { within(TIMEOUT, Stream::connect(address)).await.unwrap().unwrap() }).unwrap();
        assert!(listener.accept().is_ok());
    } else {
        println!("this host has no IPv6: only cancellation is tested");
    }

    // A listener with a full queue answers no further attempt.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let is_cancelled = run(async move {
        for _ in 0..10_000 {
            match within(Duration::from_millis(50), Stream::connect(address)).await {
                Some(connected) => drop(connected.unwrap()),
                None => return true,
            }
        }
        false
    });
    assert!(is_cancelled.unwrap());
}

#[test]
fn a_polling_reactor_misses_no_event_and_eventually_sleeps() {
    const POLL_TIME: Duration = Duration::from_millis(20);
    let file = tempfile::tempfile().unwrap();
    file.set_len(8192).unwrap();
    let (busy, idle) = run(async move {
        poll_before_sleep(POLL_TIME);
        let file = File::new(file);
        let began = cpu_time();
        for _ in 0..100 {
            assert_eq!(file.read_at(0, 8192).await.unwrap().len(), 8192);
            sleep(Duration::from_micros(500)).await;
            assert_eq!(unblock(|| 1).await, 1);
        }
        let busy = cpu_time() - began;
        sleep(20 * POLL_TIME).await;
        (busy, cpu_time() - began - busy)
    })
    .unwrap();
    assert!(busy > Duration::from_millis(5), "the reactor did not poll during 50 ms of waiting: {busy:?}");
    assert!(idle < 5 * POLL_TIME, "{idle:?}");
}
