//! Has replicas move between the data directories all the time, also while the broker is away.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use thalweg_protocol::messages::{AlterReplicaLogDirsRequest, TopicName};

use crate::wire;

const PAUSE: Duration = Duration::from_millis(40);

pub(crate) struct Movers {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Movers {
    pub(crate) fn start(bootstrap: &str, dirs: Vec<PathBuf>, topic: &str, partitions: i32) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (stopped, bootstrap, topic) = (Arc::clone(&stop), bootstrap.to_owned(), topic.to_owned());
        let thread = std::thread::spawn(move || {
            let mut step = 0_usize;
            while !stopped.load(Ordering::Relaxed) {
                // Every partition in turn. Most go wherever they are not, again and again until they are there; the last are called
                // back in every other round, whether they are there or not.
                let (round, partition) = (step / partitions as usize, (step % partitions as usize) as i32);
                let is_here = |dir: &&PathBuf| dir.join(format!("{topic}-{partition}")).exists();
                let elsewhere = dirs.iter().find(|dir| !is_here(dir)).filter(|_| partition < partitions - 2);
                let dir = elsewhere.unwrap_or(&dirs[(round + step) % dirs.len()]);
                let request = request(dir, &topic, partition);
                // Refused while the broker is away, cut off while it is killed.
                let _ = ask(&bootstrap, &request);
                step += 1;
                std::thread::sleep(PAUSE);
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for Movers {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn request(dir: &std::path::Path, topic: &str, partition: i32) -> AlterReplicaLogDirsRequest {
    let topic = AlterReplicaLogDirTopic::default()
        .with_name(TopicName(StrBytes::from_string(topic.to_owned())))
        .with_partitions(vec![partition]);
    let dir = AlterReplicaLogDir::default()
        .with_path(StrBytes::from_string(dir.display().to_string()))
        .with_topics(vec![topic]);
    AlterReplicaLogDirsRequest::default().with_dirs(vec![dir])
}

fn ask(bootstrap: &str, request: &AlterReplicaLogDirsRequest) -> Option<()> {
    wire::Client::try_connect(bootstrap).ok()?.ask_within(2, request, Duration::from_secs(5)).ok().map(drop)
}
