//! A small disk for each node: tmpfs that nobody else sees.

use crate::{cluster::Cluster, mounts::Mounts};
use roadstead_tools::{Tool, require};
use rustix::fs::FallocateFlags;
use std::{
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
};

/// The disks of a cluster's nodes.
pub(crate) struct SmallDisks(Mounts);

impl SmallDisks {
    /// Mounts a disk of so many MiB for each node's data. The nodes have not been started yet.
    #[track_caller]
    pub(crate) fn mount(cluster: &mut Cluster, mib: u64) -> Self {
        require(Tool::SmallDisks);
        let mut script = String::new();
        for node in &cluster.nodes {
            fs::create_dir(node.data()).unwrap();
            script += &format!(
                "mount -t tmpfs -o size={mib}m roadstead-test {}\n",
                node.data().display()
            );
        }
        Self(Mounts::hold(cluster, &script))
    }

    pub(crate) fn filler(&self, data: &Path) -> PathBuf {
        // As the holder sees it: the mounts are in no other namespace.
        let inside = data.strip_prefix("/").expect("an absolute path");
        Path::new(&format!("/proc/{}/root", self.0.pid())).join(inside).join("filler")
    }

    /// Leaves at most so many KiB free on the disk of this data folder: somebody else's file takes
    /// the rest.
    pub(crate) fn leave(&self, data: &Path, kib: u64) {
        let path = self.filler(data);
        let folder = path.parent().unwrap();
        let stat = rustix::fs::statvfs(folder).unwrap();
        let excess = (stat.f_bavail * stat.f_frsize).saturating_sub(kib << 10);
        let file = File::options().create(true).append(true).open(&path).unwrap();
        if excess > 0 {
            // Much faster than writes, so that a node seldom looks in between.
            let end = file.metadata().unwrap().len();
            rustix::fs::fallocate(&file, FallocateFlags::empty(), end, excess).unwrap();
        }
    }

    /// Takes the rest, too.
    pub(crate) fn leave_nothing(&self, data: &Path) {
        // The node may write meanwhile, and `leave` takes all that it wants or nothing.
        self.leave(data, 4 << 10);
        let mut file = File::options().create(true).append(true).open(self.filler(data)).unwrap();
        while file.write_all(&[0; 4096]).is_ok() {}
    }

    /// Somebody else's file goes.
    pub(crate) fn make_room(&self, data: &Path) {
        fs::remove_file(self.filler(data)).unwrap();
    }
}
