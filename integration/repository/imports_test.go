package repository

import (
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxSubfolders is the number of packages and folders that one folder may hold, so that its listing stays readable.
const maxSubfolders = 12

// The import rules that are not an order. Paths are relative to the root of the repository.
var (
	// pureCores do no I/O, read no clock and start no goroutine.
	pureCores = []string{
		"dataplane/gm", "dataplane/exchange", "dataplane/exchange/loss", "dataplane/broker/declare", "dataplane/broker/bridge/transfer",
		"dataplane/broker/queues/harm", "metadata/state", "metadata/policy", "metadata/placement", "metadata/forecast",
	}
	// timedCores are pure too, but may name the types of package time; see TestClocksAreArguments.
	timedCores = []string{"dataplane/broker/queues/mastership"}
	impure     = []string{"net", "os", "time", "sync", "math/rand", "math/rand/v2", "log", "log/slog"}

	protocols = []string{"dataplane/door/amqp", "dataplane/door/amqp10", "dataplane/door/mqtt", "dataplane/door/stomp"}
	// Within the data plane, only protocolUsers import the servers of the protocols.
	protocolUsers = []string{"dataplane/broker/clients", "dataplane/broker/brokertest"}

	// Outside assembler, the data plane imports only sharedMetadata of the metadata plane.
	assembler      = "dataplane/broker"
	sharedMetadata = []string{"metadata/state", "metadata/base"}
)

// importOrder lists the subfolders of each ordered folder from top to bottom. A subfolder imports only those that follow it.
type importOrder map[string][]string

var orderedList = regexp.MustCompile(`(?m)^// Each of its parts imports only the parts below it in this list:\n//\n((?://  .*\n)+)`)

// readImportOrder takes the order of each folder from the list in its doc.go, so that the comment and the rule cannot differ.
func readImportOrder(t *testing.T, folders map[string][]string) importOrder {
	t.Helper()
	order := importOrder{".": {"integration", "docs", "bench", "ctl", "dataplane", "metadata"}}
	entry := regexp.MustCompile(`(?m)^//   - ([\w-]+): `)
	for folder := range folders {
		comment, _ := os.ReadFile(path.Join("../..", folder, "doc.go")) // a folder without the file has no order
		if list := orderedList.FindSubmatch(comment); list != nil {
			for _, name := range entry.FindAllSubmatch(list[1], -1) {
				order[folder] = append(order[folder], string(name[1]))
			}
		}
	}
	return order
}

// subfolders maps each folder that is or holds a package to its sorted subfolders.
func subfolders(packages []listedPackage) map[string][]string {
	folders := map[string][]string{}
	for _, p := range packages {
		folder := relative(p.ImportPath)
		folders[folder] = slices.Clip(folders[folder])
		for ; folder != "."; folder = path.Dir(folder) {
			parent := path.Dir(folder)
			folders[parent] = slices.Compact(slices.Sorted(slices.Values(append(folders[parent], path.Base(folder)))))
		}
	}
	return folders
}

func relative(importPath string) string { return strings.TrimPrefix(importPath, "warren/") }

func under(folder string, parents ...string) bool {
	return slices.ContainsFunc(parents, func(parent string) bool { return folder == parent || strings.HasPrefix(folder, parent+"/") })
}

// forbidden says why the package in the folder from may not have an import. It returns the empty string if the import is allowed.
func (order importOrder) forbidden(from, importPath string) string {
	to := relative(importPath)
	switch {
	case slices.Contains(pureCores, from) && slices.Contains(impure, importPath):
		return "a pure core does no I/O and reads no clock"
	case slices.Contains(timedCores, from) && slices.Contains(impure, importPath) && importPath != "time":
		return "a pure core does no I/O; the time is an argument"
	case to == importPath:
		return "" // a library
	case under(from, "dataplane") && !under(from, assembler) && under(to, "metadata") && !under(to, sharedMetadata...):
		return "only the broker sees more of the metadata plane than its state and its utilities"
	case under(from, "dataplane") && slices.Contains(protocols, to) && !under(from, protocolUsers...):
		return "only the listeners know the servers of the protocols"
	case to == assembler && under(from, assembler):
		return "the broker assembles its parts, which do not know it"
	}
	importer, imported := strings.Split(from, "/"), strings.Split(to, "/")
	for depth := range min(len(importer), len(imported)) {
		if importer[depth] == imported[depth] {
			continue
		}
		folder := path.Clean(path.Join(importer[:depth]...))
		if slices.Index(order[folder], importer[depth]) > slices.Index(order[folder], imported[depth]) {
			return fmt.Sprintf("%s stands below %s in the order of the folder %s", importer[depth], imported[depth], folder)
		}
		break
	}
	return ""
}

func TestImportEdges(t *testing.T) {
	packages := listPackages(t)
	order := readImportOrder(t, subfolders(packages))
	for _, p := range packages {
		for _, to := range p.Imports {
			if why := order.forbidden(relative(p.ImportPath), to); why != "" {
				t.Errorf("%s imports %s: %s", p.ImportPath, to, why)
			}
		}
	}
}

func TestForbiddenEdgesAreSeen(t *testing.T) {
	folders := subfolders(listPackages(t))
	order := readImportOrder(t, folders)
	for _, edge := range [][2]string{
		{"dataplane/gm", "time"},
		{"dataplane/broker/queues/mastership", "os"},
		{"metadata/raftstore", "warren/dataplane/link"},
		{"metadata/state", "warren/metadata/forecast"},
		{"dataplane/mirror", "warren/metadata/raftstore"},
		{"ctl/command", "warren/bench"},
		{"dataplane/door/amqp", "warren/dataplane/door/mqtt"},
		{"dataplane/link", "warren/dataplane/broker"},
		{"dataplane/message/property", "warren/dataplane/door"},
		{"dataplane/storage/journal", "warren/dataplane/storage/store"},
		{"ctl/server", "warren/ctl/command"},
		{"dataplane/broker/declare", "warren/dataplane/broker"},
	} {
		if _, exists := folders[edge[0]]; !exists {
			t.Errorf("there is no package %s", edge[0])
		}
		if order.forbidden(edge[0], edge[1]) == "" {
			t.Errorf("%s may import %s", edge[0], edge[1])
		}
	}
}

// A rule about a path that does not exist would pass in silence.
func TestImportRulesNameWhatExists(t *testing.T) {
	folders := subfolders(listPackages(t))
	for _, folder := range slices.Concat(pureCores, timedCores, protocols, protocolUsers, sharedMetadata, []string{assembler}) {
		if _, exists := folders[folder]; !exists {
			t.Errorf("an import rule names %s, which does not exist", folder)
		}
	}
	for folder, listed := range readImportOrder(t, folders) {
		if !slices.Equal(slices.Sorted(slices.Values(listed)), folders[folder]) {
			t.Errorf("the order of the folder %s lists %v, but the folder holds %v", folder, listed, folders[folder])
		}
	}
}

func TestFoldersExplainThemselves(t *testing.T) {
	packages := listPackages(t)
	folders := subfolders(packages)
	order := readImportOrder(t, folders)
	hasCode := map[string]bool{}
	for _, p := range packages {
		hasCode[relative(p.ImportPath)] = slices.ContainsFunc(p.GoFiles, func(name string) bool { return name != "doc.go" })
	}
	for _, folder := range slices.Sorted(maps.Keys(folders)) {
		if n := len(folders[folder]); n > maxSubfolders {
			t.Errorf("%s has %d subfolders, more than %d; group them", folder, n, maxSubfolders)
		}
		onlyGroups := !hasCode[folder] && path.Base(folder) != "internal" && !under(folder, "integration", "docs")
		if onlyGroups && order[folder] == nil {
			t.Errorf("%s only groups packages, so its doc.go must list them in the order of their imports", folder)
		}
	}
}
