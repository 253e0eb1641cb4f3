//go:build browser

package browser

import (
	"fmt"
	"syscall"
	"testing"

	"warren/integration/cluster"
)

// TestConsoleSaysWhenADeletionEnds watches Deleted while the disk gets short, and while the keeping time ends under an open dialog.
func TestConsoleSaysWhenADeletionEnds(t *testing.T) {
	c := cluster.Start(t, 1)
	s := scene{startBrowser(t, c.HTTPAddress(1)+"/"), t, c}
	s.signIn("guest", "guest")
	s.queue("squeezed", 3)
	s.put("queues/%2F/idle", `{"durable":true,"arguments":{"x-expires":3600000}}`)
	for _, name := range []string{"squeezed", "idle"} {
		mustAPI(t, c, "DELETE", "queues/%2F/"+name, "")
	}
	s.open("deleted")
	s.clickInRow("idle", "Undelete")
	s.submit("Undelete")
	s.sees("idle is back", " 1 h")
	s.wait("no duration has the form 1h0m0s", `!/\d[hm]\d+[ms]/.test(document.body.innerText)`)

	s.lists("main tbody td.number", "3", "1")
	var disk syscall.Statfs_t
	if err := syscall.Statfs(c.DataDir(1), &disk); err != nil {
		t.Fatal(err)
	}
	// The limit is above the free space, and below the disk's size. A limit that no deletion can meet would leave the queue alone.
	c.Ctl(1, "set_disk_free_limit", fmt.Sprint((disk.Blocks-1)*uint64(disk.Bsize)))
	s.lists("main tbody td.number", "0", "none")
	s.fits("deleted-disk-short")
	s.clickInRow("squeezed", "Undelete")
	s.sees("Messages are missing, because no complete copy is left.")
	s.click("Cancel")
	s.clean("a short disk")

	c.StopNode(1)
	c.Configure(1, "warren.keep_deleted = 4s\n")
	c.StartNode(1)
	s.queue("brief", 1)
	s.sees("are kept for 4 s")
	mustAPI(t, c, "DELETE", "queues/%2F/brief", "")
	s.open("queues")
	s.open("deleted")
	s.clickInRow("brief", "Undelete")
	s.wait("the row is gone", `!document.querySelector('main tbody')?.textContent.includes('brief')`)
	s.click("Undelete")
	s.sees("It is no longer kept")
	s.clean("the end of the keeping time", "404", "ERR_", "503")
}

// deletionsAreUndone deletes a queue and a virtual host, and brings both back.
func (s scene) deletionsAreUndone() {
	s.queue("mistaken", 3)
	s.open("queues/%2F/mistaken")
	s.click("Delete")
	s.sees("This can be undone for 24 hours")
	s.fits("delete-queue")
	s.submitAccepting("Delete", "queues are deleted")
	s.put("queues/%2F/mistaken", `{"durable":true,"arguments":{"x-dead-letter-exchange":"graves"}}`)
	s.put("vhosts/doomed", "{}")
	s.open("vhosts/doomed")
	s.click("Delete")
	s.sees("This can be undone for 24 hours")
	s.set("name", "doomed")
	s.submit("Delete")

	s.open("deleted")
	s.sees("by user guest")
	s.clickInRow("mistaken", "Undelete")
	s.run(`document.querySelector('dialog [type=submit]').click()`)
	s.sees("mistaken.undeleted is back with 3 messages", "--to mistaken --yes mistaken.undeleted")
	s.fits("deleted")
	s.clickInRow("doomed", "Undelete")
	s.run(`document.querySelector('dialog [type=submit]').click()`)
	s.sees("doomed is back")
	s.has("vhosts", "doomed")

	s.open("vhosts") // the list of deletions may still show the first one, until its next refresh
	mustAPI(s.t, s.c, "DELETE", "vhosts/doomed", "")
	s.put("vhosts/doomed", "{}")
	s.open("deleted")
	s.clickInRow("doomed", "Undelete")
	s.sees("A virtual host of this name exists again")
	s.lacks("list_deleted")
	s.click("Cancel")
	s.clickInRow("doomed", "Destroy")
	s.run(`document.querySelector('dialog [type=submit]').click()`)
	s.sees("doomed is destroyed")

	s.put("queues/%2F/passing", `{"durable":false}`)
	s.open("queues/%2F/passing")
	s.click("Delete")
	s.sees("This cannot be undone")
	s.submit("Delete")

	s.put("exchanges/%2F/graves", `{"type":"fanout"}`)
	s.open("exchanges/%2F/graves")
	s.click("Delete")
	s.sees("mistaken")
	s.click("Cancel")
}

// quickSubmitStopsAtALoss submits a length limit before its preview has come, and then removes a policy that hides such a limit.
func (s scene) quickSubmitStopsAtALoss() {
	s.queue("backlog", 5)
	s.put("policies/%2F/shield", `{"pattern":"^backlog$","priority":9,"definition":{"max-length":100}}`)
	s.put("policies/%2F/hidden", `{"pattern":"^backlog$","priority":8,"definition":{"max-length":2}}`)
	s.open("policies")
	s.clickInRow("shield", "Edit")
	s.set("priority", "7")
	s.run(`document.querySelector('dialog form').requestSubmit()`)
	s.showsLosses(1)
	s.sees("would drop up to 3 messages")
	s.clean("a refusal for a loss", "409")
	s.click("Cancel")
	s.has("policies/%2F/shield", `"priority":9`)
	s.click("Add a policy")
	s.set("pattern", "^nothing$", "mode", "all", "name", "shield")
	s.run(`document.querySelector('dialog form').requestSubmit()`)
	s.sees("Replaces policy shield")
	s.click("Cancel")
	s.has("policies/%2F/shield", `"priority":9`)
	s.clickInRow("shield", "Remove")
	s.accept("would drop up to 3 messages")
	s.put("policies/%2F/shield", `{"pattern":"^backlog$","priority":9,"definition":{"max-length":200}}`)
	s.run(`document.querySelector('dialog [type=submit]').click()`)
	s.sees("Somebody has changed it")
	s.click("Cancel")
	for _, name := range []string{"hidden", "shield"} {
		mustAPI(s.t, s.c, "DELETE", "policies/%2F/"+name, "")
	}
}
