package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPlaces(t *testing.T) {
	const first, second = "r@ffffffffffff", "r@0123456789ab"
	for name, c := range map[string]struct {
		base, dir, mount string
		files            string // a later node has run later
		want, note       string
		refused          bool
	}{
		"the usual volume":    {want: "warren/r@mq"},
		"mnesia":              {mount: "mnesia", want: "mnesia/warren/r@mq"},
		"the node's own":      {mount: "mnesia/r@mq", want: "mnesia/r@mq/warren/r@mq"},
		"Warren's own":        {mount: "warren", dir: "d", want: "warren/r@mq"},
		"the system's":        {mount: "system", files: "system/r@mq/node", want: "system/r@mq"},
		"a package's":         {mount: "system", files: "system/data/node", want: "warren/r@mq", note: "does not use the volume"},
		"a base":              {base: "b", want: "b/r@mq"},
		"a directory":         {dir: "d", want: "d/warren/r@mq"},
		"a mount moved up":    {files: "mnesia/warren/r@mq/node", want: "mnesia/warren/r@mq"},
		"data off the volume": {mount: "mnesia", files: "warren/r@mq/node", want: "warren/r@mq", note: "may be lost"},
		"another fixed name":  {files: "warren/r@other/node", want: "warren/r@mq", note: "r@other"},
		"a made-up name":      {files: "warren/" + first + "/node", want: "warren/" + first},
		"a pod's name":        {files: "warren/r@mq-7d9c6b5f48-x2k4z/node", want: "warren/r@mq-7d9c6b5f48-x2k4z"},
		"two made-up names":   {files: "warren/" + first + "/node warren/" + second + "/node", want: "warren/" + second, note: first},
		"its own comes first": {files: "warren/r@mq/node warren/" + first + "/node", want: "warren/r@mq", note: first},
		"RabbitMQ's":          {files: "mnesia/r@x/schema.DAT", want: "warren/r@mq", note: "warren adopt", refused: true},
		"RabbitMQ's base":     {base: "b", files: "b/r@mq/coordination", want: "b/warren/r@mq", note: "warren adopt", refused: true},
		"RabbitMQ's orphan":   {files: "mnesia/" + first + "/schema.DAT", want: "warren/r@mq", note: "warren adopt"},
		"both":                {files: "mnesia/r@mq/schema.DAT warren/r@mq/node", want: "warren/r@mq", note: "warren adopt"},
	} {
		t.Run(name, func(t *testing.T) {
			home := t.TempDir()
			in := func(path string) string {
				if path == "" {
					return ""
				}
				return filepath.Join(home, path)
			}
			for i, file := range strings.Fields(c.files) {
				err := os.MkdirAll(filepath.Dir(in(file)), 0o700)
				if err := errors.Join(err, os.WriteFile(in(file), fmt.Appendf(nil, `{"incarnation":%d}`, i+1), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			l := Layout{Home: home, Base: in(c.base), Dir: in(c.dir), System: in("system"), Mounts: []string{home, in(c.mount)}}
			node := l.Name("r@mq")
			if got := l.DataDir(node); got != in(c.want) {
				t.Errorf("the data are in %s, want %s", got, c.want)
			}
			if notes := l.MisplacedWarning(node) + strings.Join(l.Notes(node), " "); !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
				t.Errorf("the notes are %q, want %q", notes, c.note)
			}
			if err := l.Check(node, false); (err != nil) != c.refused {
				t.Errorf("the check says %v", err)
			}
			if err := l.Check(node, true); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestPlacesOfBitnami(t *testing.T) {
	const home, theirs, chart = "var/lib/rabbitmq", "bitnami/rabbitmq/mnesia", "opt/bitnami/rabbitmq/.rabbitmq/mnesia"
	for name, c := range map[string]struct {
		base, mount, file string
		want, note        string
		refused           bool
	}{
		"the top":               {mount: "bitnami", want: theirs + "/warren/r@mq"},
		"the middle":            {mount: "bitnami/rabbitmq", want: theirs + "/warren/r@mq"},
		"mnesia":                {mount: theirs, want: theirs + "/warren/r@mq"},
		"the chart's":           {mount: chart, want: chart + "/warren/r@mq"},
		"only a configuration":  {mount: "bitnami/rabbitmq/conf", want: home + "/warren/r@mq"},
		"RabbitMQ's data":       {mount: "bitnami", file: theirs + "/rabbit@localhost/schema.DAT", want: theirs + "/warren/r@mq", note: "warren adopt", refused: true},
		"the same, moved":       {file: home + "/rabbitmq/mnesia/rabbit@localhost/schema.DAT", want: home + "/warren/r@mq", note: "warren adopt", refused: true},
		"data beside the mount": {mount: "bitnami", file: home + "/warren/r@mq/node", want: home + "/warren/r@mq", note: "may be lost"},
		"a base on no volume":   {mount: "bitnami", base: "data", want: "data/r@mq", note: "lies on no volume"},
		"a base on a volume":    {mount: "data", base: "data", want: "data/r@mq"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			l := Layout{Root: root, Home: filepath.Join(root, home), Mounts: []string{"/", filepath.Join(root, home)}}
			if c.mount != "" {
				l.Mounts = append(l.Mounts, filepath.Join(root, c.mount))
			}
			if c.base != "" {
				l.Base = filepath.Join(root, c.base)
			}
			if file := filepath.Join(root, c.file); c.file != "" {
				if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("{}"), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			if got := l.DataDir("r@mq"); got != filepath.Join(root, c.want) {
				t.Errorf("the data are in %s, want %s", got, c.want)
			}
			if notes := l.MisplacedWarning("r@mq") + strings.Join(l.Notes("r@mq"), " "); !strings.Contains(notes, c.note) || (c.note == "" && notes != "") {
				t.Errorf("the notes are %q, want %q", notes, c.note)
			}
			if err := l.Check("r@mq", false); (err != nil) != c.refused {
				t.Errorf("the check says %v", err)
			}
		})
	}
}
