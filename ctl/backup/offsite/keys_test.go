package offsite

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"golang.org/x/text/encoding/unicode"

	"warren/metadata/base/must"
)

func keyFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "key.txt")
	must.Succeed(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func classicKey(t *testing.T) *age.X25519Identity {
	//lint:ignore SA1019 The age-keygen of most distributions makes only these keys.
	return must.Value(age.GenerateX25519Identity())(t)
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	key := classicKey(t)
	public := key.Recipient().String()
	utf16 := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder()
	for name, save := range map[string]func(key string) string{
		"without a line break": func(key string) string { return key },
		"with comments":        func(key string) string { return "# created: today\n\n  # of the caf\xe9\n" + key + " # the safe's\n" },
		"with CRLF":            func(key string) string { return "# a comment\r\n" + key + "\r\n\r\n" },
		"with a BOM":           func(key string) string { return "\ufeff" + key + "\n" },
		"joined":               func(key string) string { return "\ufeff" + key + "\n\ufeff" + key + "\n" },
		"indented":             func(key string) string { return "\t" + key + "  \n" },
		"as UTF-16":            func(key string) string { return must.Value(utf16.String(key + "\r\n"))(t) },
	} {
		r, err := ReadRecipients(keyFile(t, save(public)))
		if err != nil || !slices.Equal(r.names, []string{public}) {
			t.Fatalf("a public key %s: %v, %v", name, r.names, err)
		}
		ids, err := ReadIdentities(keyFile(t, save(key.String())))
		if err == nil {
			_, err = age.Decrypt(bytes.NewReader(must.Value(r.encrypt(nil, strings.NewReader("text")))(t)), ids...)
		}
		if err != nil {
			t.Errorf("a secret key %s: %v", name, err)
		}
	}
}

func TestWrongKeysAreExplainedAndNotQuoted(t *testing.T) {
	key := classicKey(t)
	public, secret := key.Recipient().String(), key.String()
	postQuantum := must.Value(age.GenerateHybridIdentity())(t).Recipient().String()
	pasted := "# created: 2027-01-10T09:00:00Z\n# public key: " + public + "\n" + secret // "$(cat key.txt)" in the place of the file's name
	check := func(err error, says string) {
		t.Helper()
		requireError(t, err, says)
		if err != nil && strings.Contains(err.Error(), secret[20:40]) {
			t.Errorf("the error shows the secret key: %v", err)
		}
	}
	for source, says := range map[string]string{
		keyFile(t, "# public key: "+public+"\n"+secret): "line 2: this is a secret key",
		secret:                                 "this is a secret key",
		pasted:                                 "this is a secret key",
		keyFile(t, "# nothing\n"):              "has no key",
		keyFile(t, public[:40]):                "mistyped or cut short",
		keyFile(t, "ssh-ed25519 AAAA me"):      "keys of SSH or PGP do not work",
		keyFile(t, "a\x00g\x00e\x001\x00"):     "UTF-16",
		keyFile(t, public+"\n"+postQuantum):    "do not go together",
		keyFile(t, strings.Repeat("#", 2<<20)): "too large",
		"age1-keys.txt":                        "no such file",
		"age-secret-key-1.txt":                 "no such file",
		must.Value(age.GenerateHybridIdentity())(t).String(): "this is a secret key",
	} {
		_, err := ReadRecipients(source)
		check(err, says)
	}
	for file, says := range map[string]string{
		keyFile(t, public):                    "this is a public key",
		keyFile(t, secret[:60]):               "not a whole secret key",
		keyFile(t, "age-encryption.org/v1\n"): "itself encrypted",
		secret:                                "other users can see a command line",
		pasted:                                "other users can see a command line",
	} {
		_, err := ReadIdentities(file)
		check(err, says)
	}
}

func TestMessagesShortenAPostQuantumKey(t *testing.T) {
	key := must.Value(age.GenerateHybridIdentity())(t).Recipient().String()
	if text := must.Value(ReadRecipients(key))(t).String(); len(text) > 100 || !strings.HasPrefix(text, key[:40]) {
		t.Errorf("the key is shown as %s", text)
	}
}

func TestObjectSizeIsThatOfTheEncryptedFile(t *testing.T) {
	classic := func() string { return classicKey(t).Recipient().String() }
	for _, keys := range [][]string{{classic(), classic()}, {must.Value(age.GenerateHybridIdentity())(t).Recipient().String()}} {
		r := must.Value(ReadRecipients(keys...))(t)
		for _, size := range []int64{0, 1, ageChunkBytes, ageChunkBytes + 1, 2 * ageChunkBytes} {
			if got := len(must.Value(r.encrypt(nil, bytes.NewReader(make([]byte, size))))(t)); int64(got) != r.objectSize(size) {
				t.Errorf("%d bytes are encrypted to %d, not to %d", size, got, r.objectSize(size))
			}
		}
	}
}
