//! The log on drives whose sectors are larger than a page.

use super::*;
use crate::io::sim::{SimRandom, Unreadable, polls};

#[test]
fn each_write_fills_its_sectors_and_reads_nothing() {
    let mut pool = LocalPool::new();
    let disk = SimDisk::new(1);
    disk.set_sector_bytes(16 << 10);
    disk.change_faults(|faults| faults.unreadable = Some(Unreadable { path: wal_file(1), bytes: 0..u64::MAX }));
    let (wal, _) = start(&mut pool, &disk, config(), 0).unwrap();

    for number in 1..=3 {
        write(&mut pool, &wal, &record(number, 5000));
        assert_eq!(wal.shared.state.borrow().current.position, number * (16 << 10));
    }
    close(&mut pool, &wal);

    // The padding does not confirm the block that it is written with, but the closing mark does.
    disk.set_faults(SimFaults::default());
    disk.rot(&wal_file(1), (32 << 10) + 100, 1);
    assert!(matches!(open(&mut pool, &disk, config(), 0), Err(StorageError::WalCorrupt { .. })));
    for page in 12..16 {
        disk.rot(&wal_file(1), page * 4096, 1);
    }
    assert_eq!(open(&mut pool, &disk, config(), 0).unwrap().1.len(), 2);
}

#[test]
fn durable_records_survive_crashes_and_changes_of_the_sector_size() {
    // Neither size is a multiple of a large sector.
    let config = WalConfig { file_size_bytes: 300 << 10, block_size_max_bytes: 20 << 10, files_max: 64, ..config() };
    for seed in 0..100 {
        let disk = SimDisk::new(seed);
        disk.change_faults(|faults| faults.write_delay_polls_max = 4);
        let mut random = SimRandom::new(!seed);
        let mut appended = Replayed::new();
        let mut durable = 0;

        for _ in 0..6 {
            disk.set_sector_bytes(BLOCK_SIZE_BYTES << random.below(5));
            let mut pool = LocalPool::new();
            let (wal, replayed) = start(&mut pool, &disk, config.clone(), 0).unwrap();
            assert!(replayed.len() >= durable && appended.starts_with(&replayed), "seed {seed}");
            appended = replayed;

            for _ in 0..random.below(12) {
                let record = record(random.below(1000), random.below(30_000) as usize);
                appended.push((wal.append(&record), record));
                wal.flush();
                pool.run_until(polls(random.below(4)));
            }
            if random.one_in(4) {
                close(&mut pool, &wal);
            }
            durable = wal.durable().0 as usize;
            if random.one_in(2) { disk.power_cut() } else { disk.kill() }
        }
    }
}
