package metrics

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/info/vitals"
	"warren/dataplane/broker/config"
	"warren/integration/repository/recorded"
	"warren/metadata/state"
)

// everything is a node for which every metric has a series.
type everything struct{ admin.Node }

func (n everything) Call(ctx context.Context, request string, args any, row func(any) error) error {
	return n.Node.Call(ctx, request, args, func(answer any) error {
		switch a := answer.(type) {
		case admin.NodeActivity:
			a.Vitals = vitals.Totals{RoundTrips: map[string]vitals.Histogram{"other": {}}, ClockAhead: new(time.Duration), Store: &vitals.StoreSize{}}
			a.Deaths = new(traffic.Deaths).All()
			for name := range eventHelp {
				a.Events = append(a.Events, admin.EventCount{Counter: history.Counter{Name: name}})
			}
			answer = a
		case admin.NodeStatus:
			a.Plugins = []string{info.PluginMQTT}
			answer = a
		case info.Queue:
			a.Rejections, a.DroppedLetters = &info.Rejections{Since: 1000}, &info.DroppedLetters{Run: info.Run{Messages: 1}}
			a.HeadTimestamp, a.OldestArrival = 1, 1
			if !a.Mirrored {
				a.Name = state.RetainedTable
			}
			answer = a
		}
		return row(answer)
	})
}

type described struct {
	help, kind string
	labels     map[string]bool
}

// scrape describes the metrics at a path, by name.
func scrape(t *testing.T, path string) map[string]*described {
	t.Helper()
	w := httptest.NewRecorder()
	New(config.Default().Prometheus, everything{node()}, NodeInfo{}, slog.New(slog.DiscardHandler)).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	all, labelName := map[string]*described{}, regexp.MustCompile(`[{,](\w+)="`)
	var last *described
	for line := range strings.Lines(w.Body.String()) {
		switch words := strings.SplitN(strings.TrimSpace(line), " ", 4); {
		case strings.HasPrefix(line, "# HELP "):
			last = &described{help: strings.Join(words[3:], ""), labels: map[string]bool{}}
			all[words[2]] = last
		case last == nil:
			t.Fatalf("%s: %d %s", path, w.Code, w.Body)
		case strings.HasPrefix(line, "# TYPE "):
			last.kind = words[3]
		default:
			for _, m := range labelName.FindAllStringSubmatch(line, -1) {
				last.labels[m[1]] = true
			}
		}
	}
	return all
}

var placeholders = strings.NewReplacer("{{ $labels.instance }}", "NODE", "{{ $labels.rabbitmq_cluster }}", "CLUSTER", "{{ $value }}", "N",
	"takes {{ $value | humanizeDuration }}", "takes TIME", "take {{ $value | humanizeDuration }}", "take TIME", "{{ $labels.queue }}", "QUEUE",
	"{{ $value | humanizeTimestamp }}", "TIME", "{{ $value | humanizePercentage }}", "N%", "{{ $labels.peer }}", "PEER",
	"by {{ $value | humanizeDuration }}", "by TIME", "in {{ $value | humanizeDuration }}", "in TIME", "{{ $labels.filled_by }}", "Warren or another program",
	"{{ $value | humanizeDuration }}", "over 26 hours", "{{ $labels.kind }}", "shovel or link", "{{ $labels.name }}", "NAME",
	"{{ $labels.vhost }}", "VHOST", "{{ $labels.file }}", "FILE")

func TestGeneratedMetrics(t *testing.T) {
	const page = "../../../docs/reference/metrics.md"
	all := scrape(t, "/metrics/per-object")
	own, byLabels := recorded.Header("metric and labels", "meaning"), map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		labels := strings.Join(slices.Sorted(maps.Keys(all[name].labels)), ",")
		if strings.HasPrefix(name, "warren") {
			own += recorded.Row("`"+strings.TrimSuffix(name+"{"+labels+"}", "{}")+"`", all[name].help)
		} else if strings.HasPrefix(name, "rabbitmq") {
			byLabels[labels] = append(byLabels[labels], "`"+name+"`")
		}
	}
	recorded.Section(t, page, "warren metrics", own)
	theirs := recorded.Header("labels", "metrics")
	for _, labels := range slices.Sorted(maps.Keys(byLabels)) {
		theirs += recorded.Row(cmp.Or(strings.ReplaceAll(labels, ",", ", "), "none"), strings.Join(byLabels[labels], ", "))
	}
	recorded.Section(t, page, "rabbitmq metrics", theirs)

	rules, err := os.ReadFile("../../../packaging/prometheus/warren.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	table := recorded.Header("alert", "severity", "fires after", "what it says")
	for _, rule := range strings.Split(string(rules), "- alert: ")[1:] {
		field := func(name string) string {
			if m := regexp.MustCompile(`\b` + name + `: '?(.*?)['}]?\n`).FindStringSubmatch(rule); m != nil {
				return m[1]
			}
			return ""
		}
		name, _, _ := strings.Cut(rule, "\n")
		link := "[" + name + "](../" + strings.TrimPrefix(field("runbook_url"), "docs/") + ")"
		table += recorded.Row(link, field("severity"), cmp.Or(field("for"), "0s"), placeholders.Replace(strings.Trim(field("summary"), `"`)))
	}
	recorded.Section(t, page, "alerts", table)
}

func TestReleasedMetrics(t *testing.T) {
	var names []string
	for _, path := range []string{"/metrics", "/metrics/per-object"} {
		for name, m := range scrape(t, path) {
			names = append(names, path+" "+name+" "+m.kind)
			for label := range m.labels {
				names = append(names, path+" "+name+"{"+label+"}")
			}
		}
	}
	recorded.OnlyGrows(t, "testdata/released.txt", names)
}
