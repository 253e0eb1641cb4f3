package archive

import (
	"errors"
	"os"
	"testing"

	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/must"
)

func TestRecheckFindsFilesThatChangeDuringABackup(t *testing.T) {
	for _, event := range []string{"none", "earlier file removed", "open file cut", "finished file harmed"} {
		d := newDir(t)
		earlier := write(t, d).Queues[0].Blocks[0]
		must.Succeed(t, d.Check(earlier, VerificationTTL))
		w := d.NewWriter("20260101T000000Z", "cluster")
		blocks := []Block{earlier}
		for i := range uint64(2) {
			block, err := w.Add(2, "term", snapshot.Block{Positions: snapshot.Between(2*i+1, 2*i+2), Data: []byte("a message")})
			must.Succeed(t, err)
			blocks = append(blocks, block)
			if i == 0 && event == "open file cut" {
				must.Succeed(t, os.Truncate(d.join(tempDir, block.File), block.Offset))
			}
		}
		_, err := w.Close()
		must.Succeed(t, err)
		switch event {
		case "earlier file removed":
			must.Succeed(t, os.Remove(d.join(dataDir, earlier.File)))
		case "finished file harmed":
			must.Succeed(t, os.Truncate(d.join(dataDir, blocks[1].File), 10))
		}
		err = w.Recheck(&Backup{Queues: []Queue{{Blocks: blocks}}})
		if errors.As(err, new(*DamageError)) == (event == "none") {
			t.Errorf("%s: %v", event, err)
		}
		if _, read := d.trust.blocks[blocks[1].File]; read && event == "none" {
			t.Error("a file that has not changed was read back")
		}
	}
}
