//! Files against a model. The simulated disk panics at I/O that is not in whole sectors.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::path::Path;

use futures::executor::block_on;
use futures::future::join_all;

use super::*;
use crate::io::sim::{SimDisk, SimRandom, Unreadable};
use crate::io::{Canary, Disk, direct_disk};

const BLOCK: usize = BLOCK_SIZE_BYTES;
const CREATE: OpenMode = OpenMode { write: true, create_new: true, durable_writes: false };

/// Sectors of 8 to 64 KiB, and writes that overtake each other.
fn large_sectors(seed: u64) -> SimDisk {
    let sim = SimDisk::new(seed);
    sim.set_sector_bytes(8192 << (seed % 4));
    sim.change_faults(|faults| {
        faults.write_delay_polls_max = 5;
        faults.one_at_a_time = true;
    });
    sim
}

/// Issues adjacent writes from `position` on, all at once.
async fn write_run(disk: &dyn Disk, file: &dyn DiskFile, mut position: usize, model: &mut Vec<u8>, seed: u64) {
    let mut random = SimRandom::new(seed);
    let mut writes = Vec::new();
    for _ in 0..4 {
        let bytes: Vec<u8> = (0..=random.below(6 * BLOCK as u64)).map(|_| random.next_u64() as u8).collect();
        let parts = vec![Bytes::from(bytes)];
        let buffer = disk.allocate(padded_len(&parts)).filled_with(&parts);
        let end = position + buffer.len();
        model.resize(model.len().max(end), 0);
        model[position..end].copy_from_slice(buffer.as_slice());

        let write = if random.one_in(2) {
            file.write_at(position as u64, buffer)
        } else {
            file.write_parts(position as u64, parts, Priority::Urgent)
        };
        writes.insert(random.below(writes.len() as u64 + 1) as usize, write);
        position = end;
    }
    join_all(writes).await.into_iter().for_each(Result::unwrap);
}

async fn compare_with_model(disk: &dyn Disk, path: &Path, seed: u64) {
    let file = disk.open(path, CREATE).await.unwrap();
    let mut random = SimRandom::new(seed);
    let mut model = Vec::new();
    for _ in 0..40 {
        if random.one_in(3) {
            model.resize(random.below(40 * BLOCK as u64) as usize, 0);
            file.truncate(model.len() as u64).await.unwrap();
        } else {
            write_run(disk, &*file, random.below(40) as usize * BLOCK, &mut model, random.next_u64()).await;
        }
        assert_eq!(file.len().await.unwrap(), model.len() as u64, "seed {seed}");
        assert!(file.read_at(0, 1 << 20).await.unwrap() == model, "seed {seed}");

        let start = random.below(60 * BLOCK as u64) as usize;
        let len = random.below(20 * BLOCK as u64) as usize;
        let expected = &model[start.min(model.len())..(start + len).min(model.len())];
        assert!(file.read_at(start as u64, len).await.unwrap() == expected, "seed {seed}");
    }
    assert!(disk.read_file(path).await.unwrap() == model, "seed {seed}");
}

#[test]
fn a_file_has_the_same_bytes_and_length_on_any_sectors() {
    for seed in 0..40 {
        block_on(compare_with_model(&large_sectors(seed), Path::new("/file"), seed));
    }
}

/// `TMPDIR` chooses the drive.
#[test]
fn a_real_drive_agrees_with_the_model() {
    let dir = tempfile::tempdir().unwrap();
    thalweg_reactor::run(async move {
        Canary::new(dir.path().to_path_buf()).touch().await.unwrap();
        for seed in 0..3 {
            compare_with_model(&*direct_disk(), &dir.path().join(seed.to_string()), seed).await;
        }
    })
    .unwrap();
}

#[test]
fn a_power_cut_keeps_the_synced_blocks_beside_a_write() {
    let path = Path::new("/file");
    for seed in 0..200 {
        let sim = large_sectors(seed);
        let file = block_on(sim.open(path, CREATE)).unwrap();
        let mut synced = Vec::new();
        block_on(write_run(&sim, &*file, 0, &mut synced, seed));
        block_on(file.fdatasync()).unwrap();
        block_on(sim.sync_dir(Path::new("/"))).unwrap();

        let mut model = synced.clone();
        let mut append = Box::pin(write_run(&sim, &*file, synced.len(), &mut model, !seed));
        let _ = (0..seed / 8).find_map(|_| (&mut append).now_or_never());
        sim.power_cut();

        assert!(sim.content(path).unwrap().starts_with(&synced), "seed {seed}");
    }
}

#[test]
fn only_a_write_of_the_whole_sector_replaces_an_unreadable_one() {
    let path = Path::new("/file");
    let sim = large_sectors(0);
    let file = block_on(sim.open(path, CREATE)).unwrap();
    let write = |bytes: Vec<u8>| block_on(file.write_parts(0, vec![bytes.into()], Priority::Urgent));
    write(vec![1; 2 * BLOCK]).unwrap();
    sim.change_faults(|faults| faults.unreadable = Some(Unreadable { path: path.into(), bytes: 0..1 }));

    assert_eq!(write(vec![2; BLOCK]).unwrap_err().raw_os_error(), Some(libc::EIO));
    assert!(sim.content(path).unwrap() == [1; 2 * BLOCK]);
    write(vec![3; 2 * BLOCK]).unwrap();
}
