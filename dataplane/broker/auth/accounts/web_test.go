package accounts

import (
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// answering is an HTTP service without a network, for tests in virtual time.
type answering func(*http.Request) string

func (a answering) RoundTrip(r *http.Request) (*http.Response, error) {
	text := a(r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(text))}, nil
}

// withService is a checker that knows the user admin, and asks a service about others.
func withService(t *testing.T, ttl time.Duration, answer answering) *Checker {
	t.Helper()
	c, _ := newChecker(t, config.Auth{Backends: backends("internal/internal", "http/http"), CacheTTL: ttl, HTTP: config.AuthHTTP{
		UserPath: "http://s/user", VHostPath: "http://s/vhost", ResourcePath: "http://s/resource", TopicPath: "http://s/topic",
	}}, "admin")
	c.services[config.BackendHTTP].service.(*httpBackend).client.Transport = answer
	return c
}

func TestOnlyAllowAllows(t *testing.T) {
	for text, want := range map[string]bool{
		"allow": true, " Allow\r\n": true, "": false, "allowed": false, "deny allow": false, `{"allow":false}`: false, "<html> allow": false,
	} {
		answer := "allow"
		c := withService(t, 0, func(*http.Request) string { return answer })
		a := c.LogIn(t.Context(), "a", "p")
		answer = text
		if in, may := c.LogIn(t.Context(), "a", "p") != nil, a.Rights.Allows(reading("q")); in != want || may != want {
			t.Errorf("%q: logs in %v, may read %v", text, in, may)
		}
	}
}

// What a service takes back ends within auth_cache.cache_ttl of its answer, however often and by whom the answer was used.
func TestRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := "allow"
		c := withService(t, time.Minute, func(*http.Request) string { return answer })
		first, second := c.LogIn(t.Context(), "a", "one"), c.LogIn(t.Context(), "a", "two")
		holds := func(want bool) {
			t.Helper()
			got := []bool{first.Rights.Allows(reading("q")), second.Rights.Allows(reading("q")), c.LogIn(t.Context(), "a", "one") != nil}
			if slices.Contains(got, !want) {
				t.Errorf("first connection, second connection, login: %v, want %v", got, want)
			}
		}
		first.Rights.Allows(reading("q"))
		answer = "deny"
		time.Sleep(59 * time.Second)
		holds(true)
		time.Sleep(time.Second)
		holds(false)
		answer = "allow"
		holds(true)
	})
}

// An answer is remembered for its own question only.
func TestAnswersAreNotMixedUp(t *testing.T) {
	answer := "allow"
	c := withService(t, time.Hour, func(*http.Request) string { return answer })
	a, other := c.LogIn(t.Context(), "ab", "c"), c.LogIn(t.Context(), "other", "c")
	a.Rights.Allows(reading("q"))
	answer = "deny"
	if c.LogIn(t.Context(), "a", "bc") != nil || c.LogIn(t.Context(), "ab", "d") != nil || other.Rights.Allows(reading("q")) {
		t.Error("an answer counts for another user or password")
	}
	for i := range reflect.TypeFor[door.PermissionQuery]().NumField() {
		q := reading("q")
		field := reflect.ValueOf(&q).Elem().Field(i)
		if field.Kind() != reflect.String { // Delayed, of which no service is told
			continue
		}
		field.SetString("other")
		if a.Rights.Allows(q) {
			t.Errorf("an answer counts for %+v", q)
		}
	}
}

// A service that hangs gets a limited number of questions. Its users are refused in time, and the cluster's own do not wait.
func TestServiceHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waiting atomic.Int32
		c := withService(t, 0, func(r *http.Request) string {
			if r.FormValue("password") != "fast" {
				waiting.Add(1)
				<-r.Context().Done()
			}
			return "allow"
		})
		a, began := c.LogIn(t.Context(), "a", "fast"), time.Now()
		var clients sync.WaitGroup
		for i := range 4 * maxRequests {
			clients.Go(func() {
				if i%2 == 0 && a.Rights.Allows(reading("q")) || i%2 == 1 && c.LogIn(t.Context(), "a", "slow") != nil {
					t.Error("allowed without an answer")
				}
			})
		}
		synctest.Wait()
		if c.LogIn(t.Context(), "admin", "own") == nil || time.Since(began) > 0 || waiting.Load() != maxRequests {
			t.Errorf("after %v, %d questions wait", time.Since(began), waiting.Load())
		}
		clients.Wait()
		if c.LogIn(t.Context(), "a", "fast") == nil || time.Since(began) > requestTimeout {
			t.Errorf("not back in service after %v", time.Since(began))
		}
	})
}

// Clients choose names and routing keys, so what is remembered has a limit. What has expired goes first.
func TestMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, err := newApprovals(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		var own answers
		for i := range 2*maxCacheEntries - 1 {
			own.add(reading(fmt.Sprint(i)), m.put(m.key(fmt.Sprint(i)), &Account{}, 0))
			if len(m.all) > maxCacheEntries || len(own.all) > maxAnswers {
				t.Fatalf("%d answers for the node, %d for one login", len(m.all), len(own.all))
			}
		}
		time.Sleep(2 * time.Minute)
		m.put(m.key("the last that fits"), &Account{}, 0)
		m.put(m.key("one more"), &Account{}, 0)
		if len(m.all) != 2 {
			t.Errorf("%d answers are left", len(m.all))
		}
	})
}

// With POST the password stays out of the URL, which servers log.
func TestPostKeepsThePasswordInTheBody(t *testing.T) {
	const password = "a&b=c ü"
	c := withService(t, 0, func(r *http.Request) string {
		if r.URL.RawQuery != "" || r.PostFormValue("password") != password {
			return "deny"
		}
		return "allow"
	})
	c.services[config.BackendHTTP].service.(*httpBackend).cfg.Post = true
	if c.LogIn(t.Context(), "a", password) == nil {
		t.Error("the service did not get the password, or got it in the URL")
	}
}

// Where the cluster knows the password and a service the permissions, both must agree.
func TestBothHalvesMustAgree(t *testing.T) {
	for _, answer := range []string{"allow monitoring", "deny"} {
		c := withService(t, 0, func(*http.Request) string { return answer })
		c.backends = backends("internal/http")
		c.find = func(name string) *state.User {
			return &state.User{Name: name, PasswordHash: state.HashPassword([4]byte{}, "right"), Tags: []string{"administrator"}}
		}
		if c.LogIn(t.Context(), "u", "wrong") != nil {
			t.Errorf("%s: a wrong password logs in", answer)
		}
		a := c.LogIn(t.Context(), "u", "right")
		if (a == nil) != (answer == "deny") || a != nil && (a.Rights == nil || !slices.Equal(a.Tags, []string{"administrator"})) {
			t.Errorf("%s: %+v", answer, a)
		}
	}
}

// A login that needs a user of the cluster ends as soon as the metadata lack the user, before any revocation is recorded.
func TestLoginEndsWithItsStoredUser(t *testing.T) {
	for backend, ends := range map[string]bool{"internal/internal": true, "internal/http": true, "http/internal": true, "http/http": false} {
		c := withService(t, 0, func(*http.Request) string { return "allow" })
		c.backends = backends(backend)
		stored := &state.User{Name: "u", PasswordHash: state.HashPassword([4]byte{}, "right")}
		c.find = func(string) *state.User { return stored }
		user := c.LogIn(t.Context(), "u", "right").User()
		if user.Ended() {
			t.Errorf("%s: the login has ended while its user exists", backend)
		}
		stored = nil
		if user.Ended() != ends {
			t.Errorf("%s: after the deletion, Ended is %v", backend, user.Ended())
		}
	}
}

// A login that is authorised by a token ends with it, whoever checked the password.
func TestTokenOfTheSecondHalfExpires(t *testing.T) {
	cfg, issue := withIssuer(t, "http/oauth2")
	cfg.HTTP.UserPath = "http://s/user"
	c, _ := newChecker(t, cfg)
	c.services[config.BackendHTTP].service.(*httpBackend).client.Transport = answering(func(*http.Request) string { return "allow" })
	if a := c.LogIn(t.Context(), "u", issue("u", "")); a == nil || a.Credential == nil {
		t.Errorf("logged in as %+v", a)
	}
}

// Every publish asks for a permission. One that is known costs no hashing and no allocation.
func TestKnownPermissionIsCheap(t *testing.T) {
	a := withService(t, time.Hour, func(*http.Request) string { return "allow" }).LogIn(t.Context(), "a", "p")
	if n := testing.AllocsPerRun(1000, func() { a.Rights.Allows(reading("q")) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestEndedLoginsAreNotApprovedFromTheCache(t *testing.T) {
	answer, meanwhile := "allow", func() {}
	c := withService(t, time.Hour, func(*http.Request) string {
		meanwhile()
		return answer
	})
	c.LogIn(t.Context(), "worker", "p").Rights.Allows(reading("q"))
	c.LogIn(t.Context(), "other", "p")
	c.EndLogins("worker")
	again := c.LogIn(t.Context(), "worker", "another")
	meanwhile = func() { c.EndLogins("late") }
	c.LogIn(t.Context(), "late", "p")
	answer = "deny"
	if again.Rights.Allows(reading("q")) {
		t.Error("a permission is still cached")
	}
	for user, want := range map[string]bool{"worker": false, "late": false, "other": true} {
		if in := c.LogIn(t.Context(), user, "p") != nil; in != want {
			t.Errorf("%s logs in: %v", user, in)
		}
	}
	c.ForgetApprovals()
	if c.LogIn(t.Context(), "other", "p") != nil {
		t.Error("a login is still cached")
	}
}

// fixedAnswer is a service that always answers the same.
type fixedAnswer struct {
	status int
	text   string
}

func (a fixedAnswer) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: a.status, Body: io.NopCloser(strings.NewReader(a.text))}, nil
}

func TestDenyIsNoOutage(t *testing.T) {
	for answer, outage := range map[fixedAnswer]bool{
		{404, "deny"}: false, {500, "Deny\n"}: false, {200, "deny: disabled"}: false, {200, `"deny"`}: false, {200, "\ufeffdeny"}: false,
		{404, "page not found"}: true, {503, "allow"}: true, {200, "<html>deny"}: true,
	} {
		c := withService(t, 0, func(*http.Request) string { return "allow" })
		service := c.services[config.BackendHTTP]
		service.grace = time.Hour
		a := c.LogIn(t.Context(), "a", "p")
		a.Rights.Allows(reading("q"))
		service.service.(*httpBackend).client.Transport = answer
		if kept := a.Rights.Allows(reading("q")); kept != outage {
			t.Errorf("after %+v, the grant is kept: %v", answer, kept)
		}
	}
}
