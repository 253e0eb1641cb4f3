package adopt

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/info"
	"warren/metadata/parameter"
)

const (
	connectTimeout = 2 * time.Second
	requestTimeout = time.Minute
	moverName      = "warren adopt"
)

// old is a virtual host of the old cluster, through AMQP and the management plugin's HTTP API.
type old struct {
	vhost  string
	record parameter.Adoption
	dialer bridge.Dialer
	last   *answered
}

// answered are the addresses that worked last, and are tried first.
type answered struct{ amqp, http atomic.Int32 }

// anyOf tries addresses until one works.
func anyOf(addresses []string, last *atomic.Int32, try func(string) error) (err error) {
	first := int(last.Load())
	for n := range addresses {
		i := (first + n) % len(addresses)
		failed := try(addresses[i])
		if failed == nil {
			last.Store(int32(i))
			return nil
		}
		if down := new(net.OpError); err == nil || errors.As(err, &down) { // a refusal says more than a node that is down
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
		own, err := parameter.ParseURI(text)
		u, other := amqp.ParseURI(text)
		if err != nil || other != nil || own.Local || own.VHost != "" {
			return nil, fmt.Errorf("%s is not of the form amqp://USER:PASSWORD@HOST:PORT; name a virtual host with --vhost", parameter.Redact(text))
		}
		if u.Scheme == "amqps" {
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

func (o old) dial(ctx context.Context) (c *bridge.Connection, err error) {
	err = anyOf(o.record.URIs, &o.last.amqp, func(text string) error {
		uri, err := parameter.ParseURI(text)
		if err == nil {
			uri.HasVHost = false
			c, err = o.dialer.Dial(ctx, uri, o.vhost, moverName)
		}
		return err
	})
	return c, err
}

// request asks the HTTP API, with the login and the certificates of the first URI. answer may be nil.
func (o old) request(ctx context.Context, method, path string, body []byte, answer any) error {
	login, _ := amqp.ParseURI(o.record.URIs[0]) // managementOf has accepted it
	secure, err := bridge.TLSConfig(login)
	if err != nil {
		return err
	}
	web := http.Client{Timeout: requestTimeout, Transport: &http.Transport{
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSClientConfig: secure, DisableKeepAlives: true,
	}}
	return anyOf(o.record.Management, &o.last.http, func(base string) error {
		r, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(base, "/")+"/api/"+path, bytes.NewReader(body))
		if err != nil {
			return err
		}
		if r.URL.User == nil {
			r.SetBasicAuth(login.Username, login.Password)
		}
		r.Header.Set("Content-Type", "application/json")
		response, err := web.Do(r)
		if err != nil {
			return fmt.Errorf("ask the old cluster's HTTP API (--management): %w", err)
		}
		defer response.Body.Close() // it was only read
		if err := readAnswer(response, answer); err != nil {
			return fmt.Errorf("%s %s: %w", method, parameter.Redact(r.URL.String()), err)
		}
		return nil
	})
}

func readAnswer(r *http.Response, answer any) error {
	switch {
	case r.StatusCode == http.StatusUnauthorized:
		return errors.New("the login is refused: the user needs the tag administrator, and permissions in the virtual host")
	case r.StatusCode >= http.StatusMultipleChoices:
		text, _ := io.ReadAll(io.LimitReader(r.Body, 500)) // the status says enough
		return fmt.Errorf("%s %s", r.Status, text)
	case answer == nil:
		return nil
	}
	return json.NewDecoder(io.LimitReader(r.Body, admin.MaxDefinitions)).Decode(answer)
}

func (o old) get(ctx context.Context, path string, answer any) error {
	return o.request(ctx, http.MethodGet, path, nil, answer)
}

func (o old) queues(ctx context.Context, figures bool) (all []queue, err error) {
	query := "?disable_stats=true&columns=name,vhost,type,durable,auto_delete,exclusive,arguments"
	if figures {
		query = "?columns=name,type,auto_delete,exclusive,arguments,effective_policy_definition,messages,message_bytes"
	}
	err = o.get(ctx, "queues/"+url.PathEscape(o.vhost)+query, &all)
	return all, err
}

// topology does not use the export of definitions, which leaves out internal exchanges.
func (o old) topology(ctx context.Context) (t topology, err error) {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) { t.Queues, err = o.queues(ctx, false); return err })
	g.Go(func() error {
		return o.get(ctx, "exchanges/"+url.PathEscape(o.vhost)+"?disable_stats=true", &t.Exchanges)
	})
	g.Go(func() error { return o.get(ctx, "bindings/"+url.PathEscape(o.vhost), &t.Bindings) })
	err = g.Wait()
	return t.moving(), err
}

func (o old) clients(ctx context.Context) (all []client, err error) {
	err = o.get(ctx, "vhosts/"+url.PathEscape(o.vhost)+"/connections?columns=name,user,auth_mechanism,client_properties", &all)
	return all, err
}

func (o old) declare(ctx context.Context, t topology) error {
	body, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("encode definitions for the old cluster: %w", err)
	}
	return o.request(ctx, http.MethodPost, "definitions", body, nil)
}

func (o old) unbind(ctx context.Context, all []binding) error {
	for _, b := range all {
		path := fmt.Sprintf("bindings/%s/e/%s/%.1s/%s/%s", url.PathEscape(o.vhost), url.PathEscape(b.Source), b.DestinationKind,
			url.PathEscape(b.Destination), url.PathEscape(b.Key))
		if err := o.request(ctx, http.MethodDelete, path, nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// impersonates says whether the user may publish messages with the user_id of others.
func (o old) impersonates(ctx context.Context) (bool, error) {
	login, _ := amqp.ParseURI(o.record.URIs[0]) // managementOf has accepted it
	var user struct {
		Name string
		Tags info.Tags
	}
	err := o.get(ctx, "whoami", &user)
	return user.Name == login.Username && slices.Contains(user.Tags, "impersonator"), err
}

// noConsumers refuses while a direct client consumes from a queue that moves: a cut would wait for it.
func (o old) noConsumers(ctx context.Context, theirs stock) error {
	var all []struct {
		Queue   struct{ Name string }
		Channel struct {
			Connection string `json:"connection_name"`
		} `json:"channel_details"`
	}
	if err := o.get(ctx, "consumers/"+url.PathEscape(o.vhost), &all); err != nil {
		return err
	}
	moving, direct := names(theirs.queues, queue.moves), map[string]bool{}
	for _, c := range theirs.clients {
		direct[c.Name] = c.via() == ""
	}
	for _, c := range all {
		if _, moves := slices.BinarySearch(moving, c.Queue.Name); moves && direct[c.Channel.Connection] {
			return fmt.Errorf("client %s consumes from queue '%s' in the old cluster: point it to Warren", c.Channel.Connection, c.Queue.Name)
		}
	}
	return nil
}
