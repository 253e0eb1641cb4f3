package reconcile

import (
	"fmt"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/metadata/state"
)

func TestChangesShowOldAndNewValues(t *testing.T) {
	file := func(ttl, limit int, key string) string {
		return inV(fmt.Sprintf(`"policies":[{"name":"short","pattern":"^b","definition":{"max-length":%d}}]`, limit),
			fmt.Sprintf(`"queues":[{"name":"billing","arguments":{"x-message-ttl":%d}}]`, ttl),
			fmt.Sprintf(`"bindings":[{"source":"amq.topic","destination":"billing","destination_type":"queue","routing_key":%q}]`, key))
	}
	c := newCluster(t)
	wantLines(t, c.apply(file(3000, 70, "order.#"), pruning), "add vhost v", `add policy short [apply-to >"all"] [pattern >"^b"] [max-length >70]`,
		"add queue billing [x-message-ttl >3000]", "add binding amq.topic -> billing 'order.#'")
	p := c.apply(file(9000, 80, "order.paid"), pruning)
	wantLines(t, p, "change policy short [max-length 70>80]", "change queue billing [x-message-ttl 3000>9000]",
		"remove binding amq.topic -> billing 'order.#'", "add binding amq.topic -> billing 'order.paid'")
	if r := p.Report; r.Added != 1 || r.Changed != 2 || r.Removed != 1 || r.Unchanged != 1 {
		t.Errorf("the counts are %+v", r)
	}
	// Clients may still declare the queue in its former way, but a file that returns to that way differs.
	wantLines(t, c.apply(file(3000, 80, "order.paid"), pruning), "change queue billing [x-message-ttl 9000>3000]")
}

func TestExistingQueuesAndExchanges(t *testing.T) {
	queue := func(keys string) string { return `"queues":[{"name":"q"` + keys + `}]` }
	exchange := func(keys string) string { return `"exchanges":[{"name":"x","type":"topic"` + keys + `}]` }
	for _, tc := range []struct {
		before, after, want string
		refused             bool
	}{
		{before: queue(``), after: queue(`,"type":"classic","durable":true,"arguments":{"x-queue-type":"classic"}`)},
		{before: queue(`,"type":"quorum"`), after: queue(`,"arguments":{"x-queue-type":"quorum"}`)},
		{before: queue(``), after: queue(`,"arguments":{"x-queue-type":"undefined"}`)},
		{before: queue(``), after: queue(`,"type":"quorum"`), want: `[type "classic">"quorum"]`},
		{before: queue(`,"type":"quorum"`), after: queue(``), want: `[type "quorum">"classic"]`},
		{before: queue(`,"durable":false`), after: queue(``), want: `[durable false>true]`},
		{before: queue(`,"arguments":{"own":1}`), after: queue(`,"arguments":{"durable":false}`), want: `[durable >false] [own 1>]`},
		{before: queue(``), after: queue(`,"arguments":{"x-mesage-ttl":1}`), want: "x-mesage-ttl has no effect"},
		{queue(``), queue(`,"durable":false`), "cannot become transient", true},
		{queue(``), queue(`,"auto_delete":true`), "auto_delete cannot be altered", true},
		{queue(``), queue(`,"type":"stream"`), "no queue can become a stream", true},
		{queue(``), queue(`,"type":"fast"`), "unsupported queue type 'fast'", true},
		{queue(``), queue(`,"arguments":{"x-message-ttl":"1"}`), "expected integer", true},
		{queue(``), queue(`,"durable":"yes"`), "refused: queue 'q'", true},
		{queue(`,"durable":false`), queue(`,"durable":false,"type":"quorum"`), "must be durable (correct the file)", true},
		{queue(`,"arguments":{"own":[1]}`), queue(`,"arguments":{"own":["1"]}`), "remove the argument in one run", true},
		{before: exchange(``), after: exchange(`,"durable":true,"internal":false,"arguments":[]`)},
		{exchange(``), exchange(`,"internal":true`), "differs from the file in internal", true},
		{exchange(``), exchange(`,"arguments":{"own":1}`), "differs from the file in own", true},
	} {
		c := newCluster(t)
		c.apply(inV(tc.before), pruning)
		p := c.plan(inV(tc.after), pruning)
		if got := printed(p); !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") || p.IsRefused() != tc.refused {
			t.Errorf("from %s to %s, the plan says %q; want %q", tc.before, tc.after, got, tc.want)
		} else if !tc.refused {
			c.apply(inV(tc.after), pruning)
		}
	}
}

func TestNewDefaultTypeLeavesQueuesClassic(t *testing.T) {
	c := newCluster(t)
	c.apply(inV(`"queues":[{"name":"old"}]`), pruning)
	file := `{"vhosts":[{"name":"v","default_queue_type":"quorum"}],"queues":[{"vhost":"v","name":"old"},{"vhost":"v","name":"new"}]}`
	wantLines(t, c.apply(file, pruning), `change vhost v [default_queue_type "">"quorum"]`, `add queue new [type >"quorum"]`)
}

func TestFifthAlterationNamesTheRemedy(t *testing.T) {
	c := newCluster(t)
	file := func(n int) string {
		return inV(fmt.Sprintf(`"queues":[{"name":"q","arguments":{"x-max-length":%d}}]`, n))
	}
	for n := range state.MaxFormerDeclarations + 1 {
		c.apply(file(n), pruning)
	}
	if p := c.plan(file(100), pruning); !p.IsRefused() || !strings.Contains(printed(p), "rabbitmqctl alter_queue --finish") {
		t.Errorf("the plan says:\n%s", printed(p))
	}
}

func TestOmittedPasswordStays(t *testing.T) {
	for keys, stays := range map[string]bool{
		``: true, `,"password":null`: true, `,"password":"first"`: true, `,"Password_Hash":""`: true,
		`,"password_hash":"","hashing_algorithm":"rabbit_password_hashing_sha512"`: true, `,"password":"second"`: false,
	} {
		c := newCluster(t)
		c.apply(`{"users":[{"name":"u","password":"first"}]}`, pruning)
		p := c.apply(`{"users":[{"name":"u","tags":"monitoring"`+keys+`}]}`, pruning)
		u, _ := c.s.User("u")
		if u.CheckPassword("first") != stays || len(u.Tags) != 1 || strings.Contains(printed(p), `[password "(hidden)">`) == stays {
			t.Errorf("with %s, the user is %+v, and the plan says %s", keys, u, printed(p))
		}
	}
}

func TestEmptyPasswordDoesNotReplaceAPassword(t *testing.T) {
	const empty = `{"users":[{"name":"u","password":""}]}`
	c := newCluster(t)
	c.apply(empty, pruning)
	if p := c.plan(empty, pruning); p.IsRefused() || p.Report.Differs() {
		t.Errorf("for a user without a password, the plan says:\n%s", printed(p))
	}
	c.apply(`{"users":[{"name":"u","password":"first"}]}`, pruning)
	if p := c.plan(empty, pruning); !p.IsRefused() || !strings.Contains(printed(p), "its password is empty") {
		t.Errorf("for a user with a password, the plan says:\n%s", printed(p))
	}
}

func TestLimitsOfUsersAndVHosts(t *testing.T) {
	c := newCluster(t)
	user := func(keys string) string { return `{"users":[{"name":"u"` + keys + `}]}` }
	c.apply(user(`,"limits":{"max-channels":1,"max-connections":2}`), pruning)
	wantLines(t, c.apply(user(``), pruning))
	wantLines(t, c.apply(user(`,"limits":{"max-channels":3}`), pruning), "change user u [max-channels 1>3] [max-connections 2>]")
	wantLines(t, c.apply(user(`,"limits":[]`), pruning), "change user u [max-channels 3>]")

	limits := func(value string) string {
		return inV(`"parameters":[{"component":"vhost-limits","name":"limits","value":` + value + `}]`)
	}
	c.apply(limits(`{"max-queues":5}`), pruning)
	wantLines(t, c.apply(limits(`[]`), pruning), "change limits [max-queues 5>]")
}

// Each of these mistakes would otherwise remove an object that the file's author means to keep, or never stop being drift.
func TestMistakesInAFile(t *testing.T) {
	const queue = `"queues":[{"name":"q"}]`
	binding := func(source, destination, kind string) string {
		return fmt.Sprintf(`"bindings":[{"source":%q,"destination":%q,"destination_type":%q}]`, source, destination, kind)
	}
	c := newCluster(t)
	c.apply(inV(queue, binding("amq.fanout", "q", "queue")), pruning)
	for file, want := range map[string]string{
		inV(`"queus":[{"name":"q"}]`):                                "refused: section 'queus'",
		inV(queue, binding("amq.fanout", "typo", "queue")):           "there is no queue 'typo'",
		inV(queue, binding("amq.fanuot", "q", "queue")):              "there is no exchange 'amq.fanuot'",
		inV(queue, binding("amq.fanout", "q", "Queue")):              "destination_type",
		inV(binding("amq.fanout", "q", "queue")):                     "its queue 'q' has left the file",
		inV(`"queues":[{"name":"q"},{"name":"q","durable":false}]`):  "defines it twice",
		inV(`"queues":[{"name":17}]`):                                "refused: queue",
		inV(`"queues":[null]`):                                       "refused:",
		`{"vhosts":[{"name":"v"}],"queues":[{"name":"q"}]}`:          "it names no vhost",
		inV(`"parameters":[{"component":"queue","name":"q"}]`):       "refused: queue 'q'",
		inV(queue, `"policies":[{"name":"p","definition":{"a":1}}]`): "it has no pattern",
	} {
		if p := c.plan(file, pruning); !p.IsRefused() || !strings.Contains(printed(p), want) {
			t.Errorf("for %s, the plan says:\n%s\nwant %q", file, printed(p), want)
		}
	}
	wantLines(t, c.plan(inV(`"queues":[{"name":"q","argument":{}}]`, `"tags":["a"],"extra":[{}]`), Options{}),
		"ignored: queue 'q' in vhost 'v': its key 'argument' has no effect (the keys are vhost, name, type, durable, auto_delete, arguments, protected_from_deletion)",
		"ignored: section 'extra': a file of definitions has no such section (correct its name, or remove it)")
	wantLines(t, c.plan(inV(`"queues":[{"name":"q","durable":true},{"durable": true,"name":"q"}]`), Options{}))
	if _, err := Read([]byte("{\"queues\":[],\n\"queues\":[]}"), ""); err == nil || !strings.Contains(err.Error(), `"queues" twice in one object, at line 2`) {
		t.Errorf("a repeated section gives %v", err)
	}
}

func TestExportOfOneVHost(t *testing.T) {
	c, o := newCluster(t), Options{Prune: true, Check: check.Options{VHost: "v"}}
	c.apply(inV(`"queues":[{"name":"a"},{"name":"b"}]`), pruning)
	wantLines(t, c.apply(`{"queues":[{"name":"a"},{"name":"c"}]}`, o), "remove queue b", "add queue c")
}

func TestLongReportKeepsTheRemovals(t *testing.T) {
	c := newCluster(t)
	c.apply(inV(`"queues":[{"name":"z"}]`), pruning)
	var entries []string
	for i := range admin.MaxImportLines + 5 {
		entries = append(entries, fmt.Sprintf(`{"name":"x%d","type":"direct","own":1}`, i))
	}
	p := c.plan(inV(`"exchanges":[`+strings.Join(entries, ",")+`]`), pruning)
	r := p.Report
	if len(r.Changes) != admin.MaxImportLines || r.OmittedChanges != 6 || r.OmittedLines != 5 || !strings.Contains(printed(p), "remove queue z") {
		t.Errorf("the report has %d changes, and omits %d changes and %d lines", len(r.Changes), r.OmittedChanges, r.OmittedLines)
	}
}

// Whatever a file holds, it is refused or can be carried out, and then causes no drift.
func FuzzApply(f *testing.F) {
	rich := readFile(f, "testdata/rich.json")
	f.Add(rich)
	f.Add(inV(`"queues":[{"name":"billing"}]`, `"bindings":[{"source":"amq.topic","destination":"billing","destination_type":"queue"}]`))
	base := newCluster(f)
	base.apply(rich, pruning)
	f.Fuzz(func(t *testing.T, text string) {
		c := &cluster{t, base.s}
		if _, err := Read([]byte(text), ""); err == nil && !c.plan(text, pruning).IsRefused() {
			c.apply(text, pruning)
		}
	})
}

// BenchmarkPlan reads and plans a file of queues and their bindings, of which the cluster has all.
func BenchmarkPlan(b *testing.B) {
	for _, objects := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprintf("objects=%d", objects), func(b *testing.B) {
			var declared, bound []string
			for i := range objects / 2 {
				declared = append(declared, fmt.Sprintf(`{"name":"q%d","arguments":{"x-message-ttl":1000}}`, i))
				bound = append(bound, fmt.Sprintf(`{"source":"amq.fanout","destination":"q%d","destination_type":"queue"}`, i))
			}
			c, file := newCluster(b), inV(`"queues":[`+strings.Join(declared, ",")+`]`, `"bindings":[`+strings.Join(bound, ",")+`]`)
			c.apply(file, pruning)
			for b.Loop() {
				c.plan(file, pruning)
			}
		})
	}
}
