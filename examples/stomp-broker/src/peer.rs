//! Notices clients whose machine has vanished, so that their messages return to the queues.
//!
//! TCP keepalive does that for an idle connection. But Linux suspends it while the socket has unsent or unacknowledged
//! data, and then retries for 15 to 30 minutes. `TCP_USER_TIMEOUT` would also disconnect a live client that has stopped
//! reading, so we check the kernel's statistics instead: a live machine answers each retry, even with a full window.

use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::sleep;

/// Fewer retries could all be lost on a working network.
const MIN_UNANSWERED: u32 = 3;

/// Use it only while its socket is open. The default, for streams other than TCP, never notices anything.
#[derive(Clone, Copy, Default)]
pub struct Peer(Option<RawFd>);

struct TcpState {
    is_established: bool,
    /// The time since the last packet from the client.
    silence: Duration,
    /// The current number of retransmissions and probes.
    retries: u32,
}

impl Peer {
    pub fn watch(socket: &TcpStream, timeout: Duration) -> io::Result<Peer> {
        let keepalive = TcpKeepalive::new().with_time(timeout / 2).with_interval(interval(timeout));
        SockRef::from(socket).set_tcp_keepalive(&keepalive.with_retries(6))?;
        Ok(Peer(Some(socket.as_raw_fd())))
    }

    /// Whether the end of the client's stream has arrived, even if it is behind data that we have not read.
    pub fn has_closed(self) -> bool {
        self.0.and_then(tcp_state).is_some_and(|state| !state.is_established)
    }

    /// Completes once the client's machine has answered nothing for this long, despite several retries.
    pub async fn vanished(self, timeout: Duration) {
        // The kernel does not always reset its count when the client answers with a full window.
        let mut answered_retries = 0;
        loop {
            sleep(interval(timeout) / 2).await;
            let Some(TcpState { silence, retries, .. }) = self.0.and_then(tcp_state) else { continue };
            if silence <= interval(timeout) {
                answered_retries = retries;
            } else if silence >= timeout && retries >= answered_retries + MIN_UNANSWERED {
                return;
            }
        }
    }
}

fn interval(timeout: Duration) -> Duration {
    (timeout / 12).max(Duration::from_secs(1))
}

#[cfg(target_os = "linux")]
fn tcp_state(socket: RawFd) -> Option<TcpState> {
    const ESTABLISHED: u8 = 1;
    // SAFETY: the structure has only integers, so zeros are valid.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let (address, mut size) = ((&raw mut info).cast(), size_of_val(&info) as libc::socklen_t);
    // SAFETY: the call writes at most `size` bytes to the address.
    let status = unsafe { libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, address, &mut size) };
    (status == 0).then(|| TcpState {
        is_established: info.tcpi_state == ESTABLISHED,
        silence: Duration::from_millis(info.tcpi_last_ack_recv.min(info.tcpi_last_data_recv).into()),
        retries: u32::from(info.tcpi_retransmits) + u32::from(info.tcpi_probes),
    })
}

/// Other systems rely on keepalive and their own retransmission timeout.
#[cfg(not(target_os = "linux"))]
fn tcp_state(_: RawFd) -> Option<TcpState> {
    None
}
