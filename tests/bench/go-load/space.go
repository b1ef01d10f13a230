// The members' files: their disk space, their quota and their pages in the cache.

package main

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Quorate syncs its store at this interval, and etcd every 100 ms.
const checkpointInterval = 5 * time.Second

// awaitDurable waits by the clock, because etcd's API does not report a sync of the store.
func awaitDurable() {
	time.Sleep(checkpointInterval + time.Second)
}

// requireDisk fails unless the disk has room for the stores, and 2 GB for the logs.
func requireDisk(storeMegabytes int) {
	var disk unix.Statfs_t
	check(unix.Statfs(scratch.directory, &disk))
	if free, needed := int(disk.Bavail)*int(disk.Bsize)/1e6, storeMegabytes+2000; free < needed {
		fail("%s has %d MB free, and the run needs %d MB; choose a smaller size, or another disk with TMPDIR", os.TempDir(), free, needed)
	}
}

// deviceWrites returns the MB that all processes have written to the stores' block device, or NaN without such a device.
// A process's own `write_bytes` counts a whole folio of the page cache for each changed block.
func deviceWrites() float64 {
	var directory unix.Stat_t
	check(unix.Stat(scratch.directory, &directory))
	counters, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(directory.Dev), unix.Minor(directory.Dev)))
	if err != nil {
		return math.NaN()
	}
	sectors := must(strconv.ParseFloat(strings.Fields(string(counters))[6], 64))
	return sectors * 512 / 1e6
}

// space returns the allocated bytes of the store's file, and the bytes that the server compares with its quota.
func (m *member) space() (disk, counted float64) {
	status := m.status()
	path, used := "/data/member/snap/db", status.DbSize
	if m.binary == quorateAsEtcd() {
		path, used = "/data/store/store.redb", status.DbSizeInUse
	}
	var file unix.Stat_t
	check(unix.Stat(m.directory+path, &file))
	return float64(file.Blocks * 512), float64(used)
}

func (m *member) spacePerByte(name string, data dataset) []figure {
	disk, counted := m.space()
	return []figure{{name + "disk per byte of data", disk / data.bytes()}, {name + "quota per byte of data", counted / data.bytes()}}
}

// evict drops the files of a stopped member from the page cache.
func (m *member) evict() {
	check(filepath.WalkDir(m.directory, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		file := must(os.Open(path))
		defer file.Close()
		check(file.Sync()) // Dirty pages would stay.
		return unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED)
	}))
}

// sizes fills a fresh store for each value size.
func sizes(binary string) (figures []figure) {
	valueSizes := []int{200, 500, 1400, 2100, 3200, 4200, 6000, 8300, 17_000, 65_536}
	bytes := min(*megabytes, 400) * 1e6 / 10
	requireDisk(2 * len(valueSizes) * bytes / 1e6)
	var members cluster
	defer members.remove()
	var sets []dataset
	for _, size := range valueSizes {
		c, data := startCluster(binary, 1), dataset{bytes / (keyBytes + size), func(int) int { return size }}
		clients := c.leaderClients()
		data.fill(clients)
		closeAll(clients)
		members, sets = append(members, c[0]), append(sets, data)
	}
	awaitDurable()
	for index, m := range members {
		figures = append(figures, m.spacePerByte(fmt.Sprintf("values of %d bytes: ", valueSizes[index]), sets[index])...)
	}
	return figures
}
