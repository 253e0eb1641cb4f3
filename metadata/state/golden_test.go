package state

import (
	"cmp"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the golden files of a new version; never over those of a released one")

// laterFields were added to released commands, behind a feature flag. Without them a command keeps its bytes.
var laterFields = map[string]bool{
	"DeclareQueue.GroupSize":              true,
	"DeclareQueue.Sources":                true,
	"DeleteMember.View":                   true,
	"DeleteQueue.Keep":                    true,
	"DeleteQueue.Permanent":               true,
	"DeleteVhost.Keep":                    true,
	"DeleteVhost.Permanent":               true,
	"DeleteVhost.KeepAutoDelete":          true,
	"DeleteExchange.Keep":                 true,
	"Purge.Missing":                       true,
	"Purge.MissingAt":                     true,
	"DeleteQueue.Expired":                 true,
	"EnableFeature.Vhosts":                true,
	"MirrorUnsynchronised.UnlessLast":     true,
	"MirrorUnsynchronised.Unwritten":      true,
	"MirrorUnsynchronised.Written":        true,
	"MirrorUnsynchronised.BeforeLastLoss": true,
	"DeclareQueue.FormerDeclarations":     true,
	"DownNode.Answers":                    true,
	"RecoverQueue.Compared":               true,
	"RecoverQueue.Next":                   true,
	"RecoverQueue.NoPowerLoss":            true,
	"SetArguments.OnlyLonger":             true,
	"SetGlobalParameter.Once":             true,
	"SetParameter.FormerBindings":         true,
	"SetParameter.Held":                   true,
	"SetParameter.Position":               true,
	"Unbind.Foreign":                      true,
	"SetParameter.Site":                   true,
}

// laterCommands have a file of their own, so that the file of a release never changes.
var laterCommands = map[string]string{
	"*state.AddStandIn":       "commands-warren_0_8.txt",
	"*state.ReadmitCopy":      "commands-warren_0_8.txt",
	"*state.NotePurge":        "commands-warren_0_8.txt",
	"*state.GiveBack":         "commands-warren_0_8.txt",
	"*state.AlterQueue":       "commands-warren_0_8.txt",
	"*state.ForgetDeleted":    "commands-warren_0_8.txt",
	"*state.DropKeptCopies":   "commands-warren_0_8.txt",
	"*state.UndeleteQueue":    "commands-warren_0_8.txt",
	"*state.UndeleteVhost":    "commands-warren_0_8.txt",
	"*state.ReportFollowing":  "commands-warren_0_9.txt",
	"*state.ReleaseHolder":    "commands-warren_0_9.txt",
	"*state.DescribeDeletion": "commands-warren_0_9.txt",
	"*state.ForgetRemoved":    "commands-warren_0_9.txt",
	"*state.StartParameter":   "commands-warren_0_9.txt",
	"*state.DatePurge":        "commands-warren_0_9.txt",
	"*state.RaiseFloor":       "commands-floor.txt",
	"*state.BeginEra":         "commands-warren_0_6.txt",
	"*state.DismissReserve":   "commands-warren_0_6.txt",
	"*state.CountLateEnd":     "commands-warren_0_5.txt",
	"*state.ClaimSalvage":     "commands-warren_0_5.txt",
	"*state.MendSession":      "commands-warren_0_5.txt",
	"*state.NoteSource":       "commands-warren_0_5.txt",
	"*state.PauseQueue":       "commands-warren_0_5.txt",
	"*state.SwapSeal":         "commands-warren_0_5.txt",
	"*state.NoteProgress":     "commands-warren_0_3.txt",
	"*state.MarkDeparting":    "commands-warren_0_3.txt",
	"*state.SetArguments":     "commands-warren_0_3.txt",
}

// fill sets every field of v to something that is not zero.
func fill(v reflect.Value, n *int64) {
	*n++
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), n)
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && !laterFields[v.Type().Name()+"."+f.Name] {
				fill(v.Field(i), n)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes([]byte{byte(*n), 0, 0xff})
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), n)
		fill(v.Index(1), n)
	case reflect.String:
		v.SetString(fmt.Sprintf("s%d", *n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(-*n)
	case reflect.Uint8:
		v.SetUint(uint64(*n%3 + 1))
	default:
		v.SetUint(uint64(*n * 1000))
	}
}

// What this version writes is what testdata/v1 holds, and it reads that: every command with every field, and a snapshot.
func TestGoldenCommands(t *testing.T) {
	var lines []string
	for _, cmd := range commands() {
		var n int64
		fill(reflect.ValueOf(cmd).Elem(), &n)
		data, err := Encode(cmd, Request{Session: 7, Seq: 8, Lowest: 9})
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, fmt.Sprintf("%T %s", cmd, hex.EncodeToString(data)))
	}
	files := map[string]string{}
	for _, line := range lines {
		name, _, _ := strings.Cut(line, " ")
		files[cmp.Or(laterCommands[name], "commands.txt")] += line + "\n"
	}
	for name, text := range files {
		golden(t, name, []byte(text))
	}
	for i, line := range lines {
		_, text, _ := strings.Cut(line, " ")
		data, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		got, req, _, err := Decode(data)
		if err != nil || req.Lowest != 9 {
			t.Fatalf("%s: %v", line, err)
		}
		want := commands()[i]
		var n int64
		fill(reflect.ValueOf(want).Elem(), &n)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%T came back as\n%+v, want\n%+v", want, got, want)
		}
	}
}

// The file was written by version 1; it is read, and comes back byte for byte.
func TestGoldenSnapshot(t *testing.T) {
	path := filepath.Join("testdata", "v1", "snapshot.bin")
	if *update {
		_, m := history(t, 7, 200)
		if err := os.WriteFile(path, m.snapshot(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Load(data)
	if err != nil {
		t.Fatal(err)
	}
	if s.Index() == 0 || len(s.Queues()) == 0 || len(s.Nodes()) == 0 || s.ClusterID() != "id" {
		t.Errorf("index %d, %d queues", s.Index(), len(s.Queues()))
	}
	again, err := s.Image().Encode()
	if err != nil || string(again) != string(data) {
		t.Errorf("encoded again it differs (%v)", err)
	}
}

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", "v1", name)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != string(want) {
		t.Errorf("%s: this version writes something else than version 1 (%d bytes, %d in the file)", name, len(got), len(want))
	}
}

// A field that this version does not know is skipped.
func TestUnknownFieldsAreSkipped(t *testing.T) {
	data, err := Encode(&MasterActing{Queue: 5}, Request{})
	if err != nil {
		t.Fatal(err)
	}
	i := strings.LastIndexByte(string(data), 0x84) // the command's map of four
	data[i]++
	data = append(data, 0xa3, 'n', 'e', 'w', 0x93, 1, 2, 3)
	cmd, _, _, err := Decode(data)
	if err != nil || cmd.(*MasterActing).Queue != 5 {
		t.Errorf("%+v, %v", cmd, err)
	}
}
