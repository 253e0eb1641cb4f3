package integration

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// topologyOf returns a file for the virtual host / with numbered queues that have the given time to live, and a binding for each of them.
func topologyOf(prefix string, queues, ttl int) string {
	var declared, bound []string
	for i := range queues {
		declared = append(declared, fmt.Sprintf(`{"vhost":"/","name":"%s%d","arguments":{"x-message-ttl":%d}}`, prefix, i, ttl))
		bound = append(bound, fmt.Sprintf(`{"vhost":"/","source":"amq.direct","destination":"%s%d","destination_type":"queue","routing_key":"%[2]d"}`, prefix, i))
	}
	return fmt.Sprintf(`{"vhosts":[{"name":"/"}],"queues":[%s],"bindings":[%s]}`, strings.Join(declared, ","), strings.Join(bound, ","))
}

// TestApply uses one node for what the tests of package reconcile cannot show.
func TestApply(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	t.Run("a queue with messages is altered, and pruned only with consent", func(t *testing.T) {
		harness.ApplyEndsWith(t, 0, c, 1, topologyOf("q", 2, 600_000))
		harness.PublishBodies(t, c, 1, "q0", 1, 3, 10)
		harness.ApplyEndsWith(t, 2, c, 1, topologyOf("q", 2, 900_000), "--dry-run")
		harness.HasAll(t, harness.ApplyEndsWith(t, 0, c, 1, topologyOf("q", 2, 900_000)), "x-message-ttl 600000 -> 900000")
		harness.HasAll(t, harness.ApplyEndsWith(t, 65, c, 1, topologyOf("q", 0, 0), "--prune"), "--accept deletes:q0")
		harness.HasAll(t, c.Ctl(1, "list_queues", "name", "messages", "arguments"), "q0\t3", "q1\t0", "900000")

		harness.ApplyEndsWith(t, 0, c, 1, topologyOf("q", 0, 0), "--prune", "--accept", "deletes:q0")
		harness.HasAll(t, c.Ctl(1, "list_deleted"), "q0", "q1")
		c.Ctl(1, "undelete", "q0")
		harness.HasAll(t, c.Ctl(1, "list_bindings", "source_name", "destination_name"), "amq.direct\tq0")
		harness.Holds(t, c, "q0", 3)
		harness.HasAll(t, c.Log(1), "definitions applied")
	})
	t.Run("empty queues of all types are pruned without consent", func(t *testing.T) {
		const file = `{"queues":[{"vhost":"/","name":"s","type":"stream"},{"vhost":"/","name":"qq","type":"quorum"},{"vhost":"/","name":"t","durable":false}],
			"exchanges":[{"vhost":"/","name":"later","type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}]}`
		harness.ApplyEndsWith(t, 0, c, 1, file, "--owner", "types")
		harness.HasAll(t, harness.ApplyEndsWith(t, 0, c, 1, `{"vhosts":[{"name":"/"}]}`, "--owner", "types", "--prune"), "4 removed")
		harness.HasAll(t, harness.ApplyEndsWith(t, 2, c, 1, file, "--dry-run"), "4 to add")
	})
	t.Run("an exchange is pruned with the file's routes, but not with a client's", func(t *testing.T) {
		const file = `{"exchanges":[{"vhost":"/","name":"x","type":"fanout"}],
			"queues":[{"vhost":"/","name":"stays"},{"vhost":"/","name":"goes","arguments":{"x-dead-letter-exchange":"x"}}],
			"bindings":[{"vhost":"/","source":"x","destination":"stays","destination_type":"queue"}]}`
		const rest = `{"queues":[{"vhost":"/","name":"stays"}]}`
		harness.ApplyEndsWith(t, 0, c, 1, file, "--owner", "routes")
		harness.ApplyEndsWith(t, 2, c, 1, rest, "--owner", "routes", "--prune", "--dry-run")
		harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error { return ch.QueueBind("stays", "of a client", "x", false, nil) })
		harness.HasAll(t, harness.ApplyEndsWith(t, 65, c, 1, rest, "--owner", "routes", "--prune"), "--accept routes")
	})
	t.Run("a limit that holds only between two phases is refused", func(t *testing.T) {
		const file = `{"queues":[{"vhost":"/","name":"full","arguments":{%s}}],"policies":[%s]}`
		const limit = `{"vhost":"/","name":"short","pattern":"^full","definition":{"max-length":1}}`
		harness.ApplyEndsWith(t, 0, c, 1, fmt.Sprintf(file, "", ""), "--owner", "phases")
		harness.PublishBodies(t, c, 1, "full", 1, 3, 10)
		harness.HasAll(t, harness.ApplyEndsWith(t, 65, c, 1, fmt.Sprintf(file, `"x-overflow":"reject-publish"`, limit), "--owner", "phases"), "drops:full")
		harness.HasAll(t, harness.ApplyEndsWith(t, 65, c, 1, fmt.Sprintf(file, `"x-max-length":1`, ""), "--owner", "phases"), "drops:full")
		harness.Holds(t, c, "full", 3)
		harness.ApplyEndsWith(t, 0, c, 1, fmt.Sprintf(file, `"x-max-length":1`, ""), "--owner", "phases", "--accept", "drops:full")
		harness.Holds(t, c, "full", 1)
		harness.HasAll(t, c.Log(1), "change causes a loss")
	})
	t.Run("the caller is not locked out", func(t *testing.T) {
		harness.HasAll(t, harness.ApplyEndsWith(t, 65, c, 1, `{"users":[{"name":"guest"}]}`), "lockout")
		harness.ApplyEndsWith(t, 0, c, 1, `{"users":[{"name":"guest","tags":["administrator","ci"]}]}`)
		harness.ApplyEndsWith(t, 0, c, 1, `{}`) // the password has stayed
	})
	t.Run("no secret is shown", func(t *testing.T) { applyShowsNoSecret(t, c) })
}

func applyShowsNoSecret(t *testing.T, c *cluster.Cluster) {
	// Each secret contains s3cret, and so does the hash in base64. The upstream has no policy, and so connects to nothing.
	hash := "s3cret" + strings.Repeat("A", 42)
	valid := `{"users":[{"name":"a","password":"s3cret-N"},{"name":"b","password_hash":"` + hash + `"}],
		"global_parameters":[{"name":"anything","value":{"note":"s3cret-N"}}],
		"queues":[{"vhost":"/","name":"secretive","arguments":{"x-api-key":"s3cret-N","hook":{"url":"https://example.com/?k=s3cret-N"}}}],
		"parameters":[{"vhost":"/","component":"federation-upstream","name":"u",
			"value":{"uri":["amqp://u:s3cret-N@a.example","amqps://u:a%2Fs3cret-N@b.example?password=s3cret-N"]}}]}`
	upstream := func(value string) string {
		return `{"parameters":[{"vhost":"/","component":"federation-upstream","name":"u","value":` + value + `}]}`
	}
	files := map[string]bool{ // whether the file is valid
		strings.ReplaceAll(valid, "-N", "-1"): true, strings.ReplaceAll(valid, "-N", "-2"): true,
		`{"users":[{"name":"a","password":s3cret}]}`: false, `["s3cret"]`: false, `{"users":["s3cret"]}`: false,
		`{"users":[{"name":"a","password":["s3cret"]}]}`: false, `{"users":[{"name":"a","password_hash":"s3cret"}]}`: false,
		`{"users":[{"name":"a","password":"s3cret","password":"s3cret"}]}`: false, `{"users":[{"name":"a","password":"s3cret\q"}]}`: false,
		upstream(`"amqp://u:s3cret@h"`): false, upstream(`{"uri":"amqp://u:s3cret@h:x"}`): false, upstream(`{"uri":"u:s3cret@h"}`): false,
		upstream(`{"uri":"amqp://u:s3cret/a b@h"}`): false, upstream(`{"uri":"amqp://u:s3cret%@h"}`): false,
		upstream(`{"uri":"amqp://u:s3cret#a@h"}`): false, upstream(`{"uri":"amqp://u:s3cret?a@h"}`): false,
		upstream(`{"uri":{"a":"amqp://u:s3cret/@h"}}`): false, upstream(`{"uri":[["amqp://u:s3cret/@h"]]}`): false,
		upstream(`{"url":"amqp://u:s3cret/@h"}`): false,
	}
	for file, isValid := range files {
		for _, options := range [][]string{{"--dry-run"}, {"--dry-run", "--formatter", "json"}, {}} {
			r := harness.Apply(t, c, 1, file, append(options, "--owner", "secrets")...)
			out := r.Stdout + r.Stderr
			if strings.Contains(out, "s3cret") || (r.Code == 65) == isValid || (isValid && !strings.Contains(out, "(hidden)")) {
				t.Errorf("%s\nwith %q ends with %d, and shows:\n%s", file, options, r.Code, out)
			}
		}
	}
	if strings.Contains(c.Log(1), "s3cret") {
		t.Error("the log has a secret")
	}
}
