package archive

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"warren/ctl/backup/catalog"
	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/must"
)

const (
	fuzzID   = "20260101T000000Z"
	fuzzFile = fuzzID + "-000001" + dataSuffix
)

// fuzzDir returns a directory that the inputs of one fuzzing process share.
func fuzzDir(f *testing.F) *Dir {
	d, err := OpenForWriting(filepath.Join(f.TempDir(), "backups"), true)
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = d.Close() })
	return d
}

// sampleBlock returns the records of two messages, and their block as the first one of a data file.
func sampleBlock() ([]byte, Block) {
	records := snapshot.AppendRecord(nil, 1, &message.Message{Exchange: "x", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("one")})
	records = snapshot.AppendRecord(records, 2, &message.Message{Expiry: 7, Body: []byte("two")})
	return records, Block{
		File: fuzzFile, Offset: int64(len(fmt.Sprintf(dataHeader, Format))), Size: len(records),
		CRC: crc32.Checksum(records, castagnoli), Positions: snapshot.Between(1, 3), Redelivered: snapshot.Between(2, 3),
		Counts: snapshot.RequeueCounts{{2, 1}}, Dues: snapshot.RetryTimes{{2, 9}},
	}
}

// dataFile puts a data file together, with the right checksum for its index.
func dataFile(records, index []byte) []byte {
	file := slices.Concat(fmt.Appendf(nil, dataHeader, Format), records, index)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(file, uint32(len(index))), crc32.Checksum(index, castagnoli))
}

func indexOf(b Block) []byte {
	text, _ := json.Marshal(Index{Cluster: "cluster", Blocks: []IndexedBlock{{Queue: 1, Block: b}}}) // it has no value that JSON lacks
	return text
}

// limitAllocation returns a function that fails the test if far more memory was allocated since than the input explains.
func limitAllocation(t *testing.T, inputBytes int) func() {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	return func() {
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 32<<20+4096*uint64(inputBytes) {
			t.Errorf("%d bytes of input have allocated %d", inputBytes, used)
		}
	}
}

// A manifest with the right checksum is refused as damaged, or it can be verified, and stays the same when it is written again.
func FuzzManifest(f *testing.F) {
	d := fuzzDir(f)
	records, block := sampleBlock()
	if err := os.WriteFile(d.join(dataDir, fuzzFile), dataFile(records, indexOf(block)), 0o600); err != nil {
		f.Fatal(err)
	}
	packed, err := catalog.Pack([]catalog.Object{{Kind: catalog.Queue, VHost: "/", Name: "q"}})
	if err != nil {
		f.Fatal(err)
	}
	huge := block
	huge.Size = snapshot.MaxBlock
	for _, b := range []Block{block, huge, {File: "../" + fuzzFile}} {
		body, err := json.Marshal(Backup{
			ID: fuzzID, Definitions: []byte(`{}`), Catalog: packed, Clocks: &Clocks{Even: 5}, FromData: true,
			Queues:  []Queue{{Name: Name{"/", "q"}, ID: 1, Term: "1 n", Next: 3, Blocks: []Block{b}}},
			Missing: []MissingQueue{{Raw: rawOf(Name{"/", "\xff"}), Reason: "it is down"}},
		})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		defer limitAllocation(t, len(body))()
		text := fmt.Appendf(nil, `{"format":%d,"sha256":%q,"backup":%s}`, Format, checksum(body), body)
		for _, file := range manifestFiles(fuzzID) {
			must.Succeed(t, os.WriteFile(d.join(file), text, 0o600))
		}
		b, _, err := d.Load(fuzzID)
		if err != nil {
			if !errors.As(err, new(*DamageError)) && !errors.Is(err, ErrFormat) {
				t.Fatalf("an error of no documented kind: %v", err)
			}
			return
		}
		found := verify(t, d)
		sizes, err := d.DataFiles()
		must.Succeed(t, err)
		if lacks := b.CheckFileSizes(sizes); lacks != nil && len(found.Damaged) == 0 {
			t.Errorf("%v, but Verify finds no damage", lacks)
		}
		must.Succeed(t, d.Commit(b))
		again, _, err := d.Load(fuzzID)
		must.Succeed(t, err)
		sameQueue := func(a, b Queue) bool { return a.Name == b.Name && a.ID == b.ID && a.Messages() == b.Messages() }
		if !slices.EqualFunc(b.Queues, again.Queues, sameQueue) || b.Bytes() != again.Bytes() || !bytes.Equal(b.Catalog, again.Catalog) {
			t.Errorf("%+v is read back as %+v", b, again)
		}
	})
}

// Any data file is refused as damaged, or its blocks are those that its index describes. The checksums are made to fit, so that the
// index and the records are parsed.
func FuzzDataFile(f *testing.F) {
	d := fuzzDir(f)
	records, block := sampleBlock()
	huge := block
	huge.Size = snapshot.MaxBlock
	f.Add(records, indexOf(block), true)
	f.Add(records, indexOf(huge), true)
	f.Add(records[:5], indexOf(block), true)
	f.Add(dataFile(records, indexOf(block)), []byte{}, false)
	f.Fuzz(func(t *testing.T, records, indexText []byte, wellFormed bool) {
		defer limitAllocation(t, len(records)+len(indexText))()
		file := records
		if wellFormed {
			file = dataFile(records, indexText)
		}
		must.Succeed(t, os.WriteFile(d.join(dataDir, fuzzFile), file, 0o600))
		index, err := d.ReadIndex(fuzzFile)
		if err != nil && !errors.As(err, new(*DamageError)) {
			t.Fatalf("an error of no documented kind: %v", err)
		}
		for _, s := range index.Blocks {
			inFile := s.Offset <= int64(len(file)-s.Size)
			if inFile {
				s.CRC = crc32.Checksum(file[s.Offset:][:s.Size], castagnoli)
			}
			data, err := d.Read(s.Block, nil)
			if (err == nil) != inFile {
				t.Fatalf("%d bytes at %d of %d: %v", s.Size, s.Offset, len(file), err)
			}
			if inFile {
				checkRecords(t, data, s.Positions)
			}
		}
	})
}

// checkRecords makes sure that records which can be decoded keep their messages when they are written again, as by a compaction.
func checkRecords(t *testing.T, data []byte, positions snapshot.Set) {
	rewrite := func(data []byte) (records []byte, _ error) {
		err := snapshot.Decode(data, positions, func(at uint64, m message.Message) { records = snapshot.AppendRecord(records, at, &m) })
		return records, err
	}
	once, err := rewrite(data)
	if err != nil {
		return
	}
	if twice, err := rewrite(once); err != nil || !bytes.Equal(once, twice) {
		t.Errorf("the records %x are written again as %x: %v", once, twice, err)
	}
}
