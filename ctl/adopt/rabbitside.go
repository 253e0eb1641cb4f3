package adopt

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/base/network/certhint"
	"warren/dataplane/broker/bridge"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

const (
	connectTimeout = 2 * time.Second
	requestTimeout = time.Minute
	// callTimeout is how long one queue may keep the mover waiting for an answer.
	callTimeout = 15 * time.Second
	// metadataFlushTime is how long it takes until all nodes of RabbitMQ have written a new queue to disk. Mnesia buffers its log for two
	// seconds, so a crash of all nodes before then would lose the queue with the messages that it has confirmed.
	metadataFlushTime = 3 * time.Second
	moverName         = "warren adopt"
)

// rabbitSide is a virtual host in the old cluster, the RabbitMQ from which Warren adopts it. It is reached by AMQP and by the management plugin's
// HTTP API.
type rabbitSide struct {
	vhost        string
	record       parameter.Adoption
	dialer       bridge.Dialer
	last         *lastWorking
	optionsCache *optionsCache
	// outgoing returns the kinds of Warren's own connections by their local addresses.
	outgoing func(context.Context) map[string]string
	// clearsLinks is true if a switch to Warren is still to clear the cluster's shovels and upstreams.
	clearsLinks bool
	// movedFirst are the virtual hosts that the same command switches before this one. Their links will be gone by then.
	movedFirst []string
}

// lastWorking holds the indexes of the AMQP and HTTP addresses that worked last, which are tried first.
type lastWorking struct{ amqp, http atomic.Int32 }

// tryAddresses calls try for each address until one succeeds, beginning with the index in last.
func tryAddresses(addresses []string, last *atomic.Int32, try func(string) error) (err error) {
	first := int(last.Load())
	for n := range addresses {
		i := (first + n) % len(addresses)
		failed := try(addresses[i])
		if failed == nil {
			last.Store(int32(i))
			return nil
		}
		if down := new(net.OpError); err == nil || errors.As(err, &down) { // prefer a refusal to the error of a node that is down
			err = failed
		}
	}
	return err
}

// managementOf checks the addresses of the old cluster, and returns those of its HTTP API: the given ones, or the usual port of each node.
func managementOf(uris, given []string) (usual []string, err error) {
	if len(uris) == 0 {
		return nil, errors.New("name the old cluster: amqp://USER:PASSWORD@HOST")
	}
	for _, text := range uris {
		u, err := parameter.ParseURI(text)
		if err != nil || u.IsLocal || u.VHost != "" {
			return nil, fmt.Errorf("%s is not of the form amqp://USER:PASSWORD@HOST:PORT; name a virtual host with --vhost", parameter.Redact(text))
		}
		if err := u.CheckOptions(); err != nil {
			return nil, fmt.Errorf("%s: %w", u.Redacted(), err)
		}
		if u.Secure {
			usual = append(usual, "https://"+net.JoinHostPort(u.Host, "15671"))
		} else {
			usual = append(usual, "http://"+net.JoinHostPort(u.Host, "15672"))
		}
	}
	for _, text := range given {
		if u, err := url.Parse(text); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, fmt.Errorf("%s is not of the form http://HOST:PORT", parameter.Redact(text))
		}
	}
	if len(given) > 0 {
		return given, nil
	}
	return usual, nil
}

// dial opens an AMQP connection to the virtual host under the name moverName, at the first address that works.
func (o rabbitSide) dial(ctx context.Context) (c *bridge.Connection, err error) {
	err = tryAddresses(o.record.URIs, &o.last.amqp, func(text string) error {
		uri, err := parameter.ParseURI(text)
		if err == nil {
			uri.HasVHost = false
			c, err = o.dialer.Dial(ctx, uri, o.vhost, moverName)
		}
		return err
	})
	return c, err
}

func (o rabbitSide) firstURI() parameter.URI {
	u, _ := parameter.ParseURI(o.record.URIs[0]) // managementOf has accepted it
	return u
}

// request sends a request to the HTTP API, with the login and the certificates of the first URI. answer may be nil.
func (o rabbitSide) request(ctx context.Context, method, path string, body []byte, answer any) error {
	first := o.firstURI()
	user, password := first.Credentials()
	return tryAddresses(o.record.Management, &o.last.http, func(base string) error {
		r, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(base, "/")+"/api/"+path, bytes.NewReader(body))
		if err != nil {
			return err
		}
		if r.URL.User == nil {
			r.SetBasicAuth(user, password)
		}
		r.Header.Set("Content-Type", "application/json")
		options := first.Options()
		if options.ServerName == first.Host { // the URI sets no server name of its own
			options.ServerName = r.URL.Hostname()
		}
		secure, err := bridge.TLSConfig(options)
		if err != nil {
			return err
		}
		dial := func(_ context.Context, _, address string) (net.Conn, error) { // net/http's context outlasts the request
			return o.dialer.Network.Dial(r.Context(), address, connectTimeout)
		}
		web := http.Client{Timeout: requestTimeout, CheckRedirect: followRedirect, Transport: &http.Transport{
			DialContext: dial, TLSClientConfig: secure, DisableKeepAlives: true,
		}}
		response, err := web.Do(r)
		if err != nil {
			return fmt.Errorf("ask the old cluster's HTTP API (--management): %w", certhint.Explain(err))
		}
		defer response.Body.Close() // it was only read
		if err := readAnswer(response, answer); err != nil {
			return fmt.Errorf("%s %s: %w", method, parameter.Redact(r.URL.String()), err)
		}
		return nil
	})
}

// readAnswer decodes a successful answer of the HTTP API into answer, which may be nil, and explains a refusal.
func readAnswer(r *http.Response, answer any) error {
	switch {
	case r.StatusCode == http.StatusUnauthorized:
		var refusal struct{ Reason string }
		_ = json.NewDecoder(io.LimitReader(r.Body, 500)).Decode(&refusal) // without a reason, the login has failed
		if reason := strings.ToLower(refusal.Reason); reason == "" || reason == "not_authorized" || strings.Contains(reason, "login failed") {
			return errors.New("the user name or the password is wrong")
		}
		return fmt.Errorf("the user needs the tag administrator, and permissions in the virtual host (%s)", refusal.Reason)
	case r.StatusCode >= http.StatusMultipleChoices:
		text, _ := io.ReadAll(io.LimitReader(r.Body, 500)) // if this fails, the status is enough
		return fmt.Errorf("%s %s", r.Status, text)
	case answer == nil:
		return nil
	}
	return json.NewDecoder(io.LimitReader(r.Body, admin.MaxDefinitions)).Decode(answer)
}

// get reads a path of the HTTP API into answer. It accepts the answer only from a node that has the cluster ID of the
// record.
func (o rabbitSide) get(ctx context.Context, path string, answer any) error {
	return tryAddresses(o.record.Management, &o.last.http, func(address string) error {
		one := o.at(address)
		var check errgroup.Group // check concurrently, because clients may be waiting
		check.Go(func() error { return one.checkID(ctx) })
		var text json.RawMessage
		err := one.request(ctx, http.MethodGet, path, nil, &text)
		if err = cmp.Or(check.Wait(), err); err != nil {
			return err
		}
		if err := json.Unmarshal(text, answer); err != nil {
			return fmt.Errorf("read %s from %s: %w", path, parameter.Redact(address), err)
		}
		return nil
	})
}

// at returns a copy of o that uses only this address of the HTTP API.
func (o rabbitSide) at(address string) rabbitSide {
	o.record.Management, o.last = []string{address}, new(lastWorking)
	return o
}

var uriText = regexp.MustCompile(`amqps?:\\?/\\?/[^\s"]*`)

// withoutURIs takes the addresses, which may hold passwords, out of a refusal that quotes a parameter.
func withoutURIs(text string) string { return uriText.ReplaceAllString(text, "amqp://…") }

// recountEmpty counts by AMQP the queues that which selects, if they seem empty or have no count. The cluster's statistics may be missing
// or seconds old.
func (o rabbitSide) recountEmpty(ctx context.Context, all []queue, which func(queue) bool) {
	seemsEmpty := func(q queue) bool { return (q.Messages == 0 || q.uncounted) && which(q) }
	if !slices.ContainsFunc(all, seemsEmpty) {
		return
	}
	c, err := o.dial(ctx)
	if err == nil {
		defer c.Close()
	}
	for i, q := range all {
		if !seemsEmpty(q) {
			continue
		}
		all[i].uncounted = true
		if err == nil {
			found, err := c.Inspect(q.Name)
			all[i].Messages, all[i].uncounted = max(q.Messages, uint64(found.Messages)), err != nil
		}
	}
}

func (o rabbitSide) exchangeTypes(ctx context.Context) (all []string, err error) {
	v, err := o.overview(ctx)
	for _, t := range v.Types {
		all = append(all, t.Name)
	}
	return all, err
}

// unsupportedObjects returns the exchanges of t whose types the old cluster lacks.
func (o rabbitSide) unsupportedObjects(ctx context.Context, t topology) (map[object]bool, error) {
	if len(t.Exchanges) == 0 {
		return map[object]bool{}, nil
	}
	types, err := o.exchangeTypes(ctx)
	return topology{Exchanges: except(t.Exchanges, func(x info.Exchange) bool { return slices.Contains(types, x.Type) })}.objects(), err
}

// topology lists the exchanges, queues and bindings that move. It does not use the export of definitions, which leaves out
// internal exchanges.
func (o rabbitSide) topology(ctx context.Context) (t topology, err error) {
	// A node on which the virtual host does not run may leave gaps in the listing, so such nodes are noted first, for checkListingComplete.
	unready, err := o.unreadyNodes(ctx)
	if err != nil {
		return t, err
	}
	g, asking := errgroup.WithContext(ctx)
	g.Go(func() (err error) { t.Queues, err = o.queues(asking, false); return err }) // false: without statistics
	g.Go(func() error {
		return o.get(asking, "exchanges/"+url.PathEscape(o.vhost)+"?disable_stats=true", &t.Exchanges)
	})
	g.Go(func() error {
		if err := o.get(asking, "bindings/"+url.PathEscape(o.vhost), &t.Bindings); err != nil {
			return err
		}
		return o.optionsCache.translate(asking, t.Bindings)
	})
	if err = g.Wait(); err == nil {
		err = o.checkListingComplete(ctx, t, unready)
	}
	t = t.movablePart() // leaves out temporary queues, and what links and movers have declared
	t.isOldCluster = true
	return t, err
}

// declare imports the objects of t into the old cluster, and waits until its nodes have written new durable queues to disk.
func (o rabbitSide) declare(ctx context.Context, t topology) error {
	var err error
	if t.Queues, err = o.withoutExtensions(ctx, t.Queues); err != nil {
		return err
	}
	for i, q := range t.Queues {
		// otherwise the queue would get the old cluster's default type, and that type's policies
		if textOf(q.Arguments, state.ArgQueueType) == "" {
			classic := info.Argument{Name: state.ArgQueueType, Value: info.Value{Kind: info.KindLongStr, Text: state.Classic.String()}}
			t.Queues[i].Arguments = append(slices.Clip(q.Arguments), classic)
		}
	}
	body, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("encode definitions for the old cluster: %w", err)
	}
	err = o.request(ctx, http.MethodPost, "definitions", body, nil)
	if err == nil && slices.ContainsFunc(t.Queues, func(q queue) bool { return q.Durable }) {
		retry.Sleep(ctx, metadataFlushTime)
	}
	return err
}

// unbind deletes bindings in the old cluster, through its HTTP API.
func (o rabbitSide) unbind(ctx context.Context, all []binding) error {
	for _, b := range all {
		path := fmt.Sprintf("bindings/%s/e/%s/%.1s/%s/%s", url.PathEscape(o.vhost), url.PathEscape(b.Source), b.DestinationKind,
			url.PathEscape(b.Destination), url.PathEscape(b.Key))
		if err := o.request(ctx, http.MethodDelete, path, nil, nil); err != nil {
			return err
		}
	}
	return nil
}

func (o rabbitSide) deleteExchange(ctx context.Context, name string) error {
	return o.request(ctx, http.MethodDelete, "exchanges/"+url.PathEscape(o.vhost)+"/"+url.PathEscape(name), nil, nil)
}

// impersonates says whether the user may publish messages with the user_id of others.
func (o rabbitSide) impersonates(ctx context.Context) (bool, error) {
	login, _ := o.firstURI().Credentials()
	var user struct {
		Name string
		Tags info.Tags
	}
	err := o.get(ctx, "whoami", &user)
	return user.Name == login && slices.Contains(user.Tags, "impersonator"), err
}
