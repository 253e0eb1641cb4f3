package conformance

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

const basicConsume = 60<<16 | 20

// TestInventory: each input of RabbitMQ's has a fate. Either Warren knows it, so that it works, is refused with a reason or is reported
// as having no effect; or the manual names it.
func TestInventory(t *testing.T) {
	t.Parallel()
	b := startWarren(t, 1)
	manual := readManual(t, "reference/compatibility.md")
	answers := func(steps ...string) string {
		all, err := b.Run(steps)
		if err != nil {
			t.Fatal(err)
		}
		return all[len(all)-1]
	}
	// A value that fits nothing shows whether a name is looked at.
	knowsKey := func(kind string) func(string) bool {
		return func(key string) bool {
			return !strings.Contains(put(t, b, kind+"/v/p", `{"pattern":"a","definition":{%q:{}}}`, key), "not recognised")
		}
	}
	fields, sources := answerFields(t, b), readSources(t, "ctl/command", "dataplane/broker/config")
	for kind, knows := range map[string]func(entry string) bool{
		"key": func(key string) bool {
			_, _, err := config.Parse("f", []byte(key+" = x"))
			return !strings.Contains(fmt.Sprint(err), "unknown key")
		},
		"variable": func(name string) bool {
			return strings.Contains(manual, "`"+strings.TrimPrefix(name, "RABBITMQ_")+"`") || strings.Contains(sources, `"`+name+`"`)
		},
		"route":             func(route string) bool { return servesRoute(t, b, route) },
		"field":             func(field string) bool { return slices.Contains(fields, field) },
		"queue-argument":    func(name string) bool { return strings.HasPrefix(answers("queue q "+name+"=A:[]"), "406") },
		"consumer-argument": func(name string) bool { return checksConsumerArgument(t, b, name) },
		"exchange-type":     func(kind string) bool { return answers("exchange x "+kind) == "ok" },
		"policies":          knowsKey("policies"),
		"operator-policies": knowsKey("operator-policies"),
		"parameter": func(entry string) bool {
			component, key, _ := strings.Cut(entry, " ")
			knownBeside := func(others string) bool {
				return !strings.Contains(put(t, b, "parameters/"+component+"/v/p", `{"value":{`+others+`%q:[[]]}}`, key), "Unrecognised")
			}
			return knownBeside("") || knownBeside(`"src-protocol":"amqp10","dest-protocol":"amqp10",`)
		},
		"field-type": func(value string) bool {
			return strings.Contains(answers("queue q", "publish - q m h="+value, "get q"), "h="+strings.Replace(value, "L:", "l:", 1))
		},
	} {
		entries := Inventory(kind)
		if len(entries) == 0 {
			t.Errorf("the inventory has no %s", kind)
		}
		for _, entry := range entries {
			name := entry[strings.LastIndexByte(entry, ' ')+1:]
			if !strings.Contains(manual, "`"+name+"`") && !knows(entry) {
				t.Errorf("%s %s has no fate", kind, entry)
			}
		}
	}
}

func readManual(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// readSources is the code of packages, in which the environment variables that a node reads stand by name.
func readSources(t *testing.T, packages ...string) (all string) {
	t.Helper()
	for _, dir := range packages {
		files, _ := filepath.Glob("../../../" + dir + "/*.go") // the pattern is valid
		for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			all += string(text)
		}
	}
	return all
}

func put(t *testing.T, b Broker, path, body string, args ...any) string {
	t.Helper()
	_, answer, err := b.request(http.MethodPut, path, json.RawMessage(fmt.Sprintf(body, args...)))
	if err != nil {
		t.Fatal(err)
	}
	return string(answer)
}

func servesRoute(t *testing.T, b Broker, route string) bool {
	t.Helper()
	verb, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequest(http.MethodOptions, b.HTTP+"/api/"+regexp.MustCompile(`\{\w+\}`).ReplaceAllString(path, "x"), nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return strings.Contains(response.Header.Get("Allow"), verb)
}

// session opens a channel with the queue q, which ends with it.
func session(t *testing.T, b Broker) *client {
	t.Helper()
	const exclusive = byte(4)
	c, err := dial(b.AMQP, b.VHost)
	if err == nil {
		_, err = c.call(queueDeclare, uint16(0), "q", exclusive, door.Table{})
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func checksConsumerArgument(t *testing.T, b Broker, name string) bool {
	t.Helper()
	c := session(t, b)
	defer c.close()
	_, err := c.call(basicConsume, uint16(0), "q", "tag", byte(0), door.Table{name: []any{}})
	return errors.As(err, new(*closedError))
}

// answerFields lists "OBJECT FIELD" for one object of each kind. before, if given, runs when the objects exist.
func answerFields(t *testing.T, b Broker, before ...func()) (all []string) {
	t.Helper()
	c := session(t, b)
	defer c.close()
	put(t, b, "queues/v/idle", `{"durable":true}`)
	put(t, b, "policies/v/fields", `{"pattern":"^idle$","definition":{"ha-mode":"all"}}`)
	if _, err := c.call(basicConsume, uint16(0), "q", "tag", byte(0), door.Table{}); err != nil {
		t.Fatal(err)
	}
	for _, f := range before {
		f()
	}
	for object, path := range map[string]string{
		"overview": "overview", "node": "nodes", "vhost": "vhosts/v", "user": "users/guest", "permission": "permissions", "policy": "policies/v",
		"queue": "queues/v/idle", "exchange": "exchanges/v/amq.direct", "binding": "bindings/v", "connection": "vhosts/v/connections",
		"channel": "vhosts/v/channels", "consumer": "consumers/v", "feature-flag": "feature-flags",
	} {
		_, text, err := b.request(http.MethodGet, path, nil)
		var objects []map[string]any
		if err == nil && json.Unmarshal(text, &objects) != nil {
			err = json.Unmarshal([]byte("["+string(text)+"]"), &objects)
		}
		if err != nil || len(objects) == 0 {
			t.Fatalf("GET %s: %s, %v", path, text, err)
		}
		for field := range maps.Keys(objects[0]) {
			if !strings.HasSuffix(field, "_details") || objects[0][strings.TrimSuffix(field, "_details")] == nil {
				all = append(all, object+" "+field)
			}
		}
	}
	slices.Sort(all)
	return all
}
