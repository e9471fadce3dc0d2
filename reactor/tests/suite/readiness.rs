//! Behaviour that a ring has by nature, and that a back end on readiness must build.

use super::*;

async fn receive(stream: Stream, room: usize, whole: bool) -> BytesMut {
    let receive = stream.receive(BytesMut::with_capacity(room), room, whole);
    let (received, buffer) = within(TIMEOUT, receive).await.unwrap();
    assert_eq!(received.unwrap(), buffer.len());
    buffer
}

#[test]
fn a_whole_receive_is_short_only_at_the_end_of_the_stream() {
    let (mut client, server) = pair();
    run(async move {
        let stream = Stream::new(server);
        let first = spawn(receive(stream.clone(), 5, true));
        for part in [b"ab", b"cd", b"ef"] {
            client.write_all(part).unwrap();
            sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(first.await, "abcde");

        let second = spawn(receive(stream, 5, true));
        drop(client);
        assert_eq!(second.await, "f");
    })
    .unwrap();
}

#[test]
fn a_send_keeps_waiting_while_receives_on_its_socket_complete_or_are_dropped() {
    let (mut client, server) = pair();
    run(async move {
        let stream = Stream::new(server);
        let sender = stream.clone();
        let sending = spawn(async move { sender.send(vec![pattern(1 << 16); 512]).await });
        let receiving = spawn(receive(stream.clone(), 2, false));
        sleep(Duration::from_millis(20)).await;

        client.write_all(b"hi").unwrap();
        assert_eq!(receiving.await, "hi");
        assert_eq!(within(Duration::from_millis(5), receive(stream, 1, false)).await, None);

        let reading = spawn(unblock(move || std::io::copy(&mut client, &mut std::io::sink())));
        within(TIMEOUT, sending).await.unwrap().unwrap();
        assert_eq!(reading.await.unwrap(), 32 << 20);
    })
    .unwrap();
}

#[test]
fn a_socket_that_is_always_ready_still_yields() {
    let (mut client, server) = pair();
    client.write_all(&[7; 10]).unwrap();
    run(async move {
        let stream = Stream::new(server);
        for whole in [false, true] {
            let mut receiving = Box::pin(receive(stream.clone(), 1, whole));
            assert!(futures::poll!(&mut receiving).is_pending());
            assert_eq!(receiving.await.len(), 1);
        }
    })
    .unwrap();
}

#[test]
fn a_connection_leaves_by_a_duplicate_and_returns() {
    let (mut client, mut server) = pair();
    run(async move {
        for _ in 0..10 {
            let stream = Stream::new(server);
            let mut waiting = Box::pin(receive(stream.clone(), 1, false));
            assert!(futures::poll!(&mut waiting).is_pending());
            server = stream.into_inner().unwrap();
            drop(waiting);
            sleep(Duration::from_millis(2)).await;

            // This socket may get the closed descriptor's number, but none of its events.
            let (quiet, _peer) = pair();
            let quiet = Stream::new(quiet);
            client.write_all(b"x").unwrap();
            assert!(within(Duration::from_millis(5), quiet.readable(1)).await.is_none());

            let stream = Stream::new(server);
            assert_eq!(receive(stream.clone(), 1, false).await, "x");
            server = stream.into_inner().unwrap();
        }
    })
    .unwrap();
}

#[test]
fn readable_waits_for_its_count_of_bytes() {
    let (mut client, server) = pair();
    run(async move {
        let stream = Stream::new(server);
        let (received, buffer) = stream.receive_arrived(BytesMut::with_capacity(8), 8).await;
        assert_eq!(received.unwrap_err().kind(), std::io::ErrorKind::WouldBlock);

        client.write_all(b"ab").unwrap();
        let mut readable = Box::pin(stream.readable(4));
        assert!(within(Duration::from_millis(20), &mut readable).await.is_none());

        client.write_all(b"cd").unwrap();
        within(TIMEOUT, readable).await.unwrap().unwrap();
        assert_eq!(stream.receive_arrived(buffer, 8).await.1, "abcd");
    })
    .unwrap();
}

#[test]
fn a_sleep_can_be_shorter_than_a_millisecond() {
    run(async {
        // A stalling machine delays many attempts, but rounding would delay all.
        for _ in 0..5000 {
            let began = Instant::now();
            sleep(Duration::from_micros(200)).await;
            if began.elapsed() < Duration::from_millis(1) {
                return;
            }
        }
        panic!("every sleep took a millisecond");
    })
    .unwrap();
}

#[test]
fn a_polling_reactor_sees_its_sockets() {
    let (mut client, server) = pair();
    run(async move {
        poll_before_sleep(TIMEOUT);
        let began = Instant::now();
        std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(10));
            client.write_all(b"x").unwrap();
        });
        assert_eq!(receive(Stream::new(server), 1, false).await, "x");
        assert!(began.elapsed() < TIMEOUT, "only the end of the polling showed the byte");
    })
    .unwrap();
}

#[test]
fn each_file_operation_wakes_its_reactor_also_with_an_error() {
    let named = tempfile::NamedTempFile::new().unwrap();
    let read_only = File::new(std::fs::File::open(named.path()).unwrap());
    let writes = async move {
        for _ in 0..2000 {
            let (written, _) = read_only.write_at(0, AlignedBuffer::for_writing(ALIGNMENT_BYTES), 0).await;
            assert_eq!(written.unwrap_err().raw_os_error(), Some(libc::EBADF));
        }
    };
    assert!(run(within(3 * TIMEOUT, writes)).unwrap().is_some(), "a wake-up was lost");
}
