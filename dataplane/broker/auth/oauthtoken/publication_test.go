package oauthtoken

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"warren/metadata/base/must"
)

func TestKeyIsUsedWhateverItsCertificate(t *testing.T) {
	key := newKey(t)
	public := must.Value(jose.JSONWebKey{Key: key.Public(), KeyID: "1"}.MarshalJSON())(t)
	for _, members := range []string{`"x5c":["MAA="]`, `"x5t":"not a hash"`, `"x5t#S256":"AA"`, `"x5u":"%"`} {
		v := asking(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"keys":[{%s,%s]}`, members, public[1:]) })
		verify(t, v, sign(t, key, jose.ES256, "1"), "")
	}
}

func TestRefusalSaysWhyAKeyCannotBeRead(t *testing.T) {
	v := asking(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"keys":[{"kid":"1","kty":"EC","crv":"P-1"}]}`)
	})
	verify(t, v, sign(t, newKey(t), jose.ES256, "1"), "cannot be read: go-jose/go-jose: unsupported")
}

func TestAnswerWithoutKeysWithdrawsNone(t *testing.T) {
	for _, answer := range []string{`{}`, `null`, `{"keys":null}`, `{"error":"try again"}`} {
		synctest.Test(t, func(t *testing.T) {
			key, faulty := newKey(t), false
			v := asking(t, func(w http.ResponseWriter, _ *http.Request) {
				if faulty {
					fmt.Fprint(w, answer)
					return
				}
				offer(w, jose.JSONWebKey{Key: key.Public(), KeyID: "1"})
			})
			verify(t, v, sign(t, key, jose.ES256, "1"), "")
			faulty = true
			time.Sleep(keyCacheTTL)
			if usable, _, err := v.Probe(t.Context()); !usable || err == nil {
				t.Errorf("the probe after %s: usable %t, error %v", answer, usable, err)
			}
			verify(t, v, sign(t, key, jose.ES256, "1"), "")
		})
	}
}
