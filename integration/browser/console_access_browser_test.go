//go:build browser

package browser

// changeUser signs out, and in as another user.
func (s scene) changeUser(name, password string) {
	s.t.Helper()
	s.open("")
	s.click("Sign out")
	s.set("name", name, "password", password)
	s.click("Sign in")
	s.ready()
}

// offers waits until the screen has the wanted buttons, and none of the unwanted ones.
func (s scene) offers(screen string, wanted []string, unwanted ...string) {
	s.t.Helper()
	s.open(screen)
	has := func(text string) string {
		return `[...document.querySelectorAll('main button')].some((b) => b.textContent === ` + quoted(text) + `)`
	}
	for _, text := range wanted {
		s.wait(screen+" offers "+text, has(text))
	}
	for _, text := range unwanted {
		if s.run(has(text)) == true {
			s.t.Errorf("%s offers %q", screen, text)
		}
	}
}

func (s scene) hiddenObjectsAreNotCalledAbsent() {
	s.queue("secret", 1)
	s.put("users/watcher", `{"password":"secret","tags":"monitoring,policymaker"}`)
	clientChannel(s.t, s.c, 1, "stranger")
	s.changeUser("watcher", "secret")
	defer s.changeUser("guest", "guest")
	for screen, things := range map[string]string{
		"": "Queues", "queues": "Queues", "copies": "Queues", "exchanges": "Exchanges", "shovels": "Shovels", "federation": "Links",
		"synchronisations": "Mirrors", "devices": "Devices", "deleted": "Deletions", "policies": "Policies", "trace": "Messages",
	} {
		s.offers(screen, nil, "Declare a queue", "Declare an exchange", "Add a shovel", "Add an upstream", "Add a policy")
		s.sees(things+" are not shown to you", "You have no permissions in the virtual hosts /, shop")
	}
	s.open("queues")
	s.fits("hidden-queues")
	s.open("connections")
	s.click("stranger")
	s.sees("guest in /")
	s.lacks("Close")
	s.run(`location.hash = '#/queues/%2F/secret'`)
	s.sees("This virtual host is not shown to you")

	s.put("permissions/shop/watcher", `{"configure":"","write":"","read":".*"}`)
	s.offers("exchanges", nil, "Declare an exchange")
	s.sees("amq.direct", "Exchanges of some virtual hosts are not shown to you. You have no permissions in the virtual host /.")
	s.fits("partly-hidden")
}

func (s scene) buttonsFollowPermissions() {
	for _, name := range []string{"mine", "theirs", "mine.gone", "theirs.gone"} {
		s.queue(name, 1)
	}
	mustAPI(s.t, s.c, "DELETE", "queues/%2F/mine.gone", "")
	mustAPI(s.t, s.c, "DELETE", "queues/%2F/theirs.gone", "")
	s.put("users/clerk", `{"password":"secret","tags":"management"}`)
	s.put("permissions/%2F/clerk", `{"configure":"^mine","write":"^mine","read":"^mine"}`)
	s.changeUser("clerk", "secret")
	defer s.changeUser("guest", "guest")
	s.offers("queues/%2F/mine?tab=bindings", []string{"Purge", "Delete", "Bind to an exchange"}, "Publish")
	s.offers("queues/%2F/theirs?tab=bindings", nil, "Purge", "Delete", "Publish", "Bind to an exchange")
	s.offers("queues/%2F/theirs?tab=about", nil, "Alter")
	s.open("queues/%2F/theirs?tab=messages")
	s.sees("Its messages are not shown to you")
	s.fits("unreadable")
	s.offers("exchanges/%2F/amq.direct", nil, "Publish", "Bind a queue or exchange")
	s.offers("deleted?name=mine.gone", []string{"Undelete", "Destroy"})
	s.offers("deleted?name=theirs.gone", nil, "Undelete", "Destroy")
	s.sees("theirs.gone")
	s.open("connections")
	s.sees("The connections of other users are not shown to you", "No client of yours is connected")

	s.open("deleted")
	s.clickInRow("mine.gone", "Destroy")
	s.put("permissions/%2F/clerk", `{"configure":"","write":"^mine","read":"^mine"}`)
	s.click("Destroy")
	s.sees("Access refused: configure access to queue 'mine.gone' in vhost '/' refused for user 'clerk'.")
	s.click("Cancel")
	s.clean("a refusal", "401")
}

func (s scene) ownPasswordIsChanged() {
	s.put("users/boss", `{"password":"old","tags":"administrator"}`)
	defer mustAPI(s.t, s.c, "DELETE", "users/boss", "")
	s.changeUser("boss", "old")
	s.open("users/boss")
	s.click("Change")
	s.set("password", "new")
	s.click("Change")
	s.sees("Your password is changed. Sign in with the new one.")
	s.fits("own-password")
	s.set("name", "boss", "password", "new")
	s.click("Sign in")
	s.ready()
	s.put("users/boss", `{"password":"third","tags":"administrator"}`)
	s.run(`location.hash = '#/queues'`)
	s.sees("The node no longer accepts your sign-in")
	s.set("name", "guest", "password", "guest")
	s.click("Sign in")
	s.ready()
	s.clean("the old password", "401", "ERR_INCOMPLETE_CHUNKED_ENCODING")
}
