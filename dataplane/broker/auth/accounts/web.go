package accounts

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

// httpBackend is the HTTP authentication backend. It asks the service as RabbitMQ's plugin does, and expects answers that begin with allow or deny.
type httpBackend struct {
	cfg          config.AuthHTTP
	client       *http.Client
	askedService *askedService
	// authorises is set if the service is also asked about permissions.
	authorises bool

	// Only probe uses these fields.
	triedBefore, handlesProbeLogin bool
	answersOptions                 map[string]bool // the paths that have ever answered OPTIONS
}

// newHTTPBackend makes the HTTP backend. It uses no proxy from the environment and follows no redirects, so that passwords go only to the
// configured address.
func newHTTPBackend(auth config.Auth, a *askedService) (*httpBackend, error) {
	cfg := auth.HTTP
	secure, err := clienttls.OpenService("auth_http.ssl_options", auth.HTTPTLS, a.log)
	if err != nil {
		return nil, err
	}
	authorises := slices.ContainsFunc(auth.Backends, func(b config.AuthBackend) bool { return b.Authz == config.BackendHTTP })
	return &httpBackend{cfg: cfg, askedService: a, authorises: authorises, answersOptions: map[string]bool{}, client: &http.Client{
		Transport: secure.Transport(&http.Transport{
			DialContext:         (&net.Dialer{Timeout: cfg.ConnectTimeout}).DialContext,
			MaxIdleConnsPerHost: maxRequests, IdleConnTimeout: time.Minute,
		}),
		Timeout:       cfg.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// logIn implements service.
func (w *httpBackend) logIn(ctx context.Context, name, password string, from Device) (*Account, error) {
	values := url.Values{"username": {name}}
	if password != "" {
		values.Set("password", password)
	}
	if from.ClientID != "" {
		values.Set("client_id", from.ClientID)
	}
	if from.VHost != "" {
		values.Set("vhost", from.VHost)
	}
	tags, ok, err := w.ask(ctx, w.cfg.UserPath, values)
	if err != nil || !ok {
		return nil, err
	}
	return &Account{Name: name, Tags: tags, Rights: w.rights(name, tags)}, nil
}

// rights returns the permissions of a user. The user's tags are sent to the service with each request.
func (w *httpBackend) rights(name string, tags []string) *serviceRights {
	joined := strings.Join(tags, " ")
	return &serviceRights{askedService: w.askedService, name: name, identity: joined, decide: func(ctx context.Context, q door.PermissionQuery) (bool, error) {
		path, values := w.question(name, joined, q)
		_, ok, err := w.ask(ctx, path, values)
		if refusesByStatus(err) {
			w.askedService.log.Warn("permission refused by the authorisation service", "service", w.askedService.name, "user", name, "error", err)
			return false, nil
		}
		return ok, err
	}}
}

// denial matches an answer whose first word is deny, also in quotes or with a reason.
var denial = regexp.MustCompile(`(?i)^\W*(deny|denied)`)

// ask sends one request, and reports whether the answer is allow. more holds the words after allow, which are a user's tags.
func (w *httpBackend) ask(ctx context.Context, path string, values url.Values) (more []string, ok bool, err error) {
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
		if e, ok := err.(*url.Error); ok { // a url.Error contains the URL, and thus the password
			err = e.Err
		}
		return nil, false, fmt.Errorf("ask %s: %w", path, err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, 4096))
	if err != nil {
		return nil, false, fmt.Errorf("read the answer of %s: %w", path, err)
	}
	// The empty word at the end lets words[0] exist for an empty answer.
	switch words := append(strings.Fields(strings.ToLower(string(text))), ""); {
	case denial.Match(text): // with any status, since no proxy answers deny for a service that is down
		return nil, false, nil
	case words[0] == "allow" && (answer.StatusCode == http.StatusOK || answer.StatusCode == http.StatusCreated):
		return slices.Clip(words[1 : len(words)-1]), true, nil
	}
	return nil, false, &unexpectedAnswer{path, answer.StatusCode}
}

// question returns the URL and the parameters of the request for a permission.
func (w *httpBackend) question(name, tags string, q door.PermissionQuery) (path string, values url.Values) {
	values = url.Values{"username": {name}, "vhost": {q.VHost}, "tags": {tags}}
	if q.ClientID != "" {
		values.Set(clientIDVariable(q), q.ClientID)
	}
	if q.Kind == door.KindVHost {
		values.Set("ip", q.Address)
		return w.cfg.VHostPath, values
	}
	values.Set("resource", q.Kind)
	values.Set("name", q.Name)
	values.Set("permission", q.Permission)
	if q.Kind != door.KindTopic {
		return w.cfg.ResourcePath, values
	}
	values.Set("routing_key", q.RoutingKey)
	values.Set("variable_map.username", name)
	values.Set("variable_map.vhost", q.VHost)
	return w.cfg.TopicPath, values
}
