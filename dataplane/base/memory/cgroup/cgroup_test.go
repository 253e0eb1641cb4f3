package cgroup

import (
	"math"
	"testing"
	"testing/fstest"
	"time"
)

func TestCgroupMemory(t *testing.T) {
	const (
		groups, mounts = "proc/self/cgroup", "proc/self/mountinfo"
		v2             = "30 22 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
		service        = "0::/system.slice/warren.service\n"
	)
	for name, tc := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no control groups": {nil, math.MaxInt64},
		"limit in meminfo alone": {map[string]string{
			groups: "0::/\n", mounts: v2, "sys/fs/cgroup/memory.max": "max\n", "proc/meminfo": "MemTotal:         524288 kB\nMemFree: 1 kB\n",
		}, 512 << 20},
		"group below meminfo":     {map[string]string{groups: "0::/\n", "sys/fs/cgroup/memory.max": "100\n", "proc/meminfo": "MemTotal: 1 kB\n"}, 100},
		"meminfo without a total": {map[string]string{"proc/meminfo": "MemTotal: 0 kB\n"}, math.MaxInt64},
		"container":               {map[string]string{groups: "0::/\n", mounts: v2, "sys/fs/cgroup/memory.max": "100\n"}, 100},
		"systemd's MemoryMax": {map[string]string{
			groups: service, mounts: v2, "sys/fs/cgroup/system.slice/memory.max": "max\n",
			"sys/fs/cgroup/system.slice/warren.service/memory.max": "200\n", "sys/fs/cgroup/system.slice/other.service/memory.max": "1\n",
		}, 200},
		"lower limit of the slice": {map[string]string{
			groups: service, mounts: v2, "sys/fs/cgroup/system.slice/memory.max": "150\n",
			"sys/fs/cgroup/system.slice/warren.service/memory.max": "200\n",
		}, 150},
		"MemoryHigh": {map[string]string{
			groups: service, mounts: v2, "sys/fs/cgroup/system.slice/warren.service/memory.max": "200\n",
			"sys/fs/cgroup/system.slice/warren.service/memory.high": "120\n",
		}, 120},
		"unlimited": {map[string]string{groups: service, "sys/fs/cgroup/system.slice/warren.service/memory.max": "max\n"}, math.MaxInt64},
		"version 1 beside version 2": {map[string]string{
			groups:                               "5:cpu,cpuacct:/elsewhere\n4:memory:/system.slice/warren.service\n" + service,
			mounts:                               "1 1 0:1 / /cg/cpu rw - cgroup cgroup rw,cpu,cpuacct\n2 1 0:2 / /cg/my\\040memory rw - cgroup cgroup rw,memory\n",
			"cg/my memory/memory.limit_in_bytes": "9223372036854771712\n",
			"cg/my memory/system.slice/warren.service/memory.limit_in_bytes": "300\n",
		}, 300},
		"container that is told its path on the host": {map[string]string{
			groups: "4:memory:/docker/abc/init\n", mounts: "2 1 0:2 /docker/abc /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "500\n", "sys/fs/cgroup/memory/init/memory.limit_in_bytes": "400\n",
		}, 400},
		"group outside the namespace": {map[string]string{groups: "0::/../other\n", mounts: v2, "sys/fs/cgroup/memory.max": "600\n"}, 600},
	} {
		root := fstest.MapFS{}
		for file, text := range tc.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := MemoryLimit(root); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}

func TestThrottled(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"a service and its slice": {
			"proc/self/cgroup":                     "0::/slice/service\n",
			"sys/fs/cgroup/slice/cpu.stat":         "usage_usec 9000000\nthrottled_usec 1000000\n",
			"sys/fs/cgroup/slice/service/cpu.stat": "nr_throttled 7\nthrottled_usec 2000000\n",
			"sys/fs/cgroup/slice/service/cpu.max":  "50000 100000\n",
		},
		"a container of version 1": {
			"proc/self/cgroup":                            "3:cpuset:/docker/1\n2:cpu,cpuacct:/docker/1\n",
			"proc/self/mountinfo":                         "31 22 0:27 /docker/1 /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct\n",
			"sys/fs/cgroup/cpu,cpuacct/cpu.stat":          "nr_periods 90\nnr_throttled 7\nthrottled_time 3000000000\n",
			"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us":  "50000\n",
			"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us": "100000\n",
		},
	} {
		root := fstest.MapFS{}
		for path, text := range files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		want := Throttling{Stopped: 3 * time.Second, Periods: 700 * time.Millisecond, Quota: 350 * time.Millisecond}
		if got := Throttled(root); got != want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
