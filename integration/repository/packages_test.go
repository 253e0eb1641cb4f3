package repository

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren/integration/repository/recorded"
)

// layer is a section of the map of packages. A package belongs to the layer that names its nearest folder.
type layer struct {
	title   string
	folders []string
}

var layers = []layer{
	{"Tools, the HTTP API and the console", []string{"ctl"}},
	{"The parts of a node", []string{"dataplane/broker"}},
	{"Clients' protocols", []string{
		"dataplane/door/amqp", "dataplane/door/amqp10", "dataplane/door/mqtt", "dataplane/door/stomp", "dataplane/door/websocket", "dataplane/door", "dataplane/base/network/connlimit",
		"dataplane/door/incoming", "dataplane/door/outgoing", "dataplane/base/files/spool", "dataplane/base/network/webhost",
	}},
	{"Messages, routing and queues", []string{
		"dataplane/message", "dataplane/exchange", "dataplane/queue", "dataplane/origin", "dataplane/stream", "dataplane/queue/selection",
		"dataplane/exchange/loss", "dataplane/queue/ages",
	}},
	{"Replication and links between nodes", []string{"dataplane/mirror", "dataplane/gm", "dataplane/link", "dataplane/link/exitwatch"}},
	{"Storage", []string{"dataplane/storage/backingqueue", "dataplane/mirror/snapshot", "dataplane/base/files/vfs"}},
	{"Metadata", []string{"metadata"}},
	{"Shared utilities", []string{"dataplane", "retry"}},
	{"Benchmarks, tests and examples", []string{"bench", "integration", "docs"}},
}

// layerOf returns the index of a folder's layer, or -1.
func layerOf(folder string) int {
	for {
		found := slices.IndexFunc(layers, func(l layer) bool { return slices.Contains(l.folders, folder) })
		parent := strings.LastIndex(folder, "/")
		if found >= 0 || parent < 0 {
			return found
		}
		folder = folder[:parent]
	}
}

func TestGeneratedMapOfPackages(t *testing.T) {
	// The citations in a comment are paths from the root of the repository, and would lead nowhere on the page.
	subject, citation := regexp.MustCompile(`^(Package|Command) \S+ `), regexp.MustCompile(` \([^()]*\.md[^()]*\)`)
	rows := make([]string, len(layers))
	for _, p := range listPackages(t) {
		folder := strings.TrimPrefix(p.ImportPath, "warren/")
		index := layerOf(folder)
		if index < 0 || !subject.MatchString(p.Doc) {
			t.Errorf("%s needs a layer, and a comment that begins with \"Package\" or \"Command\" and its name", folder)
			continue
		}
		rows[index] += recorded.Row("`"+folder+"`", citation.ReplaceAllString(subject.ReplaceAllString(p.Doc, ""), ""))
	}
	var page strings.Builder
	for i, l := range layers {
		page.WriteString("## " + l.title + "\n\n" + recorded.Header("package", "what it does") + rows[i] + "\n")
	}
	recorded.Section(t, Path(t, "docs/design/packages.md"), "packages", page.String())
}
