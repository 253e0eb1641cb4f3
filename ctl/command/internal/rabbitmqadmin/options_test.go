package rabbitmqadmin

import "testing"

func TestAbbreviatedOptions(t *testing.T) {
	o := newOptions()
	if err := o.set.Parse([]string{"--user=app", "--pass", "secret", "--ssl", "--sort=name"}); err != nil {
		t.Fatal(err)
	}
	if *o.text["username"] != "app" || *o.text["password"] != "secret" || !o.flag("ssl") || o.sort != "name" {
		t.Errorf("user %s, password %s, TLS %t, order %s", *o.text["username"], *o.text["password"], o.flag("ssl"), o.sort)
	}
	if err := newOptions().set.Parse([]string{"--pa=x"}); err == nil {
		t.Error("--pa is accepted, although it fits --password and --path-prefix")
	}
}
