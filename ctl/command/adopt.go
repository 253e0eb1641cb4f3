package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
)

// This file implements "warren adopt", which migrates virtual hosts from a running RabbitMQ cluster (the old cluster) to Warren. The
// cluster that serves a virtual host is its home, and a move takes its messages and clients to the other cluster. An adoption is settled
// while no move is in progress. The account of a move lists how many messages of each queue were found, moved and left. The nodes do the
// work, so the command may be stopped at any moment.

func adoptCommand() command {
	return command{
		name: "adopt", tools: []string{toolCtl}, group: groupDefinitions, summary: "Takes virtual hosts over from a running RabbitMQ cluster, or gives them back",
		usage: "([start] <uri>... [--management <url,…>] [--skip-unsupported] [--map-node <old=new,…>] | status | " +
			"(switch | back | finish) [--accept <risk,…>] [--ignore-clients] [--force]) [--vhost <vhost>]",
		details: []string{
			"<uri>...", "the old cluster's nodes, as amqp://USER:PASSWORD@HOST. Alone: shows what would carry over, and changes nothing",
			"start", "imports the definitions; Warren then passes its clients through to the old cluster",
			"status", "shows which cluster serves each virtual host, and the clients and messages of both",
			"switch", "moves messages and clients to Warren",
			"back", "moves them to the old cluster again",
			"finish", "ends all contact with the old cluster",
			"--vhost", "only this virtual host; otherwise all, one after the other",
			"--management", "the old cluster's HTTP API; otherwise port 15672 of its nodes",
			"--skip-unsupported, --map-node", "as for import_definitions",
			"--accept", "moves although these risks apply; the first form of the command names them",
			"--ignore-clients", "continues even if clients use the old cluster directly, unless they consume from a queue that moves",
			"--force", "acts at once and without checks. After switch and back the messages follow, out of order",
		},
		// Of the flags of import_definitions, only --skip-unsupported and --map-node apply.
		flags: append(definitionFlags()[2:], flag{"management", 0, flagText}, flag{"accept", 0, flagText},
			flag{"ignore-clients", 0, flagBool}, flag{"force", 0, flagBool}),
		least: 1, most: anyNumber, running: true, limit: admin.MaxTimeout,
		check: func(c *call) error {
			if vhost, given := c.text["vhost"]; given && vhost == "" && slices.Contains([]string{"start", "switch", "back", "finish"}, c.args[0]) {
				return badArguments("--vhost is empty; name a virtual host, or leave the option out for all of them.")
			}
			alone := len(c.args) == 1
			if alone && slices.Contains([]string{"status", "switch", "back", "finish"}, c.args[0]) || !alone && c.args[0] == "start" ||
				strings.Contains(c.args[0], "://") {
				return nil
			}
			return badArguments("expected URIs, start and URIs, status, switch, back or finish.")
		},
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			switch c.args[0] {
			case "status":
				return adoptionStatus(ctx, c, node)
			case "switch", "back", "finish":
				return changeAdoptions(ctx, c, node)
			case "start":
				return startAdoption(ctx, c, node, admin.AdoptionStart{URIs: c.args[1:]})
			}
			return startAdoption(ctx, c, node, admin.AdoptionStart{URIs: c.args, DryRun: true})
		}),
	}
}

// printInfo prints a line for human readers. It prints nothing under --silent or a machine-readable format.
func (c *call) printInfo(text string, args ...any) {
	if !c.format.Machine() && !c.set["silent"] {
		print(c.env.Stdout, fmt.Sprintf(text, args...)+"\n")
	}
}

func (c *call) sayImport(r *admin.ImportReport) {
	for _, l := range r.Lines {
		c.printInfo("%s", l)
	}
	if r.OmittedLines > 0 {
		c.printInfo("%d more lines", r.OmittedLines)
	}
}

// startAdoption implements "warren adopt start" and its dry run. It prints what carries over from the old cluster, and the next step.
func startAdoption(ctx context.Context, c *call, node Client, q admin.AdoptionStart) (err error) {
	q.VHost, q.SkipUnsupported = c.text["vhost"], c.set["skip-unsupported"]
	q.Management = strings.FieldsFunc(c.text["management"], func(r rune) bool { return r == ',' })
	if q.MapNodes, err = config.ParseNodeMap(c.text["map-node"]); err != nil {
		return errorf(exitUsage, "--map-node: %v", err)
	}
	r, err := admin.StartAdoption.Ask(ctx, node, q)
	if err == nil && c.format == format.FormatJSON {
		err = c.printJSON(r)
	}
	if err != nil {
		return err
	}
	for _, a := range r.VHosts {
		c.sayAdoption(a)
	}
	for _, note := range r.Notes {
		c.printInfo("note: %s", note)
	}
	c.sayImport(&r.Import)
	c.printInfo("definitions: %s", r.Import.Summary())
	switch {
	case r.Import.Refused > 0 && !q.SkipUnsupported:
		return errorf(exitUnavailable, "Nothing was changed. Correct what is refused in the old cluster, or leave it out with --skip-unsupported")
	case q.DryRun:
		c.printInfo("Nothing was changed. Next: warren adopt start, with the same arguments")
	case len(r.VHosts) > 0 && !slices.ContainsFunc(r.VHosts, func(a info.Adoption) bool { return a.Home != info.HomeWarren }):
		c.printInfo("Warren serves these virtual hosts already. Next: warren adopt status, warren adopt finish")
	default:
		c.printInfo("Point the clients to Warren, in any order. Next: warren adopt status, warren adopt switch")
	}
	return nil
}

// adoptionStatusLine returns the first status line of a virtual host: which cluster serves it, or how far its move is.
func adoptionStatusLine(a info.Adoption) string {
	home, other := "the old cluster", "Warren"
	if a.Home == info.HomeWarren {
		home, other = other, home
	}
	text := fmt.Sprintf("vhost '%s': served by %s", a.VHost, home)
	if a.Phase != string(parameter.Settled) {
		text = fmt.Sprintf("vhost '%s': moving to %s (%s; messages moved: %d, left: %d, queues whose consumers wait: %d)",
			a.VHost, other, a.Phase, a.Moved, a.Left, a.Withheld)
	}
	if a.Problem != "" {
		text += "\n  last failure: " + a.Problem
	}
	return text
}

func (c *call) sayAdoption(a info.Adoption) {
	c.printInfo("%s", adoptionStatusLine(a))
	if o := a.Old; o.Known {
		c.printInfo("  old cluster: %d queues, %d messages, %d bytes; %d clients left, %d through Warren", o.Queues, o.Messages, o.Bytes, o.Clients, o.Passed)
	}
	for _, name := range a.Old.Labels {
		c.printInfo("    left: %s", name)
	}
	if w := a.Warren; w.Known {
		c.printInfo("  Warren: %d queues, %d messages, %d bytes; %d clients", w.Queues, w.Messages, w.Bytes, w.Clients)
	}
}

// adoptionStatus implements "warren adopt status".
func adoptionStatus(ctx context.Context, c *call, node Client) error {
	all, err := admin.ListAdoptions.All(ctx, node, admin.AdoptionQuery{VHost: c.text["vhost"], Census: true})
	switch {
	case err != nil:
		return err
	case c.format == format.FormatJSON:
		return c.printJSON(append([]info.Adoption{}, all...))
	case len(all) == 0:
		c.sayNoneAdopted()
	}
	for _, a := range all {
		c.sayAdoption(a)
	}
	if len(all) > 0 && c.text["vhost"] == "" && all[0].Old.Known {
		c.noteUnadopted(ctx, node)
	}
	return nil
}

// sayNoneAdopted reports that nothing is being adopted. With --vhost it names that virtual host, so that a typo is not mistaken for the end
// of all adoptions.
func (c *call) sayNoneAdopted() {
	if vhost := c.text["vhost"]; vhost != "" {
		c.printInfo("Nothing is being adopted in vhost '%s'. warren adopt status, without --vhost, shows the others.", vhost)
		return
	}
	c.printInfo("Nothing is being adopted.")
}

// changeAdoptions runs "switch", "back" or "finish" for the selected virtual hosts, one after the other.
func changeAdoptions(ctx context.Context, c *call, node Client) error {
	all, err := admin.ListAdoptions.All(ctx, node, admin.AdoptionQuery{VHost: c.text["vhost"]})
	if err != nil {
		return err
	}
	if len(all) == 0 && c.args[0] != "finish" {
		return errorf(exitUnavailable, "No such virtual host is being adopted. Begin with warren adopt start")
	} else if len(all) == 0 {
		c.sayNoneAdopted()
	}
	if c.args[0] == "finish" {
		if err := c.checkMayFinish(ctx, node, all); err != nil {
			return err
		}
	}
	if c.args[0] == "switch" {
		all = linkOwnersFirst(all)
	}
	change := admin.AdoptionChange{Back: c.args[0] == "back", Force: c.set["force"], IgnoreClients: c.set["ignore-clients"]}
	change.Accept = strings.FieldsFunc(c.text["accept"], func(r rune) bool { return r == ',' })
	if c.args[0] != "finish" && !change.Force && len(all) > 1 { // a single move checks itself
		if err := checkMoves(ctx, node, change, all); err != nil {
			return err
		}
	}
	var incomplete []string
	// arrived has the completed moves that other moves follow. Their accounts are checked again at the end, because the later moves may
	// affect them.
	var arrived []admin.AdoptionChange
	for i, a := range all {
		change.VHost = a.VHost
		if c.args[0] != "finish" {
			if err = moveAdoption(ctx, c, node, change); err == nil && a.VHost != all[len(all)-1].VHost {
				arrived = append(arrived, change)
			}
		} else if err = admin.FinishAdoption.Do(ctx, node, change); err == nil {
			c.printInfo("vhost '%s': finished; the two clusters are independent now", a.VHost)
			switch {
			case a.Phase != string(parameter.Settled):
				c.printInfo("vhost '%s': its move was broken off, so both clusters can hold some of its messages; join them with a shovel", a.VHost)
			case a.Home != info.HomeWarren && change.Force:
				c.printInfo("vhost '%s': the old cluster was its home; nobody has checked whether messages or clients are left in Warren", a.VHost)
			case a.Home != info.HomeWarren:
				c.printInfo("vhost '%s': it has not moved to Warren; its messages and clients stay in the old cluster", a.VHost)
			}
		}
		if errors.Is(err, errIncomplete) { // continue with the other virtual hosts
			incomplete = append(incomplete, fmt.Sprintf("vhost '%s': %v", a.VHost, err))
		} else if err != nil {
			if i > 0 {
				print(c.env.Stderr, fmt.Sprintf("The command has stopped at vhost '%s', after %d of %d. Remove the cause, and run it again to go on.\n",
					a.VHost, i, len(all)))
			}
			return err
		}
	}
	for _, change := range arrived {
		if err := recheckMoveAccount(ctx, node, change); err != nil {
			incomplete = append(incomplete, fmt.Sprintf("vhost '%s': %v", change.VHost, err))
		}
	}
	if c.args[0] == "switch" && c.text["vhost"] == "" { // checked last, since a virtual host can be created during the moves
		if len(incomplete) > 0 {
			c.noteUnadopted(ctx, node)
		} else if err := c.checkAllAdopted(ctx, node); err != nil {
			return err
		}
	}
	if len(incomplete) > 0 {
		return errorf(exitUnavailable, "%s\nRemove the cause, and run the command again. What is left, unlike what was dropped, then follows behind newer messages",
			strings.Join(incomplete, "\n"))
	}
	return c.done()
}

// checkMoves checks the moves of several virtual hosts in their order, before any begins, and returns all refusals in one error.
func checkMoves(ctx context.Context, node Client, change admin.AdoptionChange, all []info.Adoption) error {
	var refusals *admin.Error
	for _, a := range all {
		change.VHost = a.VHost
		err := admin.CheckAdoptionMove.Do(ctx, node, change)
		change.Earlier = append(change.Earlier, a.VHost)
		switch refusal, refused := errors.AsType[*admin.Error](err); {
		case refused && refusals == nil:
			refusals = new(*refusal)
		case refused:
			refusals.Text += "\n" + refusal.Text
		case err != nil:
			return err
		}
	}
	if refusals == nil {
		return nil
	}
	refusals.Text += "\nNo move was begun. --vhost moves one virtual host alone"
	return refusals
}

// linkOwnersFirst orders each virtual host before the virtual hosts that its shovels and federation links use, unless they form a cycle.
// The links then leave the old cluster before their other end does.
func linkOwnersFirst(all []info.Adoption) (ordered []info.Adoption) {
	placed := map[string]bool{}
	var place func(a info.Adoption)
	place = func(a info.Adoption) {
		if placed[a.VHost] {
			return
		}
		placed[a.VHost] = true
		for _, owner := range all {
			if slices.Contains(owner.Uses, a.VHost) {
				place(owner)
			}
		}
		ordered = append(ordered, a)
	}
	for _, a := range all {
		place(a)
	}
	return ordered
}

// moveAdoption starts a move, or attaches to one in progress, and prints its progress until it has ended.
func moveAdoption(ctx context.Context, c *call, node Client, change admin.AdoptionChange) error {
	report, err := admin.MoveAdoption.Ask(ctx, node, change)
	if err != nil {
		return err
	}
	c.sayImport(&report)
	for last, problem := "", ""; ; {
		all, err := admin.ListAdoptions.All(ctx, node, admin.AdoptionQuery{VHost: change.VHost})
		if err != nil {
			return errorf(exitUnavailable, "%v. The move continues; run the command again, on any node, to follow it", err)
		}
		settled := len(all) == 1 && all[0].Phase == string(parameter.Settled)
		if len(all) == 0 && last == "" && report.Changed > 0 { // the report has already said that the virtual host was deleted
			return nil
		}
		// The move was cancelled if the adoption is gone, or has settled in the cluster that the move was to leave.
		if len(all) == 0 || settled && (all[0].Home == info.HomeOld) != change.Back {
			return errorf(exitUnavailable, "The move of vhost '%s' was cancelled", change.VHost)
		}
		if all[0].Problem == problem {
			all[0].Problem = "" // already printed
		} else {
			problem = all[0].Problem
		}
		if now := adoptionStatusLine(all[0]); now != last {
			c.printInfo("%s", now)
			last = now
		}
		if settled {
			return reportMoveAccount(ctx, c, node, change)
		}
		retry.Sleep(ctx, time.Second/2) // if ctx ends, the next request fails
	}
}
