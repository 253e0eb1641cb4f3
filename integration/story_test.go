package integration

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// logs waits for a line in a node's log.
func logs(t *testing.T, c *cluster.Cluster, i int, pattern string) {
	t.Helper()
	line := regexp.MustCompile(pattern)
	cluster.Eventually(t, harness.Hang, c.Name(i)+" logs "+pattern, func() bool { return line.MatchString(c.Log(i)) })
}

// recoverWithPreview: the preview names what is lost and changes nothing; the recovery leaves the files with their owner.
func recoverWithPreview(t *testing.T, c *cluster.Cluster, i int, lost ...string) {
	t.Helper()
	owner := os.Geteuid()
	if owner == 0 { // only root can play an operator who is not the node's user
		owner = 65534
		if out, err := c.Shell("chown -R 65534:65534 " + c.DataDir(i)).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	before := filesBelow(t, c.DataDir(i), owner)
	out, err := c.Shell("bin/warren recover --dry-run --node " + c.Name(i) + " --data " + c.DataDir(i) + " --cookie-file " + c.CookieFile() +
		" --lost " + strings.Join(lost, " --lost ")).Output()
	const sums = "1 without a copy here, 0 with an incomplete copy, 1 with a synchronised copy"
	if err != nil || !strings.Contains(string(out), "Queue 'single' in vhost '/' would be deleted") || !strings.Contains(string(out), sums) {
		t.Errorf("the preview: %v\n%s", err, out)
	}
	if !maps.Equal(before, filesBelow(t, c.DataDir(i), owner)) {
		t.Error("the preview changed the data directory")
	}
	if r := c.Recover(i, lost...); r.Code != 0 || !strings.Contains(r.Stderr, sums) {
		t.Fatalf("recover: %+v", r)
	}
	if maps.Equal(before, filesBelow(t, c.DataDir(i), owner)) {
		t.Error("the recovery changed nothing")
	}
}

// filesBelow are the sizes and times of all files in a directory, which must belong to one user.
func filesBelow(t *testing.T, dir string, owner int) map[string][2]int64 {
	t.Helper()
	files := map[string][2]int64{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if uid := int(info.Sys().(*syscall.Stat_t).Uid); uid != owner {
			t.Errorf("%s belongs to user %d", path, uid)
		}
		files[path] = [2]int64{info.Size(), info.ModTime().UnixNano()}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// checkAddresses has check-config refuse ports and peers with which a node cannot serve.
func checkAddresses(t *testing.T, h *cluster.Hosts, run func(command, data string) (int, string)) {
	const listener = "listeners.tcp.2 = 127.0.0.1:5999\n"
	for lines, want := range map[string]string{
		listener + "management.tcp.port = 5999":           "both use port 5999",
		listener + "warren.debug.listen = localhost:5999": "both use port 5999",
		listener + "listeners.tcp.3 = 0.0.0.0:5999":       "both use port 5999",
		"listeners.tcp.2 = 192.0.2.1:5999":                "cannot listen on 192.0.2.1:5999",
		"cluster_formation.peer_discovery_backend = classic_config\ncluster_formation.classic_config.nodes.1 = other@localhost\n" +
			"warren.cluster_formation.address.1 = " + harness.FreeAddress(t): "none of those answers",
	} {
		h.SetConfig(1, lines)
		if code, said := run("check-config", h.DataDir(1)); code != 78 || !strings.Contains(said, want) {
			t.Errorf("%s\nexit %d: %s", lines, code, said)
		}
	}
}
