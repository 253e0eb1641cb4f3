package harness

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// TokenIssuer signs access tokens, and serves its public key.
type TokenIssuer struct {
	*httptest.Server
	t         *testing.T
	Signer    jose.Signer
	Authority string // PEM file
}

func NewTokenIssuer(t *testing.T) *TokenIssuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i := &TokenIssuer{t: t, Authority: filepath.Join(t.TempDir(), "ca.pem")}
	if i.Signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "k"}}, nil); err != nil {
		t.Fatal(err)
	}
	i.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}})
	}))
	t.Cleanup(i.Close)
	if err := os.WriteFile(i.Authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return i
}

func (i *TokenIssuer) Token(user string, life time.Duration, scopes string) string {
	i.t.Helper()
	token, err := jwt.Signed(i.Signer).Claims(map[string]any{"aud": "rabbitmq", "sub": user, "exp": time.Now().Add(life).Unix(), "scope": scopes}).Serialize()
	if err != nil {
		i.t.Fatal(err)
	}
	return token
}
