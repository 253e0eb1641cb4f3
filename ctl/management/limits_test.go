package management

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/base/network/connlimit"
)

// The figures in these tests are those of docs/reference/limits.md.

func TestSharesOfUsers(t *testing.T) {
	const body = 5 << 20
	a := newAdmission(body)
	for name, tc := range map[string]struct {
		shares *connlimit.Shares
		unit   int64
		want   string // what one user after the other gets
	}{
		"requests":      {&a.running, 1, "[8 8 8 8 8 8 8 8 2 2]"},
		"large bodies":  {&a.memory, body, "[1 1 0 0 0 0 0 0 0 0]"},
		"imports":       {&a.imports, 1, "[1 0 0 0 0 0 0 0 0 0]"},
		"large answers": {&a.fetches, 1, "[1 1 0 0 0 0 0 0 0 0]"},
		"live streams":  {&a.live, 1, "[64 2 2 2 2 2 2 2 2 2]"},
	} {
		var got [10]int
		for user := range got {
			for range 100 {
				if _, ok := tc.shares.TryTake(fmt.Sprint(user), tc.unit); ok {
					got[user]++
				}
			}
		}
		if fmt.Sprint(got) != tc.want {
			t.Errorf("%s: users get %v, want %s", name, got, tc.want)
		}
	}
}

func TestCostlyRequestsTakeTurns(t *testing.T) {
	for path, body := range map[string]string{"definitions": `{"vhosts":[]}`, "queues/%2F/q/peek": `{"count":2,"truncate":1048576}`} {
		synctest.Test(t, func(t *testing.T) {
			var began atomic.Int32
			proceed := make(chan struct{})
			wait := func() { began.Add(1); <-proceed }
			a := newAPI(t, nil, append(queueHandlers(named("q", 1)),
				admin.HandleQuery(admin.ApplyDefinitions, func(context.Context, admin.DefinitionsFile) (r admin.ImportReport, _ error) { wait(); return r, nil }),
				admin.HandleList(admin.Peek, func(context.Context, admin.PeekQuery) ([]admin.PeekedMessage, error) { wait(); return nil, nil }))...)
			for range 2 {
				begin(t, a, httptest.NewRecorder(), "POST", "/api/"+path, "administrator", strings.NewReader(body))
			}
			synctest.Wait()
			atOnce := began.Load()
			close(proceed)
			synctest.Wait()
			if atOnce != 1 || began.Load() != 2 {
				t.Errorf("%s: %d requests ran at once and %d in the end, want 1 and 2", path, atOnce, began.Load())
			}
		})
	}
}

// oneConnection is a listener that accepts what is in it.
type oneConnection chan net.Conn

func (oneConnection) Addr() net.Addr { return &net.TCPAddr{} }
func (l oneConnection) Close() error { close(l); return nil }

func (l oneConnection) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func TestSlowBodyIsGivenUp(t *testing.T) {
	for pause, want := range map[time.Duration]time.Duration{21 * time.Second: 20 * time.Second, 19 * time.Second: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			client, conn := net.Pipe()
			listener, server := make(oneConnection, 1), &http.Server{Handler: newAPI(t, nil)}
			listener <- conn
			var running sync.WaitGroup
			defer running.Wait()
			defer server.Close()
			running.Go(func() { _ = server.Serve(listener) }) // it ends with ErrServerClosed
			running.Go(func() {
				_, err := io.WriteString(client, "PUT /api/queues/%2F/q HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n"+
					"Authorization: Basic bWFuYWdlbWVudDptYW5hZ2VtZW50\r\n\r\n")
				for ; err == nil; time.Sleep(pause) {
					_, err = io.WriteString(client, " ")
				}
			})
			began := time.Now()
			if line, err := bufio.NewReader(client).ReadString('\n'); !strings.Contains(line, " 408 ") || time.Since(began) != want {
				t.Errorf("a byte every %v: got %q, %v after %v; want status 408 after %v", pause, line, err, time.Since(began), want)
			}
		})
	}
}

func TestSamplesOfAnAnswerAreLimited(t *testing.T) {
	var queues []info.Queue
	for i := range 100 {
		queues = append(queues, named(fmt.Sprint(i), 0))
	}
	a := newAPI(t, nil, queueHandlers(queues...)...)
	for age, want := range map[int]int{300: http.StatusOK, 301: http.StatusBadRequest} {
		w := ask(a, "GET", fmt.Sprintf("/api/queues?columns=name&lengths_incr=1&lengths_age=%d", age), "administrator", "")
		if w.Code != want || want != http.StatusOK && !strings.Contains(w.Body.String(), "more than 30000 samples") {
			t.Errorf("%d samples of 100 queues: got %d %.200s, want %d", age, w.Code, w.Body, want)
		}
	}
}

// This test runs in real time, as the others of the package that match patterns; see brokertest.Run.
func TestSlowFilterIsGivenUp(t *testing.T) {
	t.Parallel()
	asked := 0
	slow := list[string]{all: make([]string, 100), name: func(*string) string {
		asked++
		<-time.After(100 * time.Millisecond)
		return "q"
	}}
	_, err := slow.answer(t.Context(), url.Values{"page": {"1"}, "name": {"q"}, "use_regex": {"true"}})
	if !strings.Contains(fmt.Sprint(err), "takes more than 1s") || asked > 20 {
		t.Errorf("got %v after %d names", err, asked)
	}
}
