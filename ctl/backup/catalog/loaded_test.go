package catalog

import (
	"cmp"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/dataplane/broker/declare"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// saltedHash returns a function that hashes each password with a new salt.
func saltedHash() func(string) ([]byte, error) {
	var salt byte
	return func(password string) ([]byte, error) {
		salt++
		return state.HashPassword([4]byte{salt}, password), nil
	}
}

func TestOverridden(t *testing.T) {
	hash := saltedHash()
	parse := func(text string) []admin.Definition {
		all, err := definitions.Parse([]byte("{" + text + "}"))
		must.Succeed(t, err)
		return all
	}
	imported := func(text, mark string) *state.State {
		r := check.File(parse(text), cluster(t, state.SupportedFeatures()), check.Options{Hash: hash, Node: declare.Node{Name: "n"}})
		must.Succeed(t, r.Fault)
		return cluster(t, state.SupportedFeatures(), append(r.Commands, &state.SetGlobalParameter{Name: admin.ImportedRightsParameter, Value: mark})...)
	}
	const (
		shop      = `"users":[{"name":"shop","password":"a","tags":["x","y"]}]`
		other     = `"users":[{"name":"other","password":"a","tags":[]}]`
		limit     = `"policies":[{"vhost":"/","name":"p","pattern":"^q","definition":{"max-length":1,"overflow":"drop-head"}}]`
		stricter  = `"policies":[{"vhost":"/","name":"p","pattern":"^q","definition":{"max-length":0}}]`
		backedUp  = shop + "," + limit + `,"queues":[{"vhost":"/","name":"q","durable":true}]`
		sameMark  = "1"
		otherMark = "2"
	)
	saved, err := Export(imported(backedUp, sameMark))
	must.Succeed(t, err)
	for name, c := range map[string]struct {
		file, mark, want string
		// deleted means that an operator has removed the file's objects from the cluster, and again that each start imports the file.
		deleted, again bool
	}{
		"an equal file": {file: shop + "," + limit, again: true},
		"another order": {
			file: `"users":[{"tags":"y,x","password":"a","name":"shop"}],` +
				`"policies":[{"vhost":"/","name":"p","pattern":"^q","priority":0,"apply-to":"all","definition":{"overflow":"drop-head", "max-length":1}}]`,
		},
		"another password":                  {file: strings.Replace(shop, `"a"`, `"b"`, 1), want: `user "shop": the file differs`},
		"other tags":                        {file: strings.Replace(shop, `"y"`, `"administrator"`, 1), want: `user "shop": the file differs`},
		"a new user":                        {file: other},
		"a removed user":                    {file: other, mark: sameMark, want: `user "other": the backup's cluster had removed that`},
		"another policy":                    {file: stricter, want: `policy "p" in vhost "/": the file differs`},
		"a deleted policy":                  {file: stricter, deleted: true},
		"a deleted policy that comes again": {file: stricter, deleted: true, again: true, want: `policy "p"`},
		"a policy that yields":              {file: strings.Replace(stricter, `"p"`, `"z"`, 1)},
		"a policy that displaces":           {file: strings.Replace(stricter, `"p"`, `"z","priority":1`, 1), want: `replaces the backup's "p" for queues such as "q"`},
	} {
		f, now := LoadedFile{All: parse(c.file), Hash: hash}, imported(c.file, cmp.Or(c.mark, otherMark))
		if c.deleted {
			now = imported("", otherMark)
		}
		if c.again {
			f.NextStart = f.All
		}
		got, err := Overridden(saved, now, f)
		must.Succeed(t, err)
		if len(got) > 1 || (len(got) == 0) != (c.want == "") || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
