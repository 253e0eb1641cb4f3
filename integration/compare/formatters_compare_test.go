//go:build compare

package compare

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/ctl/command"
	"warren/integration/cluster"
	"warren/integration/compare/transcript"
	"warren/integration/harness"
)

// formatters are those of RabbitMQ's manual. The empty one is each command's default.
var formatters = []string{"", "json", "erlang", "csv", "table", "pretty_table"}

// side is one of the two brokers.
type side struct {
	uri string
	// names puts this cluster's real names into the command lines of testdata/formatters.txt.
	names *strings.Replacer
	// run runs command lines in their order, at the first node unless they name another.
	run func(lines ...[]string) []cluster.Result
	// restartOther starts the other node after a command has stopped it, and partition cuts it off.
	restartOther, partition func()
	// settledPartition is in the JSON of cluster_status once the broker has taken in the partition.
	settledPartition string
}

// TestCompareFormatters runs each command of the tools with each formatter on both brokers, and compares the forms of the answers. The
// differences must be those that the manual lists; -golden writes that list. ANSWERS=DIR keeps what the tools have printed.
func TestCompareFormatters(t *testing.T) {
	sections, order := readSections(t)
	theirs, ours := rabbitSide(t), warrenSide(t)
	requireEveryCommand(t, theirs, sections)
	for _, s := range []side{theirs, ours} {
		makeSame(t, s.uri)
		attachConsumer(t, s.uri)
	}
	found := differences{}
	for _, section := range order {
		lines := slices.DeleteFunc(slices.Clone(sections[section]), func(l compared) bool { return l.known != "" })
		var usual []cluster.Result
		theirs.enter(t, section)
		ours.enter(t, section)
		for _, formatter := range formattersOf(section) {
			want, got := theirs.play(t, section, formatter, lines), ours.play(t, section, formatter, lines)
			if usual == nil {
				usual = want
			}
			keepAnswers(t, section+"-"+formatter, lines, want, got)
			for i, line := range lines {
				crashed := want[i].Code == 70 && usual[i].Code != 70 // RabbitMQ's formatter cannot write that answer
				if !crashed {
					found.add(line.text, formatter, compareForms(formatter, want[i], got[i]))
				}
			}
		}
	}
	found.requireListed(t, "../../docs/reference/compatibility.md")
}

// formattersOf leaves only json for the commands that stop a node. They have no result that another formatter could write, and each
// round restarts RabbitMQ.
func formattersOf(section string) []string {
	if section == "membership" || section == "stop" || section == "shutdown" {
		return []string{"json"}
	}
	return formatters
}

// enter brings a broker into the state of a section.
func (s side) enter(t *testing.T, section string) {
	t.Helper()
	switch section {
	case "stop", "shutdown":
		s.must(t, "rabbitmqctl -n OTHER await_startup")
	case "alarm":
		s.must(t, "rabbitmqctl set_vm_memory_high_watermark 0")
		s.await(t, "rabbitmq-diagnostics check_local_alarms", func(r cluster.Result) bool { return r.Code != 0 })
	case "partition":
		s.must(t, "rabbitmqctl set_vm_memory_high_watermark 0.4")
		s.await(t, "rabbitmq-diagnostics check_alarms", func(r cluster.Result) bool { return r.Code == 0 })
		s.partition()
		s.await(t, "rabbitmqctl cluster_status --formatter json", func(r cluster.Result) bool {
			other := s.names.Replace("OTHER")
			running := regexp.MustCompile(`"running_nodes":\[[^]]*\]`).FindString(r.Stdout)
			return running != "" && !strings.Contains(running, other) && strings.Contains(r.Stdout, s.settledPartition)
		})
	}
}

// play runs the lines of a section with one formatter.
func (s side) play(t *testing.T, section, formatter string, lines []compared) []cluster.Result {
	t.Helper()
	switch section {
	case "healthy":
		declareOfEachType(t, s.uri)
	case "stop", "shutdown":
		defer s.restartOther()
	}
	var all [][]string
	for _, line := range lines {
		words := append(s.words(line.text), "--quiet")
		if formatter != "" {
			words = append(words, "--formatter", formatter)
		}
		all = append(all, words)
	}
	return s.run(all...)
}

func (s side) words(line string) []string { return transcript.Words(s.names.Replace(line)) }

func (s side) must(t *testing.T, line string) {
	t.Helper()
	if r := s.run(s.words(line))[0]; r.Code != 0 {
		t.Fatalf("%s: %+v", line, r)
	}
}

func (s side) await(t *testing.T, line string, done func(cluster.Result) bool) {
	t.Helper()
	cluster.Eventually(t, harness.Hang, line, func() bool { return done(s.run(s.words(line))[0]) })
}

func rabbitSide(t *testing.T) side {
	t.Setenv("PLUGINS", "rabbitmq_management rabbitmq_prometheus rabbitmq_shovel rabbitmq_federation rabbitmq_amqp1_0")
	p := startPeerOf(t, peerScript, 2)
	script := func(args ...string) {
		if out, err := p.command(t.Context(), "", args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	pid, err := os.ReadFile(filepath.Join(p.dir, "rmq1", "pid"))
	if err != nil {
		t.Fatal(err)
	}
	port := strings.TrimSuffix(peerPort, "0") + "1"
	return side{
		uri: "amqp://guest:guest@127.0.0.1:" + port + "/",
		names: strings.NewReplacer("SELF", "rmq1@localhost", "OTHER", "rmq2@localhost", "PID", string(pid), "PORT", port,
			"FILE", filepath.Join(p.dir, "scratch")),
		run: func(lines ...[]string) []cluster.Result { return p.runMany(t, lines) },
		restartOther: func() {
			cluster.Eventually(t, harness.Hang, "the node has ended", func() bool {
				out, _ := p.command(t.Context(), "", "status").Output() // a failure only prolongs the wait
				return strings.Contains(string(out), "rmq2@localhost pid=down")
			})
			script("start-node", "2")
		},
		// The nodes find each other again at once, and Mnesia then reports the partition.
		partition:        func() { script("ctl", "1", "eval", "erlang:disconnect_node('rmq2@localhost').") },
		settledPartition: `"partitions":{"rmq1`,
	}
}

// runMany runs command lines in one Erlang runtime.
func (p *peer) runMany(t *testing.T, lines [][]string) (results []cluster.Result) {
	t.Helper()
	var text strings.Builder
	for _, words := range lines {
		text.WriteString(strings.Join(words, "\t") + "\n")
	}
	commands, answers := filepath.Join(p.dir, "commands"), filepath.Join(p.dir, "answers")
	driver, err := filepath.Abs("testdata/many_commands.exs")
	if err := cmp.Or(err, os.WriteFile(commands, []byte(text.String()), 0o600)); err != nil {
		t.Fatal(err)
	}
	// The tool evaluates its expression twice, the first time to validate it and without any variables.
	cmd := p.command(t.Context(), "", "ctl", "1", "exec", fmt.Sprintf("if binding()[:options], do: Code.eval_file(%q); :ok", driver))
	cmd.Env = append(cmd.Env, "COMMANDS="+commands, "ANSWERS="+answers)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("run RabbitMQ's tools: %v\n%s", err, out)
	}
	content, err := os.ReadFile(answers)
	if err := cmp.Or(err, os.Remove(answers)); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(content)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		code, ofCode := strconv.Atoi(fields[0])
		stdout, ofStdout := base64.StdEncoding.DecodeString(fields[1])
		stderr, ofStderr := base64.StdEncoding.DecodeString(fields[2])
		if err := cmp.Or(ofCode, ofStdout, ofStderr); err != nil {
			t.Fatal(err)
		}
		results = append(results, cluster.Result{Stdout: string(stdout), Stderr: string(stderr), Code: code})
	}
	return results
}

func warrenSide(t *testing.T) side {
	c, network := cluster.StartCut(t, 3, "")
	_, port, _ := strings.Cut(c.Address(1), ":")
	pid := regexp.MustCompile(`OS PID: (\d+)`).FindStringSubmatch(c.Ctl(1, "status"))[1]
	env, dialer := command.SystemEnv(), command.Dialer{Registry: c.Registry()}
	env.Stdin, env.Dial, env.CookieFile, env.Etc = nil, dialer.Dial, dialer.CookieFile, t.TempDir() // rabbitmq-plugins writes below Etc
	if err := os.Mkdir(filepath.Join(env.Etc, "warren"), 0o700); err != nil {
		t.Fatal(err)
	}
	env.Getenv = func(name string) string { return map[string]string{"RABBITMQ_NODENAME": c.Name(1)}[name] }
	return side{
		uri:   c.URI(1),
		names: strings.NewReplacer("SELF", c.Name(1), "OTHER", c.Name(3), "PID", pid, "PORT", port, "FILE", filepath.Join(c.Dir, "scratch")),
		run: func(lines ...[]string) (results []cluster.Result) {
			for _, words := range lines {
				var stdout, stderr strings.Builder
				env.Stdout, env.Stderr = &stdout, &stderr
				code := command.Main(t.Context(), words, env, nil)
				results = append(results, cluster.Result{Stdout: stdout.String(), Stderr: stderr.String(), Code: code})
			}
			return results
		},
		restartOther: func() {
			cluster.Eventually(t, harness.Hang, "the node has ended", func() bool { return !c.Runs(3) })
			c.StartNode(3)
		},
		partition:        func() { network.Isolate(3) },
		settledPartition: `"partitions":{}`,
	}
}

// declareOfEachType declares the queues that the command lines name beside those of makeSame.
func declareOfEachType(t *testing.T, uri string) {
	t.Helper()
	conn := harness.Dial(t, uri)
	defer conn.Close()
	ch := harness.ChannelOf(t, conn)
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for name, kind := range map[string]string{"doomed": "classic", "quorum": "quorum", "stream": "stream"} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind}); err != nil {
			t.Fatal(err)
		}
		if d, err := ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{Body: []byte("x")}); err != nil || !d.Wait() {
			t.Fatalf("publish to %s: %v", name, err)
		}
	}
}

// attachConsumer gives the lists of connections, channels and consumers a row.
func attachConsumer(t *testing.T, uri string) {
	t.Helper()
	if _, err := harness.ChannelOf(t, harness.Dial(t, uri)).Consume("name with space", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
}

// readSections returns the command lines under each heading [NAME], and the headings in their order.
func readSections(t *testing.T) (sections map[string][]compared, order []string) {
	sections = map[string][]compared{}
	for _, line := range readCompared(t, "testdata/formatters.txt") {
		if name, ok := strings.CutPrefix(line.text, "["); ok {
			order = append(order, strings.TrimSuffix(name, "]"))
			continue
		}
		name := order[len(order)-1]
		sections[name] = append(sections[name], line)
	}
	return sections, order
}

// requireEveryCommand fails if a command of RabbitMQ's tools has no line.
func requireEveryCommand(t *testing.T, theirs side, sections map[string][]compared) {
	t.Helper()
	has := map[string]bool{}
	for _, line := range slices.Concat(slices.Collect(maps.Values(sections))...) {
		has[commandOf(line.text)] = true
	}
	for _, tool := range []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-upgrade", "rabbitmq-plugins"} {
		help := theirs.run([]string{tool, "help", "--list-commands"})[0].Stdout
		listed := regexp.MustCompile(`(?m)^   (\w+)  `).FindAllStringSubmatch(help, -1)
		if len(listed) == 0 {
			t.Fatalf("%s lists no commands:\n%s", tool, help)
		}
		for _, match := range listed {
			if !has[match[1]] {
				t.Errorf("testdata/formatters.txt lacks %s %s", tool, match[1])
			}
		}
	}
}

// keepAnswers writes both brokers' answers into the directory that ANSWERS names, if it does.
func keepAnswers(t *testing.T, name string, lines []compared, want, got []cluster.Result) {
	t.Helper()
	dir := os.Getenv("ANSWERS")
	if dir == "" {
		return
	}
	var text strings.Builder
	for i, line := range lines {
		fmt.Fprintf(&text, "$ %s\n--- RabbitMQ, exit %d\n%s%s--- Warren, exit %d\n%s%s\n", line.text,
			want[i].Code, want[i].Stdout, want[i].Stderr, got[i].Code, got[i].Stdout, got[i].Stderr)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".txt"), []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}
