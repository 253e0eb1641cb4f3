package conformance

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"warren/dataplane/door"
)

// Broker is where scripts run, as user guest, one at a time in each virtual host.
type Broker struct {
	AMQP, HTTP string // host:port, and the URL before /api
	VHost      string
	// Masters, if not empty, is the AMQP address of another node. Queues are declared there and mirrored to all nodes.
	Masters string
	// ReportsLetters: the HTTP API says at once how many dead letters are under way, as Warren's does.
	ReportsLetters bool
}

// Prepare creates the virtual host.
func (b Broker) Prepare() error {
	status, text, err := b.request(http.MethodPut, "vhosts/"+url.PathEscape(b.VHost), struct{}{})
	if err == nil && status < 300 && b.Masters != "" {
		status, text, err = b.request(http.MethodPut, b.policyPath("policies", "mirrors"),
			map[string]any{"pattern": "", "priority": -1, "apply-to": "queues", "definition": mirrored(map[string]any{})})
	}
	if err == nil && status >= 300 {
		err = fmt.Errorf("prepare vhost %s: %d %s", b.VHost, status, text)
	}
	return err
}

func mirrored(definition map[string]any) map[string]any {
	definition["ha-mode"], definition["ha-sync-mode"] = "all", "automatic"
	return definition
}

func (b Broker) policyPath(kind, name string) string {
	return kind + "/" + url.PathEscape(b.VHost) + "/" + name
}

// httpClient keeps a connection for each of the scripts that are played at once.
var httpClient = &http.Client{Timeout: answerTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: 2 * time.Second}}

func (b Broker) request(method, path string, body any) (status int, answer []byte, err error) {
	var content []byte
	if body != nil {
		if content, err = json.Marshal(body); err != nil {
			return 0, nil, err
		}
	}
	request, err := http.NewRequest(method, b.HTTP+"/api/"+path, bytes.NewReader(content))
	if err != nil {
		return 0, nil, err
	}
	request.SetBasicAuth("guest", "guest")
	request.Header.Set("Content-Type", "application/json")
	response, err := httpClient.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	answer, err = io.ReadAll(response.Body)
	return response.StatusCode, answer, err
}

// run is one script on one broker.
type run struct {
	Broker
	client  *client
	control *client // for what the script does not say; connected to the masters' node

	queues, exchanges, policies map[string]bool // those that exist; policies by their paths
	held                        []delivery      // not settled yet, oldest first
	last                        reply           // the message that was got last
	lettering                   bool            // a step has named a dead letter exchange
	busy                        bool            // the last step may have effects that its answer did not wait for
}

type delivery struct {
	tag   uint64
	queue string // empty if it was deleted
}

// Run plays steps and returns an answer for each. It removes all that they have created.
func (b Broker) Run(steps []string) (answers []string, err error) {
	r := &run{Broker: b, queues: map[string]bool{}, exchanges: map[string]bool{}, policies: map[string]bool{}}
	if r.control, err = dial(cmp.Or(b.Masters, b.AMQP), b.VHost); err != nil {
		return nil, err
	}
	defer func() { r.control.close() }()
	if r.client, err = dial(b.AMQP, b.VHost); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.clear()) }()
	for _, step := range steps {
		r.lettering, r.busy = r.lettering || strings.Contains(step, "dead-letter-exchange"), false
		answer, err := r.step(strings.Fields(step))
		if closed := (*closedError)(nil); errors.As(err, &closed) {
			answer = strings.ReplaceAll(refusal(step, closed), "vhost '"+b.VHost+"'", "vhost 'v'") // as in the recorded scripts
			err = r.reopen(closed.connection)
		}
		if err == nil && r.busy {
			err = r.settle()
		}
		if err != nil {
			return answers, fmt.Errorf("%s: %w", step, err)
		}
		answers = append(answers, answer)
	}
	return answers, nil
}

// erlangNotation finds fields whose values RabbitMQ's refusals print as Erlang does, and Warren's do not.
var erlangNotation = regexp.MustCompile(`(x-[a-z-]{2,}|alternate-exchange)=[fdDAFx]:`)

// refusal is the text of a close, without the values in it where they are printed differently.
func refusal(step string, closed *closedError) string {
	text := closed.Error()
	if end := strings.IndexAny(text, ":("); end > 0 && erlangNotation.MatchString(step) {
		return text[:end]
	}
	return text
}

// reopen gives the script a new channel after the broker has closed the old one.
func (r *run) reopen(connection bool) error {
	r.held, r.busy = nil, true
	return r.revive(&r.client, r.AMQP, connection)
}

func (r *run) revive(c **client, address string, connection bool) error {
	if connection {
		fresh, err := dial(address, r.VHost)
		if err == nil {
			_ = (*c).conn.Close()
			*c = fresh
		}
		return err
	}
	if err := (*c).send(channelCloseOK); err != nil {
		return err
	}
	return (*c).openChannel()
}

func (r *run) clear() (err error) {
	for name := range r.queues {
		_, failure := r.control.call(queueDelete, uint16(0), name, byte(0))
		err = errors.Join(err, failure)
	}
	for name := range r.exchanges {
		_, failure := r.control.call(exchangeDelete, uint16(0), name, byte(0))
		err = errors.Join(err, failure)
	}
	for path := range r.policies {
		_, _, failure := r.request(http.MethodDelete, path, nil)
		err = errors.Join(err, failure)
	}
	r.client.close()
	return err
}

// settle waits until no message is on its way: the broker must look the same several times in a row.
func (r *run) settle() error {
	look, needed, pause := r.depths, 2, time.Duration(0)
	switch {
	case r.ReportsLetters:
		look = r.figures
	case r.lettering:
		needed, pause = 3, time.Millisecond // RabbitMQ does not say what is under way
	}
	last, same := "", 0
	for deadline := time.Now().Add(answerTimeout); same < needed; time.Sleep(pause) {
		now, quiet, err := look()
		switch {
		case err != nil:
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("the queues do not come to rest: %s", now)
		case !quiet:
			same, pause = 0, time.Millisecond
		case now != last:
			same = 1
		default:
			same++
		}
		last = now
	}
	return nil
}

func (r *run) depths() (state string, quiet bool, err error) {
	names := slices.Sorted(maps.Keys(r.queues))
	for _, name := range names {
		if err := r.control.send(queueDeclare, uint16(0), name, byte(1), door.Table{}); err != nil {
			return "", false, err
		}
	}
	for _, name := range names {
		answer, err := r.control.read()
		if err != nil {
			return "", false, fmt.Errorf("count the messages of %s: %w", name, err)
		}
		state += string(answer.args)
	}
	return state, true, nil
}

func (r *run) figures() (state string, quiet bool, err error) {
	const columns = "messages_ready,messages_unacknowledged,messages_dlx,messages_discarded,synchronised_slave_nodes"
	status, text, err := r.request(http.MethodGet, "queues/"+url.PathEscape(r.VHost)+"?columns="+columns, nil)
	if err != nil {
		return "", false, err
	}
	var queues []struct {
		Unacknowledged int      `json:"messages_unacknowledged"`
		Letters        int      `json:"messages_dlx"`
		Mirrors        []string `json:"synchronised_slave_nodes"`
	}
	if err := json.Unmarshal(text, &queues); err != nil {
		return "", false, fmt.Errorf("list the queues: %d %s", status, text)
	}
	unacknowledged, quiet := 0, true
	for _, q := range queues {
		unacknowledged += q.Unacknowledged
		quiet = quiet && q.Letters == 0 && (r.Masters == "" || len(q.Mirrors) > 1)
	}
	for _, d := range r.held {
		if d.queue != "" {
			unacknowledged--
		}
	}
	return string(text), quiet && unacknowledged == 0, nil
}
