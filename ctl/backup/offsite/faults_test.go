package offsite

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/offsite/offsitetest"
	"warren/metadata/base/must"
)

// loseAnswer carries out a request, and breaks the connection instead of answering.
func loseAnswer(_ http.ResponseWriter, r *http.Request, store http.Handler) {
	store.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

// halfAnswer carries out a request, and sends the first half of the answer.
func halfAnswer(w http.ResponseWriter, r *http.Request, store http.Handler) {
	answer := httptest.NewRecorder()
	store.ServeHTTP(answer, r)
	for name, values := range answer.Header() {
		w.Header()[name] = values
	}
	w.WriteHeader(answer.Code)
	_, _ = w.Write(answer.Body.Bytes()[:answer.Body.Len()/2])
	w.(http.Flusher).Flush()
}

func neverAnswer(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

func refuseData(w http.ResponseWriter, r *http.Request, store http.Handler) {
	if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/data/") {
		offsitetest.Refuse(w, r, http.StatusInsufficientStorage, "XMinioStorageFull")
	} else {
		store.ServeHTTP(w, r)
	}
}

// failing makes the requests numbered first to last meet a fault, and reports whether one has.
func (s *site) failing(first, last int64, fault offsitetest.Fault) (reached func() bool) {
	var requests atomic.Int64
	s.store.SetFault(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if n := requests.Add(1); n >= first && n <= last {
			fault(w, r, store)
		} else {
			store.ServeHTTP(w, r)
		}
	})
	return func() bool {
		synctest.Wait() // requests of an ended command may still be on their way
		s.store.SetFault(nil)
		return requests.Load() >= first
	}
}

const never = 1 << 30

// Each push has two backups to upload and one to delete, with which they share a data file.
func TestPushThatFailsAtAnyRequestLeavesWholeBackups(t *testing.T) {
	for name, c := range map[string]struct {
		fault offsitetest.Fault
		kills bool
		says  string
	}{
		"killed before the request": {fault: neverAnswer, kills: true},
		"killed after the request":  {fault: loseAnswer, kills: true},
		"errors":                    {fault: offsitetest.Refusing("", http.StatusInternalServerError, "InternalError"), says: "the store is failing"},
		"timeouts":                  {fault: neverAnswer, says: "does not answer in time"},
		"lost answers":              {fault: loseAnswer, says: "cannot be reached"},
		"a full bucket":             {fault: offsitetest.Refusing(http.MethodPut, http.StatusForbidden, "QuotaExceeded"), says: "the bucket is full"},
		"room only for manifests":   {fault: refuseData, says: "the bucket is full"},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.newKey()
				_, unused := s.backUp()
				_, shared := s.backUp(unused)
				s.prune(1)
				earlier, later := s.dir, t.TempDir()
				s.push()
				must.Value(s.pull(t.Context(), s.inventory(), later, ""))(t)
				s.dir = later
				second, block := s.backUp(shared)
				third, _ := s.backUp(block)
				s.prune(2)
				for at := int64(1); ; at++ {
					s.newStore()
					s.dir = earlier
					s.push()
					s.dir = later
					ctx, kill := context.WithCancel(t.Context())
					reached := s.failing(at, never, func(w http.ResponseWriter, r *http.Request, store http.Handler) {
						if c.kills {
							time.AfterFunc(time.Nanosecond, kill) // once the request has had its effect
						}
						c.fault(w, r, store)
					})
					r, err := s.pushWith(ctx, PushOptions{})
					kill()
					if !reached() {
						if at < 15 {
							t.Fatalf("the push makes only %d requests", at-1)
						}
						return
					}
					ids := s.wholeBackups()
					if len(ids) == 0 || (err == nil && !slices.Contains(ids, third)) {
						t.Fatalf("after a fault at request %d and the error %v, the bucket has %v", at, err, ids)
					}
					if err == nil {
						err = r.NotDeleted
					}
					if err != nil {
						requireError(t, err, c.says)
					}
					s.push()
					if ids, keys := s.wholeBackups(), s.keys(); !slices.Equal(ids, []string{second, third}) || len(keys) != 9 {
						t.Fatalf("after a fault at request %d and another push, the bucket has %v", at, keys)
					}
				}
			})
		})
	}
}

func TestPushOutlastsOneFailureAtAnyRequest(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.newKey()
		id, _ := s.backUp()
		for _, fault := range []offsitetest.Fault{loseAnswer, neverAnswer, offsitetest.Refusing("", http.StatusServiceUnavailable, "SlowDown")} {
			for at, more := int64(1), true; more; at++ {
				s.newStore()
				reached := s.failing(at, at, fault)
				s.push()
				more = reached()
				if ids := s.wholeBackups(); !slices.Equal(ids, []string{id}) {
					t.Fatalf("after a fault at request %d, the bucket has %v", at, ids)
				}
			}
		}
	})
}

func TestInterruptedFirstPushIsNotTakenForAWrongPrefix(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		id, _ := s.backUp()
		s.store.SetFault(refuseData)
		_, err := s.tryPush()
		requireError(t, err, "the bucket is full")
		requireError(t, s.inventory().RequireBackups(), "the upload of "+id+" is running or was interrupted")
	})
}

func TestUploadsAreConditionalAndChecked(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.backUp()
		s.store.SetFault(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if r.Method == http.MethodPut && (r.Header.Get("If-None-Match") != "*" || r.Header.Get("Content-Md5") == "") {
				t.Errorf("%s is uploaded with the headers %v", r.URL, r.Header)
			}
			store.ServeHTTP(w, r)
		})
		s.push()
	})
}

func TestPushToAStoreWithoutConditionalUploads(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.backUp()
		s.store.SetFault(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if r.Header.Get("If-None-Match") != "" {
				offsitetest.Refuse(w, r, http.StatusNotImplemented, "NotImplemented")
			} else {
				store.ServeHTTP(w, r)
			}
		})
		s.push()
		if ids := s.wholeBackups(); len(ids) != 1 {
			t.Errorf("the bucket has %v", ids)
		}
	})
}

func TestPullThatFailsAtAnyRequestLeavesWholeBackups(t *testing.T) {
	stall := func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		halfAnswer(w, r, store)
		<-r.Context().Done()
	}
	inBothSites(t, func(t *testing.T, s *site) {
		_, block := s.backUp()
		s.backUp(block)
		s.push()
		in := s.inventory()
		for at := int64(1); at <= 4; at++ {
			to := t.TempDir()
			reached := s.failing(at, never, stall)
			_, err := s.pull(t.Context(), in, to, "")
			if !reached() || !errors.As(err, new(*StoreError)) {
				t.Fatalf("a pull that stalls from request %d on ends with %v", at, err)
			}
			dir := must.Value(archive.Open(to))(t)
			if found := must.Value(dir.Verify(t.Context(), func(_, _ int64) {}))(t); len(found.Damaged)+len(found.Leftovers) > 0 {
				t.Errorf("a pull that stalls from request %d on leaves %+v", at, found)
			}
			must.Succeed(t, dir.Close())

			s.failing(1, 2, halfAnswer) // a download that breaks off is repeated
			must.Value(s.pull(t.Context(), in, to, ""))(t)
			s.requireSameFiles(to)
		}
	})
}

func TestErrorsNameTheirCause(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.backUp()
		for _, c := range []struct {
			status     int
			code, says string
		}{
			{http.StatusForbidden, "InvalidAccessKeyId", "does not know the access key"},
			{http.StatusForbidden, "SignatureDoesNotMatch", "the secret key is wrong"},
			{http.StatusForbidden, "RequestTimeTooSkewed", "set the clock"},
			{http.StatusForbidden, "AccessDenied", "that they may list objects"},
			{http.StatusBadRequest, "ExpiredToken", "renew AWS_SESSION_TOKEN"},
			{http.StatusBadRequest, "AuthorizationHeaderMalformed", "correct AWS_REGION"},
			{http.StatusNotFound, "NoSuchBucket", `has no bucket "backups"`},
			{http.StatusMethodNotAllowed, "Other", "a store that speaks S3"},
		} {
			s.store.SetFault(offsitetest.Refusing("", c.status, c.code))
			_, err := s.tryPush()
			requireError(t, err, c.says)
		}
		s.store.SetFault(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			_, _ = io.WriteString(w, "Welcome to a web server")
		})
		_, err := s.tryPush()
		requireError(t, err, "http://store.test cannot be reached, or does not speak S3")

		s.settings.Getenv = environment("AWS_ENDPOINT_URL", "https://store.test:80")
		_, err = s.tryPush()
		requireError(t, err, "does not speak TLS")
	})
}

func TestRoleIsUsedOnlyWhenAskedFor(t *testing.T) {
	for _, name := range []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"} {
		t.Setenv(name, "") // the library reads these itself
	}
	inSite(t, func(t *testing.T, s *site) {
		s.backUp()
		var hasRole atomic.Bool
		s.store.SetFault(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			switch {
			case r.Host == "store.test" && strings.Contains(r.Header.Get("Authorization"), "Credential=of-the-role/"):
				store.ServeHTTP(w, r)
			case r.Host != "metadata.test":
				t.Errorf("a request to %s with the headers %v", r.Host, r.Header)
			case !hasRole.Load():
				http.NotFound(w, r)
			case strings.HasSuffix(r.URL.Path, "/backup-role"):
				_, _ = io.WriteString(w, `{"Code":"Success","AccessKeyId":"of-the-role","SecretAccessKey":"s","Token":"t","Expiration":"2100-01-01T00:00:00Z"}`)
			default:
				_, _ = io.WriteString(w, "backup-role")
			}
		})
		s.settings.Getenv = environment("AWS_ACCESS_KEY_ID", "", "AWS_SECRET_ACCESS_KEY", "", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://metadata.test")
		_, err := Open(prefixURL, s.settings)
		requireError(t, err, "or add --use-role")

		s.settings.UseRole = true
		_, err = s.tryPush()
		requireError(t, err, "give this machine or pod a role")
		hasRole.Store(true)
		s.push()
	})
}
