package accounts

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
	"warren/dataplane/door"
)

// The manners of a fickle service besides HTTP statuses.
const (
	allowing = iota
	denying
	hangingUp
	hanging
)

// fickle is an HTTP service that treats all requests in one manner.
type fickle struct{ manner, requests atomic.Int32 }

func (f *fickle) RoundTrip(r *http.Request) (*http.Response, error) {
	f.requests.Add(1)
	status, text := http.StatusOK, "allow"
	switch manner := f.manner.Load(); manner {
	case allowing:
	case denying:
		text = "deny"
	case hangingUp:
		return nil, errors.New("connection reset")
	case hanging:
		<-r.Context().Done()
		return nil, r.Context().Err()
	default:
		status = int(manner)
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(text))}, nil
}

const testGrace = 10 * time.Minute

func withFickleService(t *testing.T, ttl time.Duration) (*Checker, *fickle) {
	c, _ := newChecker(t, config.Auth{Backends: backends("http/http"), CacheTTL: ttl, OutageGrace: testGrace, HTTP: config.AuthHTTP{
		UserPath: "http://s/user", VHostPath: "http://s/vhost", ResourcePath: "http://s/resource", TopicPath: "http://s/topic",
		Timeout: 5 * time.Second,
	}})
	f := &fickle{}
	c.services[config.BackendHTTP].service.(*httpBackend).client.Transport = f
	var watching sync.WaitGroup
	watching.Go(func() { c.Watch(t.Context()) })
	t.Cleanup(watching.Wait)
	synctest.Wait()
	return c, f
}

func holding(t *testing.T, c *Checker, queue string) door.Rights {
	t.Helper()
	a := c.LogIn(t.Context(), "a", "p")
	if a == nil || !a.Rights.Allows(reading(queue)) {
		t.Fatal("the user is refused while the service runs")
	}
	return a.Rights
}

func TestGrantsOutlastAnOutageForTheGracePeriod(t *testing.T) {
	for _, manner := range []int32{hangingUp, hanging, 404, 429, 500, 503} {
		for _, ttl := range []time.Duration{0, 15 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				c, service := withFickleService(t, ttl)
				busy, idle := holding(t, c, "q"), holding(t, c, "q")
				service.manner.Store(manner)
				began, waited := time.Now(), time.Duration(0)
				for time.Since(began) < testGrace-time.Second {
					askedService := time.Now()
					if !busy.Allows(reading("q")) {
						t.Fatalf("manner %d: refused after %v", manner, time.Since(began))
					}
					waited += time.Since(askedService)
					time.Sleep(100 * time.Millisecond)
				}
				if waited > 5*time.Second || service.requests.Load() > 3000 {
					t.Errorf("manner %d: the client waited for %v, and the service got %d requests", manner, waited, service.requests.Load())
				}
				if busy.Allows(reading("other")) || c.LogIn(t.Context(), "a", "p") != nil {
					t.Errorf("manner %d: something new is granted", manner)
				}
				time.Sleep(time.Minute)
				if busy.Allows(reading("q")) || manner != 429 && idle.Allows(reading("q")) {
					t.Errorf("manner %d: a grant outlasts the grace period", manner)
				}
			})
		}
	}
}

func TestRefusalEndsAGrantAtOnceAndForAllLogins(t *testing.T) {
	for _, refusal := range []int32{denying, 401, 403} {
		synctest.Test(t, func(t *testing.T) {
			c, service := withFickleService(t, 0)
			first, second := holding(t, c, "q"), holding(t, c, "q")
			service.manner.Store(hangingUp)
			first.Allows(reading("q"))
			service.manner.Store(refusal)
			time.Sleep(renewalPause)
			if first.Allows(reading("q")) {
				t.Errorf("manner %d does not refuse", refusal)
			}
			service.manner.Store(hangingUp)
			if first.Allows(reading("q")) || second.Allows(reading("q")) {
				t.Errorf("manner %d: an outage gives back what was refused", refusal)
			}
		})
	}
}

func TestCachedLoginInheritsNoGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, service := withFickleService(t, time.Minute)
		c.LogIn(t.Context(), "a", "another password").Rights.Allows(reading("q"))
		time.Sleep(50 * time.Second)
		connected := holding(t, c, "q")
		service.manner.Store(hangingUp)
		time.Sleep(20 * time.Second) // the login is still cached, and the permission is not
		if late := c.LogIn(t.Context(), "a", "p"); !connected.Allows(reading("q")) || late == nil || late.Rights.Allows(reading("q")) {
			t.Error("the connected client has lost its grant, or the new one is refused or has inherited it")
		}
	})
}

func TestEachOutageHasItsOwnGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, service := withFickleService(t, 0)
		rights := holding(t, c, "q")
		for outage := range 3 {
			service.manner.Store(hangingUp)
			first := rights.Allows(reading("q"))
			time.Sleep(testGrace / 2)
			if !first || !rights.Allows(reading("q")) {
				t.Fatalf("refused in outage %d", outage)
			}
			service.manner.Store(allowing)
			time.Sleep(time.Hour)
		}
	})
}

func TestManyRoutingKeysDoNotDisplaceTheGrantOfAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, service := withFickleService(t, 0)
		rights := holding(t, c, "q")
		for i := range 3 * maxAnswers {
			rights.Allows(door.PermissionQuery{Kind: door.KindTopic, RoutingKey: fmt.Sprint(i)})
		}
		service.manner.Store(hangingUp)
		if !rights.Allows(reading("q")) {
			t.Error("the grant is gone")
		}
	})
}

func TestProvenNeedsAFreshProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, service := withFickleService(t, 0)
		for _, manner := range []int32{allowing, hangingUp, allowing} {
			time.Sleep(time.Millisecond)
			service.manner.Store(manner)
			if c.ProbeBackends(t.Context()) != (manner == allowing) {
				t.Errorf("wrong about manner %d", manner)
			}
		}
	})
}
