package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"runtime/pprof"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/monitor/historystore"
	"warren/ctl/monitor/redact"
	"warren/ctl/server/launch"
	"warren/dataplane/broker/host/machine"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// processorSample is the duration of the CPU profile in a bug report.
const processorSample = time.Second

// bundleFiles collects the named node's files for a bug report, with their secrets hidden. It forwards a request for another node.
func (a doctorAdmin) bundleFiles(ctx context.Context, of admin.ObjectName) ([]admin.BundleFile, error) {
	if of.Name != a.cfg.Node {
		if !a.n.IsResponsive(of.Name) {
			return nil, admin.Errorf(admin.CodeUnreachable, "it does not answer %s", a.cfg.Node)
		}
		return admin.BundleFiles.All(ctx, a.peer(of.Name), of)
	}
	var b bundle
	status, err := a.prober.Status(ctx, admin.None{})
	b.addJSON("status.json", status, err)
	cluster, err := admin.ClusterStatus.Ask(ctx, a.self, admin.None{})
	b.addJSON("cluster_status.json", cluster, err)
	settings, err := admin.Environment.All(ctx, a.self, admin.None{})
	var lines strings.Builder
	for _, s := range settings {
		fmt.Fprintf(&lines, "%s = %s\n", s.Name, redact.Setting(s.Name, s.Value))
	}
	b.add("configuration.txt", []byte(lines.String()), err)
	everything := history.Query{Limit: historystore.MaxEvents}
	a.n.View(func(s *state.State) {
		for _, v := range s.Vhosts() {
			everything.VHosts = append(everything.VHosts, v.Name)
		}
	})
	events, err := admin.History.All(ctx, a.self, everything)
	b.addJSON("history.json", events, err)
	shovels, ofShovels := admin.ShovelsOfNode.All(ctx, a.self, admin.None{})
	b.addJSON("shovels.json", shovels, ofShovels)
	links, ofLinks := admin.LinksOfNode.All(ctx, a.self, admin.None{})
	b.addJSON("federation_links.json", links, ofLinks)
	b.addProcess(ctx, a.cfg)
	return b.files, nil
}

func (p *stoppedNodeAdmin) bundleFiles(ctx context.Context, of admin.ObjectName) ([]admin.BundleFile, error) {
	if of.Name != p.cfg.Node {
		return nil, admin.Errorf(admin.CodeUnreachable, "the application of %s is stopped, so it asks no other node", p.cfg.Node)
	}
	var b bundle
	status, err := p.status(ctx, admin.None{})
	b.addJSON("status.json", status, err)
	b.addProcess(ctx, p.cfg)
	return b.files, nil
}

// bundle is one node's part of a bug report.
type bundle struct{ files []admin.BundleFile }

// add adds a file to the bundle. If err is set, it adds NAME.error with the error's text instead.
func (b *bundle) add(name string, content []byte, err error) {
	if err != nil {
		name, content = name+".error", []byte(redact.Text(err.Error())+"\n")
	}
	b.files = append(b.files, admin.BundleFile{Name: name, Content: content})
}

func (b *bundle) addJSON(name string, v any, err error) {
	var text []byte
	if err == nil {
		text, err = json.MarshalIndent(v, "", " ")
	}
	b.add(name, []byte(redact.JSON(string(text))), err)
}

// addProcess adds the log and the Go profiles. The profiles contain only stacks and sizes, and none of the memory's contents.
func (b *bundle) addProcess(ctx context.Context, cfg launch.Config) {
	var log strings.Builder
	for _, line := range cfg.LogTail.Last(math.MaxInt32) {
		log.WriteString(redact.Text(line) + "\n")
	}
	b.add("log.txt", []byte(log.String()), nil)
	if !machine.IsReal(cfg.Machine) {
		return
	}
	var stacks, heap, processor bytes.Buffer
	err := pprof.Lookup("goroutine").WriteTo(&stacks, 1)
	b.add("goroutines.txt", stacks.Bytes(), err)
	err = pprof.Lookup("heap").WriteTo(&heap, 0)
	b.add("heap.pprof", heap.Bytes(), err)
	if err = pprof.StartCPUProfile(&processor); err == nil {
		retry.Sleep(ctx, processorSample)
		pprof.StopCPUProfile()
	}
	b.add("cpu.pprof", processor.Bytes(), err)
}
