package command

import (
	"path/filepath"
	"testing"

	"warren/ctl/backup/archive"
)

func TestNoNodeRetiresWhileAQueueIsDown(t *testing.T) {
	s := newSession(t)
	s.node.queues = downQueues()
	s.run("rabbitmqctl", "retire_nodes", "rmq2@localhost").want(t, exitUnavailable, "", "is down; 'rabbitmqctl why' says what it needs")
}

func TestMembersWithoutAVoteAreRefused(t *testing.T) {
	s := newSession(t)
	for _, words := range [][]string{{"add_member", "q", "rmq2@localhost"}, {"grow", "rmq2@localhost", "all"}} {
		r := s.run(append([]string{"rabbitmq-queues", "--membership", "non_voter"}, words...)...)
		r.want(t, exitUsage, "", "every member votes once it is synchronised")
	}
}

func TestBackupDirectoryInUseSaysTryAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backups")
	dir, err := archive.OpenForWriting(path, true)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	for _, words := range [][]string{{"create", path}, {"prune", path, "--keep", "1"}} {
		if r := newSession(t).run(append([]string{"warren", "backup"}, words...)...); r.status != 75 {
			t.Errorf("%s: %+v, want exit status 75", words[0], r)
		}
	}
}
