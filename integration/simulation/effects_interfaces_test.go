package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/command"
	"warren/dataplane/base/info"
	"warren/dataplane/link"
)

// This file makes the changes of a history of effects (effects_history_test.go) through each interface, and collects what the operator is
// told beforehand.

// announcement is what an operator was told before a change: the effects from the HTTP API, or the output of a tool.
type announcement struct {
	effects []info.Effect
	output  string
}

func (a announcement) String() string {
	text := a.output
	for _, e := range a.effects {
		text += fmt.Sprintf("[%s] %s\n", e.Kind, e.Predicted())
	}
	return fmt.Sprintf("%q", text)
}

// wordsOfKinds are the words by which a reader recognises the kind of a loss in a tool's output.
var wordsOfKinds = map[info.EffectKind]*regexp.Regexp{
	info.EffectDrops:   regexp.MustCompile(`drop|push|expire`),
	info.EffectDeletes: regexp.MustCompile(`delete|expire`),
	info.EffectCopies:  regexp.MustCompile(`cop(y|ies)`),
	info.EffectRoutes:  regexp.MustCompile(`route|federation`),
}

// shortenedList matches a sentence that names only the first few of its queues.
var shortenedList = regexp.MustCompile(`' and \d+ more`)

// names reports whether the object was named in an effect of a kind.
func (a announcement) names(name string, kind info.EffectKind) bool {
	for line := range strings.Lines(a.output) {
		isNamed := strings.Contains(line, "'"+name+"'") || shortenedList.MatchString(line)
		if isNamed && wordsOfKinds[kind].MatchString(line) && !strings.HasSuffix(line, "...\n") {
			return true
		}
	}
	return slices.ContainsFunc(a.effects, func(e info.Effect) bool { return e.Kind == kind && slices.Contains(e.Names(), name) })
}

// mostLost returns how many messages were said to be lost under one of the names, or info.UnknownMessages if they were named without a number.
func (a announcement) mostLost(names ...string) (most int64) {
	for _, kind := range []info.EffectKind{info.EffectDrops, info.EffectDeletes} {
		inOutput := func(name string) bool { return announcement{output: a.output}.names(name, kind) }
		if slices.ContainsFunc(names, inOutput) {
			return info.UnknownMessages
		}
		for _, e := range a.effects {
			for _, o := range e.Objects {
				if e.Kind != kind || !slices.Contains(names, o.Name) {
					continue
				}
				if o.Messages == info.UnknownMessages {
					return info.UnknownMessages
				}
				most += o.Messages
			}
		}
	}
	return most
}

// changeInterface is a way to make a change. try asks for the change without accepting a loss, or for a dry run. If the change is still to be
// made then, it returns the function that makes it.
type changeInterface struct {
	name string
	try  func(*effectsHistory, topologyChange) (told announcement, proceed func())
}

// interfaces returns those that offer the change.
func (c topologyChange) interfaces() (all []changeInterface) {
	if c.command != nil {
		all = append(all, changeInterface{"rabbitmqctl", func(h *effectsHistory, c topologyChange) (announcement, func()) {
			return h.tryCommand(c.isOwn, "", slices.Concat(c.command, []string{"-p", shop})...)
		}})
	}
	if c.method != "" {
		all = append(all, changeInterface{"HTTP", func(h *effectsHistory, c topologyChange) (announcement, func()) {
			return h.tryRequest(c.method, c.path, c.body)
		}})
	}
	if c.imported != nil {
		all = append(all, changeInterface{"an import", func(h *effectsHistory, c topologyChange) (announcement, func()) {
			if h.rng.IntN(2) == 0 {
				return h.tryRequest("POST", "definitions", c.imported)
			}
			return h.tryCommand(false, jsonText(c.imported), "import_definitions", "-")
		}})
	}
	if c.edit != nil {
		all = append(all, changeInterface{"apply", (*effectsHistory).tryApply})
	}
	return all
}

var suggestedConsent = regexp.MustCompile(`--accept '?([\w%:,.-]*\w)`)

// tryCommand runs a dry run of one of RabbitMQ's commands. One of Warren's own is run for real, and repeated with the consent that it asks for.
func (h *effectsHistory) tryCommand(isOwn bool, stdin string, args ...string) (announcement, func()) {
	if !isOwn {
		output := h.rabbitmqctl(stdin, slices.Concat(args, []string{"--dry-run"})...)
		return announcement{output: output}, func() { h.rabbitmqctl(stdin, args...) }
	}
	output := h.rabbitmqctl(stdin, args...)
	consent := suggestedConsent.FindStringSubmatch(output)
	if consent == nil {
		return announcement{}, nil
	}
	return announcement{output: output}, func() { h.rabbitmqctl(stdin, slices.Concat(args, []string{"--accept", consent[1]})...) }
}

// rabbitmqctl runs the tool against any node, and returns all that it prints.
func (h *effectsHistory) rabbitmqctl(stdin string, args ...string) string {
	n := oneOf(h.rng, h.c.Nodes...)
	var output strings.Builder
	status := command.Main(context.Background(), slices.Concat([]string{"rabbitmqctl", "-n", n.Name()}, args), command.Env{
		Stdin: strings.NewReader(stdin), Stdout: &output, Stderr: &output,
		Getenv: func(string) string { return "" }, Hostname: func() (string, error) { return "client", nil },
		Dial: func(ctx context.Context, _ command.Target) (command.Client, error) {
			conn, err := outsider{h.c.client}.Dial(ctx, n.Machine.Name+":25672", link.ProtoAdmin)
			if err != nil {
				return nil, err
			}
			return admin.NewClient(conn), nil
		},
	}, nil)
	h.c.Note(fmt.Sprintf("rabbitmqctl %s ends with %d: %q", args[0], status, output.String()))
	return output.String()
}

// tryRequest sends a request that accepts no loss, as the console does.
func (h *effectsHistory) tryRequest(method, path string, body any) (announcement, func()) {
	status, answer := h.call(method, path, body, "")
	if status != http.StatusConflict {
		return announcement{}, nil
	}
	var refusal struct{ Effects []info.Effect }
	must(h.c.t, json.Unmarshal(answer, &refusal))
	return announcement{effects: refusal.Effects}, func() {
		if status, answer := h.call(method, path, body, info.AcceptanceOf(refusal.Effects).String()); status == http.StatusConflict {
			h.c.t.Errorf("%s %s is refused although its losses are accepted: %s", method, path, answer)
		}
	}
}

// tryApply applies the cluster's own export, so that its objects may be pruned, and then the edited export without accepting a loss.
func (h *effectsHistory) tryApply(c topologyChange) (announcement, func()) {
	var sections map[string]json.RawMessage
	h.mustCall("GET", "definitions", nil, &sections)
	file := definitionsFile{}
	for _, name := range []string{"vhosts", "queues", "exchanges", "bindings", "policies", "parameters"} {
		var section []jsonObject
		must(h.c.t, json.Unmarshal(sections[name], &section))
		file[name] = section
	}
	var own struct{ Outcome string }
	h.mustCall("POST", "apply", file, &own)
	if own.Outcome != "unchanged" {
		h.c.t.Errorf("applying the cluster's own export has the outcome %q: %s", own.Outcome, jsonText(file))
	}
	c.edit(file)
	status, answer := h.call("POST", "apply?prune=true", file, "")
	if status != http.StatusConflict {
		return announcement{}, nil
	}
	var refusal struct {
		Report struct {
			Effects []info.Effect
			Accept  string
		}
	}
	must(h.c.t, json.Unmarshal(answer, &refusal))
	return announcement{effects: refusal.Report.Effects}, func() {
		h.call("POST", "apply?prune=true&accept="+url.QueryEscape(refusal.Report.Accept), file, "")
	}
}

// call sends a request to the HTTP API of any node, with the header Warren-Accept.
func (h *effectsHistory) call(method, path string, body any, accept string) (status int, answer []byte) {
	t := h.c.t
	var content io.Reader
	if body != nil {
		content = strings.NewReader(jsonText(body))
	}
	address := "http://" + oneOf(h.rng, h.c.Nodes...).Machine.Name + ":15672/api/" + path
	request, err := http.NewRequestWithContext(context.Background(), method, address, content)
	must(t, err)
	request.SetBasicAuth("guest", "guest")
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Warren-Accept", accept)
	response, err := (&http.Transport{DialContext: h.c.client.Dial, DisableKeepAlives: true, DisableCompression: true}).RoundTrip(request)
	must(t, err)
	defer response.Body.Close()
	answer, err = io.ReadAll(response.Body)
	must(t, err)
	if response.StatusCode >= http.StatusInternalServerError {
		t.Errorf("%s %s fails with %d: %s", method, path, response.StatusCode, answer)
	}
	if method != "GET" && !strings.HasSuffix(path, "/list") {
		h.c.Note(fmt.Sprintf("%s %s is answered with %d: %.600s", method, path, response.StatusCode, answer))
	}
	return response.StatusCode, answer
}

// mustCall sends a request that must succeed, and decodes the answer into result unless that is nil.
func (h *effectsHistory) mustCall(method, path string, body, result any) {
	status, answer := h.call(method, path, body, "")
	if status >= http.StatusMultipleChoices {
		h.c.t.Fatalf("%s %s fails with %d: %s", method, path, status, answer)
	}
	if result != nil {
		must(h.c.t, json.Unmarshal(answer, result))
	}
}
