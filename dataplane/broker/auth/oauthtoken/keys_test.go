package oauthtoken

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

func pemFile(t *testing.T, kind string, der []byte) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func newVerifier(change func(*config.OAuth2)) (*Verifier, error) {
	cfg := config.Default().Auth.OAuth2
	cfg.ResourceServer = "rabbitmq"
	change(&cfg)
	return New(cfg, slog.New(slog.DiscardHandler))
}

// verify wants a fault that contains want and does not give the token away; "": none.
func verify(t *testing.T, v *Verifier, token, want string) {
	t.Helper()
	_, err := v.Verify(t.Context(), token)
	if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token)) {
		t.Errorf("%v, want %q", err, want)
	}
}

func TestKeysFromFiles(t *testing.T) {
	key, old := newKey(t), must.Value(rsa.GenerateKey(rand.Reader, 1024))(t)
	cert := &x509.Certificate{}
	v := must.Value(newVerifier(func(c *config.OAuth2) {
		c.SigningKeys = map[string]string{
			"pkix":  pemFile(t, "PUBLIC KEY", must.Value(x509.MarshalPKIXPublicKey(key.Public()))(t)),
			"pkcs1": pemFile(t, "RSA PUBLIC KEY", x509.MarshalPKCS1PublicKey(&old.PublicKey)),
			"cert":  pemFile(t, "CERTIFICATE", must.Value(x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key))(t)),
		}
	}))(t)
	verify(t, v, sign(t, key, jose.ES256, "pkix"), "")
	verify(t, v, sign(t, key, jose.ES256, "cert"), "")
	verify(t, v, sign(t, old, jose.RS256, "pkcs1"), "")
	verify(t, v, sign(t, key, jose.ES256, "pkcs1"), "check the token's signature")
	verify(t, v, sign(t, key, jose.ES256, "other"), "there is no auth_oauth2.signing_keys.other")
	verify(t, v, sign(t, key, jose.ES256, ""), "auth_oauth2.default_key")
	v.cfg.DefaultKey = "pkix"
	verify(t, v, sign(t, key, jose.ES256, ""), "")
	verify(t, v, sign(t, key, jose.ES256, "other"), "there is no")
}

// A file that cannot be used is found at the start, not at the first login.
func TestUnusableFiles(t *testing.T) {
	for file, want := range map[string]string{
		filepath.Join(t.TempDir(), "missing"):  "no such file",
		os.DevNull:                             "not a PEM file",
		pemFile(t, "PRIVATE KEY", []byte("x")): "a private key, not a public key",
		pemFile(t, "CERTIFICATE", []byte("x")): "malformed",
	} {
		_, err := newVerifier(func(c *config.OAuth2) { c.SigningKeys = map[string]string{"k": file} })
		if err == nil || !strings.HasPrefix(err.Error(), "auth_oauth2.signing_keys.k: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("as a key: %v, want %q", err, want)
		}
		_, err = newVerifier(func(c *config.OAuth2) { c.TLS.CACertFile = file })
		if err == nil || !strings.HasPrefix(err.Error(), "auth_oauth2.https.cacertfile: ") {
			t.Errorf("as an authority: %v", err)
		}
	}
}

// The known ways to make a token without the private key (RFC 8725).
func TestForgeries(t *testing.T) {
	key := newKey(t)
	public := must.Value(x509.MarshalPKIXPublicKey(key.Public()))(t)
	file := pemFile(t, "PUBLIC KEY", public)
	v := must.Value(newVerifier(func(c *config.OAuth2) {
		c.SigningKeys, c.DefaultKey, c.Algorithms = map[string]string{"k": file}, "k", []string{"ES256", "HS256"}
	}))(t)
	encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	const claims = `{"aud":"rabbitmq","sub":"admin","exp":99999999999}`
	genuine := strings.Split(sign(t, key, jose.ES256, "k"), ".")
	embedding := must.Value(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: newKey(t)}, &jose.SignerOptions{EmbedJWK: true}))(t)
	for name, token := range map[string]string{
		"no algorithm":               encode(`{"alg":"none"}`) + "." + encode(claims) + ".",
		"no signature":               genuine[0] + "." + genuine[1] + ".",
		"a signature of zeros":       genuine[0] + "." + genuine[1] + "." + encode(string(make([]byte, 64))),
		"other claims":               genuine[0] + "." + encode(claims) + "." + genuine[2],
		"the public key as a secret": sign(t, public, jose.HS256, "k"),
		"its file as a secret":       sign(t, must.Value(os.ReadFile(file))(t), jose.HS256, "k"),
		"a key of its own":           must.Value(must.Value(embedding.Sign([]byte(claims)))(t).CompactSerialize())(t),
	} {
		t.Run(name, func(t *testing.T) { verify(t, v, token, "the token") })
	}
}

// site answers requests without a network, so that tests run in virtual time.
type site http.HandlerFunc

func (s site) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func asking(t *testing.T, s site) *Verifier {
	v := must.Value(newVerifier(func(c *config.OAuth2) { c.JWKS = "https://issuer/keys" }))(t)
	v.keys.client.Transport = s
	return v
}

func offer(w http.ResponseWriter, keys ...jose.JSONWebKey) {
	_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: append([]jose.JSONWebKey{}, keys...)})
}

func TestWithdrawnKeyEndsWithinAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newKey(t)
		offered := []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}
		v := asking(t, func(w http.ResponseWriter, _ *http.Request) { offer(w, offered...) })
		verify(t, v, sign(t, key, jose.ES256, "1"), "")
		offered = nil
		time.Sleep(time.Hour - time.Second)
		verify(t, v, sign(t, key, jose.ES256, "1"), "")
		time.Sleep(time.Second)
		verify(t, v, sign(t, key, jose.ES256, "1"), `the issuer has no key "1"`)
	})
}

// Logins share one question to the issuer, which goes on when the client that caused it gives up.
func TestLoginsShareAQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, asked := newKey(t), 0
		v := asking(t, func(w http.ResponseWriter, _ *http.Request) {
			asked++
			time.Sleep(time.Second)
			offer(w, jose.JSONWebKey{Key: key.Public(), KeyID: "1"})
		})
		token := sign(t, key, jose.ES256, "1")
		impatient, giveUp := context.WithCancel(t.Context())
		var logins sync.WaitGroup
		logins.Go(func() { _, _ = v.Verify(impatient, token) })
		synctest.Wait()
		giveUp()
		if _, err := v.Verify(impatient, token); !errors.Is(err, ErrKeys) || !errors.Is(err, context.Canceled) {
			t.Errorf("a login that gives up: %v", err)
		}
		for range 10 {
			logins.Go(func() { verify(t, v, token, "") })
		}
		logins.Wait()
		if asked != 1 {
			t.Errorf("asked %d times", asked)
		}
	})
}

// An issuer that hangs holds up one login with a known key, for a limited time, and no other.
func TestIssuerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, hangs := newKey(t), false
		v := asking(t, func(w http.ResponseWriter, r *http.Request) {
			if hangs {
				<-r.Context().Done()
			}
			offer(w, jose.JSONWebKey{Key: key.Public(), KeyID: "1"})
		})
		logIn := func(want time.Duration) {
			began := time.Now()
			verify(t, v, sign(t, key, jose.ES256, "1"), "")
			if took := time.Since(began); took != want {
				t.Errorf("a login took %v, not %v", took, want)
			}
		}
		logIn(0)
		hangs = true
		time.Sleep(keyCacheTTL)
		var first sync.WaitGroup
		first.Go(func() { logIn(fetchTimeout) })
		synctest.Wait()
		logIn(0)
		first.Wait()
		logIn(0)
	})
}

// Keys come over TLS only, in answers of limited size, and are meant for signatures.
func TestAnswersThatAreNotBelieved(t *testing.T) {
	key := newKey(t)
	token, public := sign(t, key, jose.ES256, "1"), jose.JSONWebKey{Key: key.Public(), KeyID: "1"}
	for want, answer := range map[string]site{
		"without TLS": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Scheme == "https" {
				http.Redirect(w, r, "http://issuer/keys", http.StatusFound)
			}
			offer(w, public)
		},
		"too many times": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/keys", http.StatusFound) },
		"more than 1000 keys": func(w http.ResponseWriter, _ *http.Request) {
			offer(w, slices.Repeat([]jose.JSONWebKey{public}, maxKeys+1)...)
		},
		"read the answer": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, strings.Repeat(" ", maxDocument))
			offer(w, public)
		},
		"has no key": func(w http.ResponseWriter, _ *http.Request) {
			offer(w, jose.JSONWebKey{Key: key.Public(), KeyID: "1", Use: "enc"})
		},
	} {
		verify(t, asking(t, answer), token, want)
	}
	v := asking(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"jwks_uri":"http://issuer/keys"}`) })
	v.keys.cfg.JWKS, v.keys.cfg.Issuer = "", "https://issuer"
	verify(t, v, token, "names no jwks_uri with https")
}

func TestIssuerWithoutKeysIsUnusable(t *testing.T) {
	v := asking(t, func(w http.ResponseWriter, _ *http.Request) { offer(w) })
	if usable, some, err := v.Probe(t.Context()); usable || some || err == nil {
		t.Errorf("usable %t, some %t, error %v", usable, some, err)
	}
}
