package clienttls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"slices"
	"testing"
	"time"

	"warren/dataplane/broker/config"
)

func derOf(list []byte) []byte {
	block, _ := pem.Decode(list)
	return block.Bytes
}

func TestListsOfAnyFormInOneFile(t *testing.T) {
	root := signer(t, "root")
	forms := func(serial int64) map[string][]byte {
		list := root.list(t, time.Hour, serial)
		encoded := base64.StdEncoding.EncodeToString(derOf(list))
		return map[string][]byte{
			"PEM": list, "DER": derOf(list), "PEM without a last line break": bytes.TrimSpace(list),
			"PEM with a byte order mark": append([]byte("\uFEFF"), list...),
			"PEM with CRLF":              bytes.ReplaceAll(list, []byte("\n"), []byte("\r\n")),
			"PEM with another label":     bytes.ReplaceAll(list, []byte("X509 CRL"), []byte("CRL")),
			"base64":                     []byte(encoded + "\n"),
			"S/MIME":                     []byte("MIME-Version: 1.0\nContent-Transfer-Encoding: base64\n\n" + encoded + "\n\n"),
			"among others":               slices.Concat([]byte("# 0 comments\n"), root.certPEM(), derOf(list), root.Raw),
		}
	}
	for a, first := range forms(1) {
		for b, second := range forms(2) {
			lists, err := parseLists(slices.Concat(first, second))
			if err != nil || len(lists) != 2 || !lists[0].revoked["1"] || !lists[1].revoked["2"] {
				t.Errorf("%s, then %s: %d lists, %v", a, b, len(lists), err)
			}
		}
	}
}

func TestNoPartOfAFileIsPassedOverQuietly(t *testing.T) {
	root := signer(t, "root")
	whole, list := root.list(t, time.Hour, 1), root.list(t, time.Hour, 0x7abcdef1)
	for name, part := range map[string][]byte{
		"half of PEM":             list[:len(list)/2],
		"the second half of PEM":  list[len(list)/2:],
		"PEM with a damaged head": list[3:],
		"half of DER":             derOf(list)[:100],
		"the second half of DER":  derOf(list)[50:],
		"UTF-16":                  bytes.Join(bytes.Split(list, nil), []byte{0}),
		"text without its list":   []byte(dumpTitle + "\n    " + dumpSerial + "7ABCDEF1\n"),
	} {
		for _, content := range [][]byte{slices.Concat(whole, part), slices.Concat(part, whole)} {
			lists, err := parseLists(content)
			if err == nil || !slices.ContainsFunc(lists, func(l *revocationList) bool { return l.revoked["1"] }) {
				t.Errorf("%s: %d lists, %v", name, len(lists), err)
			}
		}
	}
}

// A node that starts has no earlier content of the file to fall back on.
func TestDamagedListAtTheStart(t *testing.T) {
	root := signer(t, "root")
	client := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "client"}}, root).with()
	older, newer := root.list(t, time.Hour), root.list(t, time.Hour, 1)
	for name, c := range map[string]struct {
		damaged    []byte
		stillNames bool
	}{
		"PEM without its end":     {newer[:len(newer)-60], true},
		"DER without its end":     {derOf(newer)[:len(derOf(newer))-20], true},
		"DER without its entries": {derOf(newer)[:60], false},
	} {
		for _, mode := range []string{config.RevocationChain, config.RevocationPeer, config.RevocationBestEffort} {
			dir := t.TempDir()
			write(t, dir, "list", slices.Concat(older, c.damaged))
			f := verifyingListener(t, root, func(o *config.ClientTLS) {
				o.Revocation, o.RevocationLists.Directories = mode, []string{dir}
			})
			err := admits(t, f, client)
			if errors.Is(err, errRevoked) != c.stillNames || err == nil && mode != config.RevocationBestEffort {
				t.Errorf("%s with crl_check = %s: got %v", name, mode, err)
			}
		}
	}
}

func TestRevokedAuthorityThatTheClientLeavesOut(t *testing.T) {
	root, other := signer(t, "root"), signer(t, "other")
	middle := signer(t, "middle", root)
	lower := signer(t, "lower", middle)
	leaf := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "client"}}, lower)
	alone, chained := leaf.with(), leaf.with(lower, middle)
	for name, c := range map[string]struct {
		mode                string
		authorities, stored []*identity
		logins              [][]tls.Certificate
	}{
		"its issuer is unknown":      {config.RevocationChain, []*identity{root}, []*identity{leaf}, [][]tls.Certificate{alone}},
		"it was shown before":        {config.RevocationBestEffort, []*identity{root}, []*identity{leaf}, [][]tls.Certificate{chained, alone}},
		"it is in cacertfile":        {config.RevocationBestEffort, []*identity{root, middle, lower}, nil, [][]tls.Certificate{alone}},
		"its root is not configured": {config.RevocationBestEffort, []*identity{other}, []*identity{leaf}, [][]tls.Certificate{chained}},
	} {
		for _, number := range []int64{1, 2} {
			lists := t.TempDir()
			write(t, lists, "list", slices.Concat(root.list(t, time.Hour, number), middle.list(t, time.Hour), lower.list(t, time.Hour)))
			f := verifyingListener(t, root, func(o *config.ClientTLS) {
				o.Revocation, o.RevocationLists.Directories, o.Depth = c.mode, []string{lists}, 5
				var file []byte
				for _, id := range c.authorities {
					file = append(file, id.certPEM()...)
				}
				o.CACertFile = write(t, t.TempDir(), "ca", file)
				for _, id := range c.stored {
					o.TrustStore = t.TempDir()
					write(t, o.TrustStore, "client", id.certPEM())
				}
			})
			for i, login := range c.logins {
				refused := number == 1 || c.mode == config.RevocationChain
				if err := admits(t, f, login); (err != nil) != refused {
					t.Errorf("%s, login %d, with a list that names %d: got %v", name, i, number, err)
				}
			}
		}
	}
}
