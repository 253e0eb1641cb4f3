package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// Errors and warnings go to the log, so they never quote a password or a key.
func TestSecretsAreNotQuoted(t *testing.T) {
	for _, line := range []string{
		"default_pass = 'hunter2",
		"default_pass = 'it's hunter2'",
		"default_pass hunter2",
		"default_pass: hunter2",
		"default_pass = encrypted:hunter2",
		"default_password = hunter2",
		"management.ssl.password = 'hunter2",
		"default_users.ops.password = encrypted:hunter2",
		"ssl_options.key.RSAPrivateKey = hunter2",
		"definitions.https.url = htps://ops:hunter2@example.com/",
		"auth_ldap.dn_lookup_bind.passwd = hunter2",
	} {
		_, warnings, err := Parse("f", []byte(line))
		if said := fmt.Sprint(warnings, err); strings.Contains(said, "hunter2") || !strings.Contains(said, line[:12]) {
			t.Errorf("%s: %s", line, said)
		}
	}
}

// Every key that refuses a value names itself and its line, in one short, complete sentence.
func TestEveryRefusalIsReadable(t *testing.T) {
	long := strings.Repeat("?", 1000)
	for _, k := range keys() {
		_, _, err := Parse("f", []byte("\n"+strings.ReplaceAll(k.name, "*", long)+" = "+long))
		at, refused := errors.AsType[*Error](err)
		if !refused || at.Line == 0 || strings.Contains(k.name, "scope_aliases") { // any text will do, but other keys are missing
			continue
		}
		group, _, _ := strings.Cut(k.name, "*")
		group = strings.TrimSuffix(clip(group), "…")
		if text := at.Error(); !strings.HasPrefix(text, "f:2: "+group) || len(text) > 300 || strings.Contains(text, "  ") || strings.Contains(text, "%!") {
			t.Errorf("%.300s", text)
		}
	}
}

// A key of Warren's that lacks its last letter stops the start, and the message names the key that was meant.
func TestMisspeltKeys(t *testing.T) {
	for _, k := range warrenKeys() {
		refused(t, k.name[:len(k.name)-1]+" = 1", fmt.Sprintf("did you mean %q", k.name))
	}
}

// Each of RabbitMQ's other keys is accepted with one warning and no effect, unless its value asks for something that Warren would not do.
func TestEveryForeignKey(t *testing.T) {
	for _, f := range foreignKeys() {
		name, accepted := strings.ReplaceAll(f.name, "*", "x"), f.harmless
		if accepted == nil {
			accepted = []string{"anything"}
		} else {
			refusedInUse(t, name+" = anything", f.why)
		}
		for _, value := range accepted {
			c, warnings, err := Parse("f", []byte(name+" = "+value))
			if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, f.why) || !reflect.DeepEqual(c, Default()) {
				t.Errorf("%s = %s: %v, %v", name, value, warnings, err)
			}
		}
	}
}

// The examples of the documentation start a node without a warning.
func TestExamplesOfTheDocumentation(t *testing.T) {
	pages, _ := filepath.Glob("../../../docs/*.md")
	inFolders, _ := filepath.Glob("../../../docs/*/*.md")
	pages = append(pages, inFolders...)
	p, found := &parser{table: keys()}, 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for i, block := range strings.Split(string(text), "```") {
			if words := strings.Fields(block); i%2 == 1 && len(words) > 2 && words[1] == "=" && p.isKnownKey(words[0]) {
				found++
				mustParse(t, block)
			}
		}
	}
	if found < 2 {
		t.Errorf("found %d examples", found)
	}
}
