package accounts

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/config"
)

// web asks an HTTP service as RabbitMQ's plugin does. Its answer begins with allow or deny.
type web struct {
	cfg    config.AuthHTTP
	client *http.Client
	asked  *asked
}

func newWeb(cfg config.AuthHTTP, a *asked) *web {
	return &web{cfg, &http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: maxAsking, IdleConnTimeout: time.Minute},
		Timeout:       5 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // a password goes nowhere else
	}, a}
}

func (w *web) logIn(ctx context.Context, name, password string) (*Account, error) {
	tags, ok, err := w.ask(ctx, w.cfg.UserPath, url.Values{"username": {name}, "password": {password}})
	if err != nil || !ok {
		return nil, err
	}
	return &Account{Name: name, Tags: tags, Rights: &guest{web: w, name: name, tags: strings.Join(tags, " ")}}, nil
}

// ask returns the words after allow: a user's tags.
func (w *web) ask(ctx context.Context, path string, values url.Values) (more []string, ok bool, err error) {
	form := values.Encode()
	method, target, body := http.MethodGet, path, io.Reader(nil)
	switch {
	case w.cfg.Post:
		method, body = http.MethodPost, strings.NewReader(form)
	case strings.Contains(target, "?"):
		target += "&" + form
	default:
		target += "?" + form
	}
	request, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return nil, false, fmt.Errorf("ask %s: the URL is not valid", path) // err would show the password
	}
	if w.cfg.Post {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	answer, err := w.client.Do(request)
	if err != nil {
		if e, ok := err.(*url.Error); ok { // it has the URL, and so the password
			err = e.Err
		}
		return nil, false, fmt.Errorf("ask %s: %w", path, err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 4096))
	if err != nil {
		return nil, false, fmt.Errorf("read the answer of %s: %w", path, err)
	}
	if answer.StatusCode != http.StatusOK && answer.StatusCode != http.StatusCreated {
		return nil, false, fmt.Errorf("%s answered with status %d", path, answer.StatusCode)
	}
	words := append(strings.Fields(strings.ToLower(string(text))), "")
	switch words[0] {
	case "allow":
		return slices.Clip(words[1 : len(words)-1]), true, nil
	case "deny":
		return nil, false, nil
	}
	return nil, false, fmt.Errorf("%s answered neither allow nor deny", path)
}

// guest is a user whose permissions the service knows.
type guest struct {
	web        *web
	name, tags string
	answers    answers
}

// Allows implements amqp.Rights.
func (g *guest) Allows(q amqp.Question) bool {
	if g.answers.has(q) {
		return true
	}
	a := g.web.asked
	key := a.memory.key(a.name, "permission", g.name, g.tags, q.Kind, q.VHost, q.Permission, q.Name, q.RoutingKey, q.Address)
	known, until := a.memory.get(key)
	if known == nil {
		if !g.ask(q) {
			return false
		}
		until = a.memory.put(key, &Account{Name: g.name})
	}
	g.answers.add(q, until)
	return true
}

// ask asks the service, whose connection would be waited for in any case: a client that is gone does not cut it short.
func (g *guest) ask(q amqp.Question) bool {
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	log := g.web.asked.log.With("service", g.web.asked.name, "user", g.name, "vhost", q.VHost, "permission", q.Permission, "kind", q.Kind, "name", q.Name)
	done, ok := g.web.asked.turn(ctx)
	if !ok {
		log.Warn("permission refused: too many requests are waiting for the authorisation service")
		return false
	}
	defer done()
	path, values := g.web.question(g, q)
	_, ok, err := g.web.ask(ctx, path, values)
	if err != nil {
		log.Warn("permission refused: the authorisation service is unavailable", "error", err)
	}
	return ok
}

// question is where and how the service is asked.
func (w *web) question(g *guest, q amqp.Question) (path string, values url.Values) {
	values = url.Values{"username": {g.name}, "vhost": {q.VHost}, "tags": {g.tags}}
	if q.Kind == amqp.KindVHost {
		values.Set("ip", q.Address)
		return w.cfg.VHostPath, values
	}
	values.Set("resource", q.Kind)
	values.Set("name", q.Name)
	values.Set("permission", q.Permission)
	if q.Kind != amqp.KindTopic {
		return w.cfg.ResourcePath, values
	}
	values.Set("routing_key", q.RoutingKey)
	values.Set("variable_map.username", g.name)
	values.Set("variable_map.vhost", q.VHost)
	return w.cfg.TopicPath, values
}
