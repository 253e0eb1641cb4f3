package clienttls

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

// tlv encodes a value of fewer than 128 bytes.
func tlv(tag byte, content ...[]byte) []byte {
	all := slices.Concat(content...)
	return append([]byte{tag, byte(len(all))}, all...)
}

func extension(number int, content ...[]byte) pkix.Extension {
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, number}, Value: tlv(0x30, content...)}
}

func pointAt(url string) []byte { return tlv(0xa0, tlv(0xa0, tlv(0x86, []byte(url)))) }

func (i *identity) listWith(t *testing.T, entries []x509.RevocationListEntry, extensions ...pkix.Extension) []byte {
	der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour),
		RevokedCertificateEntries: entries, ExtraExtensions: extensions,
	}, i.Certificate, i.private)
	must.Succeed(t, err)
	return der
}

func TestWhichListsNameAndCoverACertificate(t *testing.T) {
	root, renewed, delegate := signer(t, "the root"), signer(t, "the root"), signer(t, "delegate", signer(t, "other"))
	points := extension(31, tlv(0x30, pointAt("http://a")), tlv(0x30, tlv(0xa2, tlv(0xa4, delegate.RawSubject))))
	client := issue(t, &x509.Certificate{ExtraExtensions: []pkix.Extension{points}}, root)
	scoped := func(by *identity, fields ...[]byte) []byte { return by.listWith(t, nil, extension(28, fields...)) }
	yes, indirect := []byte{0xff}, tlv(0x84, []byte{0xff})
	some, others := tlv(0x83, []byte{4, 0x70}), tlv(0x83, []byte{7, 0x0f, 0x80})
	ofRoot := []x509.RevocationListEntry{{
		SerialNumber: big.NewInt(7), RevocationTime: time.Now(),
		ExtraExtensions: []pkix.Extension{extension(29, tlv(0xa4, root.RawSubject))},
	}, {SerialNumber: big.NewInt(1), RevocationTime: time.Now()}}
	const revoked, missing, admitted = "is revoked", "no current revocation list", "<nil>"
	for name, c := range map[string]struct {
		lists [][]byte
		want  string
	}{
		"named with the renewed key": {[][]byte{root.list(t, time.Hour), renewed.list(t, time.Hour, 1)}, revoked},
		"only the renewed key":       {[][]byte{renewed.list(t, time.Hour, 2)}, admitted},
		"issuer in another case":     {[][]byte{root.list(t, time.Hour), signer(t, "The  ROOT").list(t, time.Hour, 1)}, revoked},
		"named by an indirect list":  {[][]byte{root.list(t, time.Hour), delegate.listWith(t, ofRoot, extension(28, indirect))}, revoked},
		"the delegate's own number":  {[][]byte{delegate.listWith(t, ofRoot[1:], extension(28, indirect))}, admitted},
		"an unknown delegate":        {[][]byte{scoped(signer(t, "delegate"), indirect)}, missing},
		"only end certificates":      {[][]byte{scoped(root, tlv(0x81, yes))}, admitted},
		"only authorities":           {[][]byte{scoped(root, tlv(0x82, yes))}, missing},
		"only attributes":            {[][]byte{scoped(root, tlv(0x85, yes))}, missing},
		"only some reasons":          {[][]byte{scoped(root, some)}, missing},
		"all reasons in two lists":   {[][]byte{scoped(root, some), scoped(root, others)}, admitted},
		"its distribution point":     {[][]byte{scoped(root, pointAt("http://a"))}, admitted},
		"another distribution point": {[][]byte{scoped(root, pointAt("http://ab"))}, missing},
		"only changes":               {[][]byte{root.listWith(t, nil, extension(27))}, missing},
	} {
		dir := t.TempDir()
		for i, l := range c.lists {
			write(t, dir, fmt.Sprint(i), l)
		}
		var log bytes.Buffer
		f := verifyingListener(t, root, func(o *config.ClientTLS) {
			o.Revocation, o.RevocationLists.Directories = config.RevocationPeer, []string{dir}
			o.CACertFile = write(t, t.TempDir(), "ca", slices.Concat(root.certPEM(), renewed.certPEM(), delegate.certPEM()))
		})
		f.revoked.log = slog.New(slog.NewTextHandler(&log, nil))
		if err := admits(t, f, client.with()); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s; log: %s", name, err, c.want, &log)
		}
		if c.want == missing && name != "only some reasons" && log.Len() == 0 { // that one is logged when it is read
			t.Errorf("%s: nothing is logged", name)
		}
	}
}

// listsByHost answers downloads without a network.
type listsByHost map[string][]byte

func (s listsByHost) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(s[r.URL.Host]))}, nil
}

func TestDeltaListsAreDownloaded(t *testing.T) {
	root := signer(t, "root")
	freshest := []pkix.Extension{extension(46, tlv(0x30, pointAt("http://delta.test")))}
	delta := root.listWith(t, []x509.RevocationListEntry{{SerialNumber: big.NewInt(1), RevocationTime: time.Now()}}, extension(27))
	for name, in := range map[string][2][]pkix.Extension{"certificate": {freshest, nil}, "list": {nil, freshest}} {
		peer := issue(t, &x509.Certificate{CRLDistributionPoints: []string{"http://base.test"}, ExtraExtensions: in[0]}, root)
		r := downloadingFrom(nil)
		r.client.Transport = listsByHost{"base.test": root.listWith(t, nil, in[1]...), "delta.test": delta}
		if err := r.check([][]*x509.Certificate{{peer.Certificate, root.Certificate}}); !errors.Is(err, errRevoked) {
			t.Errorf("named by the %s: got %v", name, err)
		}
	}
}

func TestFileWithTheSameSizeAndTimeIsReadAgain(t *testing.T) {
	dir, fixed := t.TempDir(), time.Unix(1, 0)
	must.Succeed(t, os.Chtimes(write(t, dir, "list", []byte("old")), fixed, fixed))
	whole := func(content []byte) ([]string, error) { return []string{string(content)}, nil }
	d, err := openDirectory(dir, whole, keepLast, slog.New(slog.DiscardHandler))
	must.Succeed(t, err)
	next := write(t, dir, "next", []byte("new"))
	must.Succeed(t, os.Chtimes(next, fixed, fixed))
	must.Succeed(t, os.Rename(next, dir+"/list"))
	d.lastChecked = time.Time{}
	if got := d.current(); !slices.Equal(got, []string{"new"}) {
		t.Errorf("got %q", got)
	}
}
