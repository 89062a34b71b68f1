//! Starts, suspends, observes and stops broker processes. This requires Linux.

use crate::Result;
use std::ffi::OsString;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};

/// The memory limit of both brokers, in bytes.
pub const MEMORY_LIMIT: u64 = 64 << 20;
/// The example broker pauses producers at 45 % of this limit, which leaves ample room for the largest backlog.
const DISK_LIMIT: u64 = 4 << 30;
/// The unit of CPU times in /proc.
const TICK: Duration = Duration::from_millis(10);
/// The longest wait for a broker to start or to become idle.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A broker process, which is suspended except during [`Broker::with_resumed`], so that its background work cannot
/// disturb another broker's measurement. Dropping it kills the process and removes its data.
pub struct Broker {
    pub address: SocketAddr,
    process: Child,
    data: PathBuf,
}

impl Broker {
    /// Starts `command` with a free loopback port and the new directory `data`, and waits until it listens.
    pub fn start(command: &[OsString], data: PathBuf) -> Result<Broker> {
        let address = free_address()?;
        fs::create_dir(&data)?;
        // If a signal kills this program, `drop` does not run, so setpriv asks the kernel to kill the broker too.
        // A separate process group keeps the shell's job control from resuming a suspended broker.
        let process = Command::new("setpriv")
            .args(["--pdeathsig", "KILL"])
            .args(command)
            .args(["--listen", &address.to_string()])
            .args(["--memory-limit", &MEMORY_LIMIT.to_string(), "--disk-limit", &DISK_LIMIT.to_string()])
            .arg("--data")
            .arg(&data)
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .inspect_err(|_| _ = fs::remove_dir(&data))
            .map_err(|error| format!("cannot run setpriv: {error}"))?;
        let mut broker = Broker { address, process, data };
        broker.wait_until_listening()?;
        broker.signal("STOP")?;
        Ok(broker)
    }

    /// Resumes the broker, calls `work`, and suspends the broker again.
    ///
    /// Timers that expired during the suspension, such as KahaDB's checkpoint, fire at once. `work` starts only
    /// after that activity has ended, so that the suspension does not count against the broker.
    pub fn with_resumed<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        self.signal("CONT")?;
        self.settle()?;
        let result = work()?;
        self.signal("STOP")?;
        Ok(result)
    }

    /// Waits until the broker has stopped using the CPU, and then flushes the file system's dirty pages.
    pub fn settle(&self) -> Result {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let before = self.cpu_time()?;
            thread::sleep(25 * TICK);
            // User and system time are rounded separately, so even an idle broker's timers can add a tick to each.
            if self.cpu_time()? <= before + 2 * TICK {
                return run(Command::new("sync").arg("--file-system").arg(&self.data));
            }
        }
        Err(format!("the broker is still busy after {TIMEOUT:?} without load").into())
    }

    /// Returns the user and system time of all the broker's threads.
    pub fn cpu_time(&self) -> Result<Duration> {
        let stat = fs::read_to_string(self.proc_file("stat"))?;
        let (_, after_name) = stat.rsplit_once(") ").ok_or("unexpected format of /proc/PID/stat")?;
        after_name.split(' ').skip(11).take(2).map(|ticks| Ok(TICK * ticks.parse()?)).sum()
    }

    /// Lowers the recorded peak RSS to the current RSS.
    pub fn reset_peak_rss(&self) -> Result {
        Ok(fs::write(self.proc_file("clear_refs"), "5")?)
    }

    /// Returns the peak RSS since the last reset, in KiB.
    pub fn peak_rss_kib(&self) -> Result<u64> {
        let status = fs::read_to_string(self.proc_file("status"))?;
        let value = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        Ok(value.ok_or("the broker has exited")?.trim().parse()?)
    }

    fn proc_file(&self, name: &str) -> String {
        format!("/proc/{}/{name}", self.process.id())
    }

    fn signal(&self, name: &str) -> Result {
        run(Command::new("sh").arg("-c").arg(format!("kill -s {name} {}", self.process.id())))
    }

    fn wait_until_listening(&mut self) -> Result {
        let output = BufReader::new(self.process.stdout.take().ok_or("the broker's output is not a pipe")?);
        let (sender, listening) = mpsc::channel();
        // The thread reads until the broker exits, so that the broker never blocks on a full pipe.
        thread::spawn(move || {
            for line in output.lines().map_while(std::io::Result::ok) {
                if line.contains("listening") {
                    _ = sender.send(());
                }
            }
        });
        listening.recv_timeout(TIMEOUT).map_err(|_| "the broker did not start listening".into())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // SIGKILL also terminates a suspended process.
        _ = self.process.kill();
        _ = self.process.wait();
        if let Err(error) = fs::remove_dir_all(&self.data) {
            eprintln!("cannot remove {}: {error}", self.data.display());
        }
    }
}

/// Returns a free loopback address. It avoids STOMP's standard port, which real clients might connect to.
fn free_address() -> Result<SocketAddr> {
    loop {
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        if address.port() != 61613 {
            return Ok(address);
        }
    }
}

fn run(command: &mut Command) -> Result {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{command:?} failed with {status}").into()),
        Err(error) => Err(format!("cannot run {command:?}: {error}").into()),
    }
}
