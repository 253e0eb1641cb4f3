//go:build soak

package life

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/integration/harness"
)

// tool runs an operator's command, which has to succeed.
func (l *life) tool(tool string, node int, args ...string) {
	began := time.Now()
	r := l.c.Tool(tool, node, args...)
	l.t.Logf("%s has taken %.1f s", args[0], time.Since(began).Seconds())
	if r.Code != 0 {
		l.t.Errorf("%s %s on node %d: exit %d\n%.1000s%.1000s", tool, strings.Join(args, " "), node, r.Code, r.Stdout, r.Stderr)
	}
}

func (l *life) leader() int {
	var name string
	l.await("the metadata have a leader", func() error {
		name = harness.StatusOf(l.c, 3).Leader
		if name == "" {
			return errors.New("node 3 names none")
		}
		return nil
	})
	return l.c.Index(name)
}

// metrics are what some nodes tell Prometheus.
type metrics struct {
	series int
	sums   map[string]float64 // by name
}

func (l *life) scrape(path string, from ...int) (metrics, error) {
	m := metrics{sums: map[string]float64{}}
	for _, i := range from {
		text, err := request(l.ctx, "GET", l.c.MetricsAddress(i)+path, "")
		if err != nil {
			return m, err
		}
		for line := range strings.Lines(text) {
			end := strings.IndexAny(line, "{ ")
			if end < 0 || line[0] == '#' {
				continue
			}
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' ')+1:]), 64)
			if err != nil {
				return m, err
			}
			m.series++
			m.sums[line[:end]] += value
		}
	}
	return m, nil
}

// haveSums checks metrics that are added up over all nodes.
func (l *life) haveSums(want map[string]int) error {
	m, err := l.scrape("/metrics", nodes...)
	if err != nil {
		return err
	}
	for name, value := range want {
		if sum, ok := m.sums[name]; !ok {
			err = errors.Join(err, fmt.Errorf("no node has %s", name))
		} else if sum != float64(value) {
			err = errors.Join(err, fmt.Errorf("%s adds up to %v instead of %d", name, sum, value))
		}
	}
	return err
}

// settle waits until the cluster is whole, and each client has been served since.
func (l *life) settle() {
	l.await("all nodes serve, and all queues have their copies", func() error {
		return l.haveSums(map[string]int{
			"warren_cluster_nodes_running": len(nodes) * len(nodes), "warren_paused": 0, "warren_maintenance": 0,
			"warren_queues_down": 0, "warren_queues_unmeasured": 0, "warren_queues_short_of_copies": 0,
		})
	})
	whole := time.Now()
	l.await("all clients are served", func() error { return l.clients.servedSince(whole) })
}

// diagnose runs the doctor on a node, and also returns what it has printed.
func (l *life) diagnose(node int) (diagnosis admin.Diagnosis, printed string, err error) {
	r := l.c.Tool("rabbitmqctl", node, "doctor", "--formatter", "json")
	if err := json.Unmarshal([]byte(r.Stdout), &diagnosis); err != nil || diagnosis.Node == "" {
		return diagnosis, r.Stdout, errors.Join(fmt.Errorf("the doctor gives no diagnosis: %+v", r), err)
	}
	return diagnosis, r.Stdout, nil
}

// askDoctor keeps the diagnosis in a file of the records, and accepts nothing critical.
func (l *life) askDoctor(file string) {
	diagnosis, printed, err := l.diagnose(3)
	l.t.write(l.t.create(file), printed)
	if err != nil {
		l.t.Errorf("%v", err)
		return
	}
	l.t.figure("the doctor has %d findings", len(diagnosis.Findings))
	for _, f := range diagnosis.Findings {
		l.t.figure("  %s: %s (%s)", f.Severity, f.Summary, f.Kind)
		if f.Severity == admin.SeverityCritical {
			l.t.Errorf("the doctor finds something critical: %s. %s", f.Summary, f.Cause)
		}
	}
}

var errNotFound = errors.New("not found")

// web uses no proxy, and keeps no connection to a node that may be killed.
var web = http.Client{Timeout: patience / 2, Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}}

func request(ctx context.Context, verb, url, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, verb, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := web.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	switch {
	case answer.StatusCode == http.StatusNotFound:
		return "", fmt.Errorf("%s %s: %w", verb, url, errNotFound)
	case answer.StatusCode >= http.StatusMultipleChoices:
		return "", fmt.Errorf("%s %s: %s: %s", verb, url, answer.Status, text)
	}
	return string(text), err
}
