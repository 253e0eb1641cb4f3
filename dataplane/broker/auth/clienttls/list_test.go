package clienttls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

// The lists in testdata/lists were written by OpenSSL 3.0 (ca -gencrl, crl, crl2pkcs7), and name the number 1.
func TestEveryFormOfAList(t *testing.T) {
	text, err := os.ReadFile("testdata/authority.pem")
	must.Succeed(t, err)
	authority, err := parseCertificates(text)
	must.Succeed(t, err)
	files, err := filepath.Glob("testdata/lists/*")
	must.Succeed(t, err)
	if len(files) == 0 {
		t.Fatal("there are no lists")
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		must.Succeed(t, err)
		dir := t.TempDir()
		write(t, dir, "list", content)
		var log bytes.Buffer
		o := config.ClientTLS{Revocation: config.RevocationChain, RevocationLists: config.RevocationLists{Directories: []string{dir}}}
		r, err := newRevocation(o, slog.New(slog.NewTextHandler(&log, nil)))
		must.Succeed(t, err)
		cert := signer(t, "client").Certificate
		cert.Issuer = authority[0].Subject
		chains := [][]*x509.Certificate{{cert, authority[0]}}
		if err := r.check(chains); !errors.Is(err, errRevoked) {
			t.Errorf("%s: a certificate that it names got %v; log: %s", file, err, &log)
		}
		cert.SerialNumber.SetInt64(2)
		weak := strings.Contains(file, "md5")
		if err := r.check(chains); (err != nil) != weak || strings.Contains(log.String(), "level=ERROR") != weak {
			t.Errorf("%s: another certificate got %v; log: %s", file, err, &log)
		}
	}
}

func TestWrappingsOfAList(t *testing.T) {
	der, err := os.ReadFile("testdata/lists/pkcs7.der")
	must.Succeed(t, err)
	for name, content := range map[string]string{
		"CMS":             string(pem.EncodeToMemory(&pem.Block{Type: "CMS", Bytes: der})),
		"byte order mark": "\uFEFF" + string(pem.EncodeToMemory(&pem.Block{Type: "PKCS7", Bytes: der})),
		"S/MIME": "MIME-Version: 1.0\r\nContent-Transfer-Encoding: base64\r\n\r\n" +
			base64.StdEncoding.EncodeToString(der) + "\r\n\r\n",
	} {
		if lists, err := parseLists([]byte(content)); err != nil || len(lists) != 1 || !lists[0].revoked["1"] {
			t.Errorf("%s: %v, %v", name, lists, err)
		}
	}
}

func TestListsThatVouchForNobody(t *testing.T) {
	now, private := time.Now(), asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 32473}
	for name, c := range map[string]struct {
		list   x509.RevocationList
		covers bool
	}{
		"from a clock that is ahead": {x509.RevocationList{ThisUpdate: now.Add(time.Minute)}, true},
		"not valid yet":              {x509.RevocationList{ThisUpdate: now.Add(24 * time.Hour)}, false},
		"unknown extension":          {x509.RevocationList{Extensions: []pkix.Extension{{Id: private}}}, true},
		"unknown critical extension": {x509.RevocationList{Extensions: []pkix.Extension{{Id: private, Critical: true}}}, false},
	} {
		l := &revocationList{RevocationList: &c.list}
		l.readExtensions()
		if got := l.whyUnusable(now) == ""; got != c.covers {
			t.Errorf("%s: covers is %v", name, got)
		}
	}
}

func TestSubdirectoryOfListsIsReported(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"newer", "..data"} {
		must.Succeed(t, os.Mkdir(filepath.Join(dir, name), 0o700))
	}
	var log bytes.Buffer
	_, err := openDirectory(dir, parseLists, keepLast, slog.New(slog.NewTextHandler(&log, nil)))
	must.Succeed(t, err)
	if !strings.Contains(log.String(), "newer: is a directory") || strings.Contains(log.String(), "..data") {
		t.Errorf("the log has %q", &log)
	}
}

func TestRevokedOnEveryPathOfTrust(t *testing.T) {
	root := signer(t, "root")
	middle, foreign := signer(t, "middle", root), signer(t, "foreign")
	of := func(by *identity) *identity {
		return issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "client"}}, by)
	}
	ofRoot, ofMiddle, ofForeign := of(root), of(middle), of(foreign)
	for name, c := range map[string]struct {
		client      []tls.Certificate
		stored      []*identity
		authorities []byte
		revoker     *identity
	}{
		"in the store, of the authority":       {ofRoot.with(), []*identity{ofRoot}, root.certPEM(), root},
		"in the store, of another authority":   {ofForeign.with(), []*identity{ofForeign}, root.certPEM(), foreign},
		"in the store, without its chain":      {ofMiddle.with(), []*identity{ofMiddle}, root.certPEM(), middle},
		"in the store, authority revoked":      {ofMiddle.with(), []*identity{ofMiddle, middle}, root.certPEM(), root},
		"its revoked authority is in the file": {ofMiddle.with(), nil, append(root.certPEM(), middle.certPEM()...), root},
	} {
		for _, number := range []int64{1, 2} {
			lists, store := t.TempDir(), t.TempDir()
			write(t, lists, "list", c.revoker.list(t, time.Hour, number))
			for i, id := range c.stored {
				write(t, store, string(rune('a'+i)), id.certPEM())
			}
			f := verifyingListener(t, root, func(o *config.ClientTLS) {
				o.Revocation, o.RevocationLists.Directories = config.RevocationBestEffort, []string{lists}
				o.CACertFile = write(t, t.TempDir(), "ca", c.authorities)
				if c.stored != nil {
					o.TrustStore = store
				}
			})
			if err := admits(t, f, c.client); number == 1 && !errors.Is(err, errRevoked) || number == 2 && err != nil {
				t.Errorf("%s, with a list that names %d: got %v", name, number, err)
			}
		}
	}
}

func TestDamagedListStaysInEffect(t *testing.T) {
	root, dir := signer(t, "root"), t.TempDir()
	list := root.list(t, time.Hour, 1)
	write(t, dir, "list", list)
	var log bytes.Buffer
	d, err := openDirectory(dir, parseLists, keepLast, slog.New(slog.NewTextHandler(&log, nil)))
	must.Succeed(t, err)
	for name, damage := range map[string]func(){
		"cut off":      func() { must.Succeed(t, os.MkdirAll(dir, 0o700)); write(t, dir, "list", list[:len(list)/2]) },
		"no directory": func() { must.Succeed(t, os.RemoveAll(dir)) },
	} {
		log.Reset()
		damage()
		d.lastChecked = time.Time{}
		if lists := d.current(); len(lists) != 1 || !strings.Contains(log.String(), "level=ERROR") {
			t.Errorf("%s: %d lists are left; log: %s", name, len(lists), &log)
		}
	}
}
