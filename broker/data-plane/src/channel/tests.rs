//! Two ends of an encrypted connection over loopback.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::IoSlice;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_protocol::frame::FrameDecoder;
use klamm_storage::disk::OpenMode;
use klamm_storage::{Disk, FileDisk, FileRange};
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::*;
use crate::background::Priority;

/// Client and server, after their handshake.
async fn encrypted_pair() -> (Channel, Channel) {
    let rcgen::CertifiedKey { cert, signing_key } =
        rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("the name is valid");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(cert.der().clone()).expect("it is a certificate");
    let client = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let key = PrivateKeyDer::Pkcs8(signing_key.serialize_der().into());
    let server = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key)
        .expect("the key belongs to the certificate");

    let listener = TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    let name = ServerName::try_from("localhost").expect("it is a name");
    let connect = async {
        let stream = TcpStream::connect(address).await?;
        TlsConnector::from(Arc::new(client))
            .connect(name, stream)
            .await
    };
    let accept = async {
        let (stream, _) = listener.accept().await?;
        TlsAcceptor::from(Arc::new(server)).accept(stream).await
    };
    let (client, server) = tokio::try_join!(connect, accept).expect("both trust each other");
    let (client, client_session) = client.into_inner();
    let (server, server_session) = server.into_inner();
    (
        Channel::encrypted(client, client_session.into()),
        Channel::encrypted(server, server_session.into()),
    )
}

async fn plain_pair() -> (Channel, Channel) {
    let listener = TcpListener::bind("127.0.0.1:0").await;
    let listener = listener.expect("a port is free");
    let client = TcpStream::connect(listener.local_addr().expect("it is bound"));
    let (client, (server, _)) = tokio::try_join!(client, listener.accept()).expect("it listens");
    (client.into(), server.into())
}

fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime starts").block_on(test);
}

/// Bytes that differ at each position nearby.
fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|i| (i % 251) as u8).collect()
}

#[test]
fn data_arrives_in_order_however_much_is_sent_and_read_at_once() {
    run(async {
        // Around the sizes of TLS records, of what rustls buffers, and beyond a socket's buffer.
        for length in [1, 16_383, 16_385, 65_537, 5_000_000] {
            for read_bytes in [7, 16_384, 100_000] {
                if length / read_bytes > 100_000 {
                    continue;
                }
                let (client, mut server) = encrypted_pair().await;
                let sent = pattern(length);
                let receive = async {
                    let mut received = Vec::new();
                    let mut buffer = vec![0; read_bytes];
                    loop {
                        match server.reader.read(&mut buffer).await.expect("it is valid") {
                            0 => return received,
                            read => received.extend_from_slice(&buffer[..read]),
                        }
                    }
                };
                let send = async {
                    client.writer.write_all(&sent).await.expect("it is read");
                    assert!(!client.writer.has_unsent());
                    client.writer.shut_down().expect("it is open");
                };
                let ((), received) = tokio::join!(send, receive);
                assert!(received == sent, "{length} bytes in reads of {read_bytes}");
            }
        }
    });
}

/// Sends frames as connections do.
async fn send_frames(writer: &Writer, frames: &[Bytes]) {
    let with_length = |frame: &Bytes| {
        [
            (frame.len() as u32).to_be_bytes().to_vec().into(),
            frame.clone(),
        ]
    };
    let pieces = frames.iter().flat_map(with_length).map(Piece::from);
    send_pieces(writer, pieces.collect()).await;
}

async fn send_pieces(writer: &Writer, mut queue: VecDeque<Piece>) {
    while !queue.is_empty() {
        match writer.try_write_front(&queue, queue.iter().map(Piece::len).sum()) {
            Ok(written) => remove_front(&mut queue, written),
            Err(error) => {
                assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
                writer.writable().await.expect("it is open");
            }
        }
    }
    writer.write_all(&[]).await.expect("the rest is sent");
}

/// Receives frames as connections do. Also returns how often a worker has read.
async fn receive_frames(reader: &mut Reader, count: usize) -> (Vec<Bytes>, usize) {
    let mut decoder = FrameDecoder::new(usize::MAX);
    let mut frames = Vec::new();
    let mut by_workers = 0;
    while frames.len() < count {
        let arrival = poll_fn(|context| reader.poll_receive(context, &mut decoder)).await;
        match arrival.expect("it is valid") {
            Arrival::Read(bytes) => assert!(bytes > 0, "it is open"),
            Arrival::Bulk(bytes) => {
                let read = reader.receive_bulk(&mut decoder, bytes).await;
                by_workers += usize::from(read.expect("it is valid") > 0);
            }
        }
        frames.extend(std::iter::from_fn(|| {
            decoder.next_frame().expect("it is valid")
        }));
    }
    (frames, by_workers)
}

#[test]
fn small_and_large_frames_pass_in_both_directions_at_once_with_any_number_of_workers() {
    let sizes = [
        1, 900_000, 900_000, 900_000, 5_000_000, 7, 40_000, 200_000, 3, 3_000_000, 16_384, 9,
    ];
    let frames = sizes.map(|size| Bytes::from(pattern(size)));
    run(async {
        for (is_encrypted, threads) in [(true, 0), (true, 1), (true, 4), (false, 1), (false, 4)] {
            let workers = Rc::new(Workers::default());
            workers.resize(threads);
            let ends = match is_encrypted {
                true => encrypted_pair().await,
                false => plain_pair().await,
            };
            // Room for two buffers, so that some frames find none.
            let buffers = Rc::new(ReceiveBuffers::new(4 << 20));
            let mut one = ends.0.with_workers(&workers).with_buffers(&buffers);
            let mut other = ends.1.with_workers(&workers).with_buffers(&buffers);
            let ((), (), there, back) = tokio::join!(
                send_frames(&one.writer, &frames),
                send_frames(&other.writer, &frames),
                receive_frames(&mut other.reader, frames.len()),
                receive_frames(&mut one.reader, frames.len()),
            );
            let case = format!("encrypted: {is_encrypted}, {threads} workers");
            assert!(there.0 == frames && back.0 == frames, "{case}");
            assert!(threads > 0 || there.1 + back.1 == 0, "{case}");
        }
    });
}

#[test]
fn a_piece_is_sent_from_its_file_if_that_is_possible_and_otherwise_from_memory() {
    const POSITION: usize = 1_000;
    const LENGTH: usize = 5_000_000;
    let in_file = pattern(POSITION + LENGTH + 1);
    // The two differ only here, to show which one was sent.
    let in_memory = Bytes::from(vec![0; LENGTH]);
    let folder = tempfile::tempdir().expect("it is created");
    let open = || {
        let file = FileDisk::new().open(&folder.path().join("f"), OpenMode::Create);
        file.expect("it is opened")
    };
    let file = open();
    file.write_at(&mut [IoSlice::new(&in_file)], 0)
        .expect("it is written");
    let frame_from = |file| {
        let length = Bytes::from((LENGTH as u32).to_be_bytes().to_vec());
        let position = POSITION as u64;
        [
            length.into(),
            Piece::of_file(in_memory.clone(), FileRange { file, position }),
        ]
    };
    let closed = Arc::downgrade(&open());
    // The kernel refuses `sendfile` for it, as for some file systems.
    let unsuitable = FileDisk::new().open("/dev/null".as_ref(), OpenMode::Existing);
    let unsuitable = unsuitable.expect("it is opened");
    let files = [Arc::downgrade(&file), closed, Arc::downgrade(&unsuitable)];
    let frames = files.map(frame_from).concat();
    run(async {
        for threads in [0, 1] {
            let workers = Rc::new(Workers::default());
            workers.resize(threads);
            let (sender, mut receiver) = plain_pair().await;
            let sender = sender.with_workers(&workers);
            let ((), (received, _)) = tokio::join!(
                send_pieces(&sender.writer, frames.clone().into()),
                receive_frames(&mut receiver.reader, 3),
            );
            assert!(
                received[0] == in_file[POSITION..][..LENGTH],
                "{threads} workers"
            );
            assert!(received[1] == in_memory, "{threads} workers");
            assert!(received[2] == in_memory, "{threads} workers");
        }
    });
}

#[test]
fn a_worker_reads_what_has_piled_up_and_reports_damage() {
    run(async {
        let workers = Rc::new(Workers::default());
        workers.resize(1);
        let (client, server) = encrypted_pair().await;
        let mut server = server.with_workers(&workers);
        let mut decoder = FrameDecoder::new(usize::MAX);
        decoder.buffer().extend_from_slice(b"begun");
        let sent = pattern(40_000);
        client.writer.write_all(&sent).await.expect("it fits");
        let forged = [&[23, 3, 3, 0, 20][..], &[0; 20]].concat();
        let socket = &client.writer.socket;
        let written = socket.try_write_vectored(&[IoSlice::new(&forged)]);
        assert_eq!(written.expect("it fits"), forged.len());
        while server.reader.socket.arrived_bytes() < sent.len() {
            tokio::task::yield_now().await;
        }
        let arrival = poll_fn(|context| server.reader.poll_receive(context, &mut decoder)).await;
        let Ok(Arrival::Bulk(bytes)) = arrival else {
            panic!("{arrival:?}");
        };
        let error = match server.reader.receive_bulk(&mut decoder, bytes).await {
            Err(error) => error,
            // The forged record had not arrived yet.
            Ok(_) => server
                .reader
                .read_to_end(&mut Vec::new())
                .await
                .unwrap_err(),
        };
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert!(decoder.pending_bytes() > 32 << 10);
    });
}

#[test]
fn data_that_is_encrypted_but_not_sent_is_known() {
    run(async {
        let (client, mut server) = encrypted_pair().await;
        let piece = pattern(60_000);
        let mut accepted = 0;
        // Nobody reads, so the sockets fill up.
        while let Ok(written) = client.writer.try_write_vectored(&[IoSlice::new(&piece)]) {
            accepted += written;
        }
        assert!(client.writer.has_unsent());
        let receive = async {
            let mut received = vec![0; accepted];
            let read = server.reader.read_exact(&mut received).await;
            assert_eq!(read.expect("all of it arrives"), accepted);
        };
        let (sent, ()) = tokio::join!(client.writer.write_all(&[]), receive);
        sent.expect("the rest is sent");
        assert!(!client.writer.has_unsent());
    });
}

#[test]
fn data_decrypted_earlier_can_be_read_without_waiting_for_the_socket() {
    run(async {
        let (client, mut server) = encrypted_pair().await;
        client.writer.write_all(b"ab").await.expect("it is sent");
        assert_eq!(server.reader.read_u8().await.expect("it arrives"), b'a');
        // The socket is empty now, and stays so.
        let readable = poll_fn(|context| server.reader.poll_readable(context));
        readable.await.expect("it is open");
        assert_eq!(server.reader.read_u8().await.expect("it is there"), b'b');
    });
}

#[test]
fn damaged_data_is_an_error_and_not_an_end() {
    run(async {
        let (client, mut server) = encrypted_pair().await;
        let forged = [
            23, 3, 3, 0, 20, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20,
        ];
        client
            .writer
            .socket
            .try_write_vectored(&[IoSlice::new(&forged)])
            .expect("it is accepted");
        let error = server
            .reader
            .read_u8()
            .await
            .expect_err("it cannot be decrypted");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    });
}

#[test]
fn an_encrypted_exchange_carries_large_frames_and_notices_silence() {
    const BYTES: usize = 5_000_000;
    run(async {
        let (client, server) = encrypted_pair().await;
        let exchange = |channel, silence_max| {
            let worker = Rc::new(Workers::single("test", Priority::Low));
            Exchange::new(channel, BYTES, silence_max).with_workers(&worker)
        };
        let mut client = exchange(client, Duration::from_secs(10));
        let mut server = exchange(server, Duration::from_secs(10));
        for size in [BYTES, 1, 1 << 20, 1 << 20] {
            let body = Bytes::from(pattern(size));
            let length = u32::try_from(size).expect("it is small").to_be_bytes();
            let sending = server.send([Bytes::copy_from_slice(&length), body.clone()]);
            let (sent, received) = tokio::join!(biased; sending, client.receive());
            sent.expect("it is read");
            assert!(received.expect("it is sent") == body);
        }
        drop(server);
        assert!(client.receive().await.is_err());

        let (client, _silent) = encrypted_pair().await;
        let mut client = exchange(client, Duration::from_millis(50));
        assert!(matches!(client.receive().await, Err(ExchangeError::Silent)));
        let unread = client.send(vec![Bytes::from(pattern(BYTES)); 20]).await;
        assert!(matches!(unread, Err(ExchangeError::Silent)));
    });
}
