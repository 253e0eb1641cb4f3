package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/doctor"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
)

// This file shows the effects of a command's change, which the node works out, and implements --dry-run and --accept for such commands.

// acceptHelp describes the option --accept.
const acceptHelp = "accepts losses, by kind (drops, deletes, copies, routes) or by kind and name, such as drops:orders,copies"

// accepted returns the losses that --accept lists. The option may be repeated.
func (c *call) accepted() (info.Accepted, error) {
	accepted, err := info.ParseAccepted(strings.Join(c.lists["accept"], ","))
	if err != nil {
		return nil, &usageError{status: exitUsage, text: "--accept: " + format.Escape(err.Error())}
	}
	return accepted, nil
}

// errTried ends a command after its dry run, so that it prints nothing about a change that was not made.
var errTried = errors.New("the change was only tried")

// reviewedClient is the connection of a command with the field reviewed. It sends the command's change through admin.Change.
type reviewedClient struct {
	Client
	c *call
}

// Call implements admin.Node.
func (r reviewedClient) Call(ctx context.Context, request string, args any, row func(any) error) error {
	c := r.c
	if !admin.IsReviewed(request) {
		if c.set["dry-run"] { // any other request might change something, so it is not sent
			return errorf(exitSoftware, "the request %s cannot be tried. Nothing was checked or changed", request)
		}
		return r.Client.Call(ctx, request, args, row)
	}
	accepted, _ := c.accepted() // the command's check has read it before
	review := &admin.Review{DryRun: c.set["dry-run"], Accept: accepted}
	err := admin.CallReviewed(ctx, r.Client, review, request, args, row)
	switch {
	case admin.IsUnsupported(err) && review.DryRun:
		return errorf(exitUnavailable, "node %s runs a release before 0.9, which cannot try this command. Nothing was checked or changed", c.node)
	case admin.IsUnsupported(err):
		if err = r.Client.Call(ctx, request, args, row); err == nil {
			c.remark("The effects of the change were not checked, because the node runs a release before 0.9.")
		}
		return err
	case admin.CodeOf(err) == admin.CodeUnaccepted:
		return errorf(exitDataErr, "nothing was changed:%s", lossesText(accepted.Unaccepted(review.Effects)))
	case err != nil:
		return err
	}
	c.warnOfEffects(review.Effects)
	if !review.DryRun {
		return nil
	}
	if c.format == format.FormatJSON {
		err = c.printJSON(fields{"node": c.node, "result": "ok", "dry_run": true, "effects": append([]info.Effect{}, review.Effects...)})
	} else if slices.ContainsFunc(review.Effects, func(e info.Effect) bool { return e.Kind.IsLoss() }) {
		c.printInfo("Nothing was changed, because of --dry-run.")
	} else {
		c.printInfo("The change would cause no loss. Nothing was changed, because of --dry-run.")
	}
	return cmp.Or(err, errTried)
}

// lossesText returns a line for each loss that refuses a change, and one that says how to accept them. Each begins with a line break.
func lossesText(losses []info.Effect) (lines string) {
	if len(losses) == 0 {
		return ""
	}
	for _, sentence := range admin.Sentences(losses, info.Effect.Advice) {
		lines += "\n" + format.Escape(sentence)
	}
	return lines + "\nTo go on all the same, add --accept " + why.Quote(info.AcceptanceOf(losses).String())
}

// warnOfEffects prints the effects of a change on standard error, as a prediction if the command is a dry run.
func (c *call) warnOfEffects(effects []info.Effect) {
	for _, text := range admin.Sentences(effects, c.describeEffect) {
		c.warn(text)
	}
}

func (c *call) describeEffect(e info.Effect) string {
	if c.set["dry-run"] {
		return format.Escape(e.Advice())
	}
	text := format.Escape(why.Warning(e, c.text["node"]))
	if e.Kind != info.EffectUnsynchronised {
		return text
	}
	const mostCommands = 5
	for _, name := range e.Names()[:min(len(e.Objects), mostCommands)] {
		args := []string{"sync_queue", "-p", e.VHost}
		if strings.HasPrefix(name, "-") {
			args = append(args, "--")
		}
		text += "\n  " + format.Escape(doctor.Command(toolCtl, c.target().Node, append(args, name)...))
	}
	if more := len(e.Objects) - mostCommands; more > 0 {
		text += fmt.Sprintf("\nDo the same for %s.", numberOf(more, "more queue"))
	}
	return text
}

// numberOf puts a number before a noun whose plural ends in "s".
func numberOf[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
