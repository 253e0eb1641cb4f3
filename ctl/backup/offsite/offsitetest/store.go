// Package offsitetest is an object store in memory, for tests. It speaks S3 through gofakes3, which accepts any credentials.
package offsitetest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"warren/metadata/base/must"
)

// Bucket is the name of the store's only bucket.
const Bucket = "backups"

// Fault handles a request in the place of the store, and may pass the request on to it.
type Fault func(w http.ResponseWriter, r *http.Request, store http.Handler)

// Store is the handler of an HTTP server.
type Store struct {
	t       testing.TB
	backend *s3mem.Backend
	handler http.Handler

	mu    sync.Mutex
	fault Fault
}

// New returns an empty store.
func New(t testing.TB) *Store {
	backend := s3mem.New()
	must.Succeed(t, backend.CreateBucket(Bucket))
	return &Store{t: t, backend: backend, handler: gofakes3.New(backend).Server()}
}

// SetFault makes f handle all further requests. nil ends that.
func (s *Store) SetFault(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// ServeHTTP implements http.Handler.
func (s *Store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	fault := s.fault
	s.mu.Unlock()
	if fault == nil {
		s.handler.ServeHTTP(w, r)
	} else {
		fault(w, r, s.handler)
	}
}

// Refuse answers a request with an error of S3.
func Refuse(w http.ResponseWriter, r *http.Request, status int, code string) {
	_, _ = io.Copy(io.Discard, r.Body) // a client that has gone needs no answer
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused by the test</Message></Error>", code)
}

// Refusing is a fault that refuses the requests with the given method, or all requests if method is empty.
func Refusing(method string, status int, code string) Fault {
	return func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if method == "" || r.Method == method {
			Refuse(w, r, status, code)
		} else {
			store.ServeHTTP(w, r)
		}
	}
}

// Objects returns the contents of all objects, by key.
func (s *Store) Objects() map[string][]byte {
	objects := map[string][]byte{}
	for _, o := range must.Value(s.backend.ListBucket(Bucket, nil, gofakes3.ListBucketPage{}))(s.t).Contents {
		objects[o.Key] = must.Value(io.ReadAll(must.Value(s.backend.GetObject(Bucket, o.Key, nil))(s.t).Contents))(s.t)
	}
	return objects
}

// Put sets the contents of an object. An existing object keeps its headers.
func (s *Store) Put(key string, contents []byte) {
	headers := map[string]string{"Last-Modified": time.Now().UTC().Format(http.TimeFormat)}
	if old, err := s.backend.HeadObject(Bucket, key); err == nil {
		headers = old.Metadata
	}
	must.Value(s.backend.PutObject(Bucket, key, headers, bytes.NewReader(contents), int64(len(contents)), nil))(s.t)
}

// Delete deletes an object.
func (s *Store) Delete(key string) { must.Value(s.backend.DeleteObject(Bucket, key))(s.t) }
