package offsite

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"

	"warren/dataplane/base/files/textfile"
)

// This file reads age's keys. Its errors never quote a file's line, which may be a secret key.

const (
	publicKeyStart = "age1"
	secretKeyStart = "AGE-SECRET-KEY-"
	ageSuffix      = ".age"
	// An age file encrypts its contents in chunks, and adds a tag to each.
	ageChunkBytes, ageTagBytes = 64 << 10, 16
	maxKeyFileBytes            = 1 << 20
)

// Recipients are the public keys to which a push encrypts. The zero value means no encryption.
type Recipients struct {
	names []string // sorted
	keys  []age.Recipient
	// emptyBytes is the size of an encrypted empty file.
	emptyBytes int64
}

// ReadRecipients reads public keys. Each source is a key, or a file with one key on each line.
func ReadRecipients(sources ...string) (Recipients, error) {
	var names []string
	add := func(key string) error {
		if hasSecretKey(key) {
			return errors.New("this is a secret key, which should not be on this host; give the public key, which age-keygen -y prints")
		}
		key = strings.TrimPrefix(key, "Public key: ") // as age-keygen prints it
		names = append(names, key)
		_, err := parseRecipient(key)
		return err
	}
	for _, source := range sources {
		var err error
		if isKey(source) {
			err = add(strings.TrimSpace(source))
		} else {
			err = readKeyFile(source, add)
		}
		if err != nil {
			return Recipients{}, err
		}
	}
	return newRecipients(names)
}

// isKey reports whether an argument is a key, and not the name of a file. So is the pasted text of a file with a secret key, which the
// error for a missing file would otherwise show.
func isKey(argument string) bool {
	_, err := os.Stat(argument)
	isPublicKey := strings.HasPrefix(argument, publicKeyStart) && !strings.ContainsAny(argument, "./")
	return err != nil && (isPublicKey || hasSecretKey(argument))
}

// secretKey finds the start of a secret key, also of a post-quantum one. A file's name such as age-secret-key-1.txt does not match.
var secretKey = regexp.MustCompile(`(?i)` + secretKeyStart + `(PQ-)?1[a-z\d]{16}`)

func hasSecretKey(text string) bool { return secretKey.MatchString(text) }

func newRecipients(names []string) (r Recipients, _ error) {
	r.names = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, name := range r.names {
		key, err := parseRecipient(name)
		if err != nil {
			return Recipients{}, err
		}
		r.keys = append(r.keys, key)
	}
	if r.encrypts() {
		empty, err := r.encrypt(nil, strings.NewReader(""))
		if err != nil {
			return Recipients{}, fmt.Errorf("these public keys do not go together: %w", err)
		}
		r.emptyBytes = int64(len(empty))
	}
	return r, nil
}

func parseRecipient(text string) (key age.Recipient, err error) {
	switch {
	case strings.HasPrefix(text, publicKeyStart+"pq1"):
		key, err = age.ParseHybridRecipient(text)
	case strings.HasPrefix(text, publicKeyStart):
		//lint:ignore SA1019 The age-keygen of most distributions makes only these keys.
		key, err = age.ParseX25519Recipient(text)
	default:
		return nil, errors.New("this is not a public key of age, which begins with age1; age-keygen makes one, and keys of SSH or PGP do not work")
	}
	if err != nil {
		return nil, errors.New("this public key is mistyped or cut short, or needs a plugin of age; age-keygen -y prints a usable one")
	}
	return key, nil
}

// String lists the keys for a message. It shortens post-quantum keys, which have about 2,000 characters.
func (r Recipients) String() string {
	const longest = 64
	shown := slices.Clone(r.names)
	for i, name := range shown {
		if len(name) > longest {
			shown[i] = name[:longest] + "…"
		}
	}
	return strings.Join(shown, ", ")
}

func (r Recipients) encrypts() bool { return len(r.names) > 0 }

// object returns the name under which a file is stored.
func (r Recipients) object(file string) string {
	if r.encrypts() {
		return file + ageSuffix
	}
	return file
}

// objectSize returns the size with which a file is stored.
func (r Recipients) objectSize(size int64) int64 {
	if r.encrypts() {
		return r.emptyBytes + size + (max(size, 1)-1)/ageChunkBytes*ageTagBytes
	}
	return size
}

// encrypt appends the encrypted contents to buffer.
func (r Recipients) encrypt(buffer []byte, contents io.Reader) ([]byte, error) {
	out := bytes.NewBuffer(buffer)
	w, err := age.Encrypt(out, r.keys...)
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(w, contents)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// Identities are the secret keys with which a pull decrypts.
type Identities []age.Identity

// ReadIdentities reads a file with one secret key on each line.
func ReadIdentities(file string) (ids Identities, err error) {
	if isKey(file) {
		return nil, errors.New("name a file that holds the secret key, and not a key itself, because other users can see a command line")
	}
	err = readKeyFile(file, func(key string) error {
		switch {
		case strings.HasPrefix(key, publicKeyStart):
			return errors.New("this is a public key; decrypting needs the secret key, which begins with " + secretKeyStart)
		case strings.HasPrefix(key, "age-encryption.org/"), strings.HasPrefix(key, "-----BEGIN AGE "):
			return errors.New("the file is itself encrypted; decrypt it with age -d first")
		}
		parsed, err := age.ParseIdentities(strings.NewReader(key))
		if err != nil {
			return errors.New("this is not a whole secret key of age, which begins with " + secretKeyStart)
		}
		ids = append(ids, parsed...)
		return nil
	})
	return ids, err
}

// readKeyFile calls add with each line of a file, without comments and surrounding spaces.
func readKeyFile(file string, add func(key string) error) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxKeyFileBytes+1))
	if err != nil {
		return err
	}
	if len(text) > maxKeyFileBytes {
		return fmt.Errorf("%s is too large for a file of keys", file)
	}
	number, keys := 0, 0
	for line := range textfile.Lines(string(textfile.Decode(text))) {
		number++
		key, _, _ := strings.Cut(line, "#")
		key = strings.TrimSpace(key)
		if key == "" {
			continue
		}
		err := textfile.CheckValue(key)
		if err == nil {
			err = add(key)
		}
		if err != nil {
			return fmt.Errorf("%s, line %d: %w", file, number, err)
		}
		keys++
	}
	if keys == 0 {
		return fmt.Errorf("%s has no key", file)
	}
	return nil
}
