//go:build compare

package conformance

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren/ctl/command/localcluster/porttest"
	"warren/integration/cluster"
)

// A conversation is what a careless client of MQTT or STOMP says. It is played on RabbitMQ up to the first step that RabbitMQ does
// not serve. Warren must serve the same steps and deliver the same messages; it may do more.
//
// A step is a verb and words NAME=VALUE, escaped as in a URL's query. In a value, ~ stands for a name that no other run has.

const (
	// settling is how long RabbitMQ gets for its deliveries. One that comes later is not demanded of Warren.
	settling = 40 * time.Millisecond
	// timeout is how long a broker may take for an answer or a delivery that is due.
	timeout = 3 * time.Second
	// runsPerVHost is after how many runs their leftovers are removed.
	runsPerVHost = 40
)

// dialect is what differs between the protocols.
type dialect struct {
	generate func(chance) []string
	client   func(at site, token string) talker
	idle     string // a step that only shows that the connection goes on
	// excuse returns the words with which docs/reference/compatibility.md explains that Warren refuses a step or withholds its message.
	excuse func(s step, before []step) string
}

// talker is the client of one run.
type talker interface {
	// say returns nil if the broker has served the step, and goes on serving.
	say(index int, s step) error
	// heard describes the messages that have come so far. Each begins with the index of its step and a space.
	heard() []string
	close()
}

// site is a broker with its ports.
type site struct {
	Broker
	mqtt, stomp, webMQTT, webSTOMP string
}

func siteAt(base int) (s site, conf string) {
	at := func(i int) string { return fmt.Sprint("127.0.0.1:", base+i) }
	s = site{mqtt: at(1), stomp: at(2), webMQTT: at(3), webSTOMP: at(4)}
	return s, fmt.Sprintf("mqtt.listeners.tcp.1 = %s\nstomp.listeners.tcp.1 = %s\nweb_mqtt.tcp.port = %d\nweb_stomp.tcp.port = %d\n",
		s.mqtt, s.stomp, base+3, base+4)
}

// startSites starts both brokers. One that PEER_RUNS names needs the plugins, at the four ports above its base port plus 40.
func startSites(t *testing.T) (rabbit, warren site) {
	rabbit, conf := siteAt(cmp.Or(setting("PEER_RUNS", 0), setting("PEER_PORT", 24500)) + 40)
	file := filepath.Join(t.TempDir(), "extra.conf")
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("EXTRA_CONF", file)
	t.Setenv("PLUGINS", "rabbitmq_management rabbitmq_web_mqtt rabbitmq_web_stomp")
	rabbit.Broker = startRabbitMQ(t)
	warren, conf = siteAt(5672 + porttest.Offset(t))
	// RabbitMQ admits guest from every page.
	c := cluster.StartConfigured(t, 1, conf+"web_mqtt.allow_origins.1 = *\nweb_stomp.allow_origins.1 = *\n")
	warren.Broker = Broker{AMQP: c.Address(1), HTTP: c.HTTPAddress(1)}
	return rabbit, warren
}

type word struct{ name, value string }

type step struct {
	verb  string
	words []word
}

func parseStep(line, token string) step {
	fields := strings.Fields(line)
	s := step{verb: fields[0]}
	for _, field := range fields[1:] {
		name, value, _ := strings.Cut(strings.ReplaceAll(field, "~", token), "=")
		name, _ = url.QueryUnescape(name) // chance.word has escaped both
		value, _ = url.QueryUnescape(value)
		s.words = append(s.words, word{name, value})
	}
	return s
}

func (s step) find(name string) (value string, present bool) {
	if at := slices.IndexFunc(s.words, func(w word) bool { return w.name == name }); at >= 0 {
		return s.words[at].value, true
	}
	return "", false
}

func (s step) text(name, otherwise string) string {
	if value, present := s.find(name); present {
		return value
	}
	return otherwise
}

func (s step) number(name string, otherwise int) int {
	if n, err := strconv.ParseInt(s.text(name, ""), 0, 64); err == nil {
		return int(n)
	}
	return otherwise
}

// chance makes the choices of one conversation.
type chance struct{ *rand.Rand }

func (c chance) in(percent int) bool { return c.IntN(100) < percent }

func (c chance) of(values ...string) string { return values[c.IntN(len(values))] }

// word is, in so many of a hundred cases, a space and a word with one of the values.
func (c chance) word(percent int, name string, values ...string) string {
	if !c.in(percent) {
		return ""
	}
	return " " + url.QueryEscape(name) + "=" + url.QueryEscape(c.of(values...))
}

// mangled is a text, now and then with what clients leave in theirs.
func (c chance) mangled(text string) string {
	if !c.in(25) {
		return text
	}
	at := []int{0, len(text), len(text), c.IntN(len(text) + 1)}[c.IntN(4)]
	return text[:at] + c.of(" ", "\n", "\r\n", "\t", "\x00", "\x1b[1m", "\xe9", "é", "\uffff", "\ufeff", "/", "//", ".", "..", "#", "+",
		"*", "$", "%", "%2F", ":", "\\", "'", "@@", strings.Repeat("x", 200), strings.Repeat("x", 300)) + text[at:]
}

// inbox gathers what a client's readers hear.
type inbox struct {
	mu  sync.Mutex
	all []string
}

func (in *inbox) add(format string, args ...any) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.all = append(in.all, fmt.Sprintf(format, args...))
}

func (in *inbox) heard() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.all)
}

// match plays one conversation after the other on both brokers.
type match struct {
	dialect
	rabbit, warren site
	manual         string
	runs           int
	tally          *tally
}

type tally struct{ conversations, steps, messages, excused, found atomic.Int64 }

var lastRun atomic.Int64

// renew replaces the virtual hosts.
func (m *match) renew(name string) error {
	for _, s := range []*site{&m.rabbit, &m.warren} {
		if strings.HasPrefix(s.VHost, "talk") {
			if _, _, err := s.request(http.MethodDelete, "vhosts/"+s.VHost, nil); err != nil {
				return err
			}
		}
		s.VHost = name
		if name != "" {
			if err := s.Prepare(); err != nil {
				return err
			}
		}
	}
	return nil
}

func newToken() string { return fmt.Sprintf("r%x%05d", os.Getpid(), lastRun.Add(1)) }

func stepOf(message string) int {
	i, _ := strconv.Atoi(strings.Fields(message)[0]) // see talker.heard
	return i
}

// difference is empty if Warren does all that RabbitMQ does, or the manual says why not. Only a first run is counted.
func (m *match) difference(lines []string, counts bool) string {
	m.runs++
	token := newToken()
	var steps []step
	theirs := m.client(m.rabbit, token)
	for i, line := range lines {
		s := parseStep(line, token)
		if theirs.say(i, s) != nil {
			break
		}
		steps = append(steps, s)
	}
	time.Sleep(settling)
	wanted := theirs.heard()
	ended := len(steps) < len(lines) || theirs.say(len(lines), parseStep(m.idle, "")) != nil
	theirs.close()
	if ended { // RabbitMQ has closed the connection, and so has sent the will
		wanted = slices.DeleteFunc(wanted, func(message string) bool {
			i := stepOf(message)
			return i >= len(steps) || steps[i].verb == "connect"
		})
	}

	excused := func(i int) bool {
		words := m.excuse(steps[i], steps[:i])
		listed := words != "" && strings.Contains(m.manual, words)
		if listed && counts {
			m.tally.excused.Add(1)
		}
		return listed
	}
	ours := m.client(m.warren, token)
	defer ours.close()
	for i, s := range steps {
		if err := ours.say(i, s); err != nil && excused(i) {
			return ""
		} else if err != nil {
			return fmt.Sprintf("step %d is not served: %v", i, err)
		}
	}
	for _, message := range wanted {
		if !slices.Contains(ours.heard(), message) && excused(stepOf(message)) {
			continue
		}
		for end := time.Now().Add(timeout); !slices.Contains(ours.heard(), message); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(end) {
				return fmt.Sprintf("this does not come: %.400q\nthese do: %.400q", message, ours.heard())
			}
		}
	}
	if counts {
		m.tally.steps.Add(int64(len(steps)))
		m.tally.messages.Add(int64(len(wanted)))
	}
	return ""
}

// compare reports a difference that shows three times: which messages a client gets can depend on their timing.
func (m *match) compare(t *testing.T, seed int) {
	lines := m.generate(chance{rand.New(rand.NewPCG(uint64(seed), 0))})
	m.tally.conversations.Add(1)
	first, whole := m.difference(lines, true), strings.Join(lines, "\n\t")
	if first == "" || m.difference(lines, false) == "" || m.difference(lines, false) == "" {
		return
	}
	m.tally.found.Add(1)
	lines = Shrink(lines, func(fewer []string) bool { return m.difference(fewer, false) != "" })
	if short := m.difference(lines, false); short != "" { // else it depends on timing
		first, whole = short, strings.Join(lines, "\n\t")
	}
	t.Errorf("seed %d: %s\n\t%s", seed, first, whole)
}

// compareConversations has the settings of TestGenerated, but for NODES=.
func compareConversations(t *testing.T, d dialect) {
	manual, err := os.ReadFile("../../../docs/reference/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	rabbit, warren := startSites(t)
	var taken atomic.Int64
	var total tally
	var jobs sync.WaitGroup
	for range setting("JOBS", 8) {
		m := &match{dialect: d, rabbit: rabbit, warren: warren, manual: string(manual), runs: runsPerVHost, tally: &total}
		jobs.Go(func() {
			var err error
			for err == nil && int(total.found.Load()) < setting("FIND", 10) {
				n := int(taken.Add(1))
				if n > setting("SCRIPTS", 2000) {
					break
				}
				if m.runs >= runsPerVHost {
					m.runs, err = 0, m.renew("talk"+newToken())
				}
				m.compare(t, setting("SEED", 1)+n-1)
			}
			if err = cmp.Or(err, m.renew("")); err != nil {
				t.Error(err)
			}
		})
	}
	jobs.Wait()
	t.Logf("%d conversations: %d steps served and %d messages delivered by both; %d differences that the manual lists, %d that it lacks",
		total.conversations.Load(), total.steps.Load(), total.messages.Load(), total.excused.Load(), total.found.Load())
	if total.messages.Load() < total.conversations.Load()/2 {
		t.Error("RabbitMQ has delivered too little for a comparison")
	}
}
