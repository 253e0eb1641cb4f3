package command

import (
	"context"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// A command without --vhost speaks for the whole old cluster, so it also looks at what is not being adopted.

const remainderCure = "Adopt it with warren adopt start --vhost, delete it in the old cluster, or name each of the others with --vhost"

// remainder prints the notes on what the old cluster has beside the adoptions, and returns what would be lost with it.
func (c *call) remainder(ctx context.Context, node Client) (faults []string) {
	r, err := admin.Unadopted.Ask(ctx, node, admin.AdoptionChange{IgnoreClients: c.set["ignore-clients"]})
	if err != nil {
		return []string{"it is unknown whether the old cluster has other virtual hosts: " + err.Error()}
	}
	for _, note := range r.Notes {
		c.say("note: %s", note)
	}
	return r.Faults
}

// noteRemainder is for commands that promise nothing about other virtual hosts.
func (c *call) noteRemainder(ctx context.Context, node Client) {
	for _, fault := range c.remainder(ctx, node) {
		c.say("note: %s", fault)
	}
}

// wholeCluster fails if the old cluster has more than the adoptions.
func (c *call) wholeCluster(ctx context.Context, node Client) error {
	if faults := c.remainder(ctx, node); len(faults) > 0 {
		return errorf(exitUnavailable, "%s\n%s", strings.Join(faults, "\n"), remainderCure)
	}
	return nil
}

// mayFinish comes before any adoption is finished: with the last one, Warren forgets the old cluster.
func (c *call) mayFinish(ctx context.Context, node Client, all []info.Adoption) error {
	switched := func(a info.Adoption) bool { return a.Home == info.HomeWarren }
	if c.set["force"] || !slices.ContainsFunc(all, switched) { // the operator gives up, and keeps the old cluster
		return nil
	}
	if c.text["vhost"] != "" {
		if others, err := admin.ListAdoptions.All(ctx, node, admin.AdoptionQuery{}); err == nil && len(others) == 1 {
			c.noteRemainder(ctx, node)
		}
		return nil
	}
	if i := slices.IndexFunc(all, func(a info.Adoption) bool { return !switched(a) }); i >= 0 {
		return errorf(exitUnavailable, "vhost '%s' is still served by the old cluster. Switch it, or finish each with --vhost", all[i].VHost)
	}
	return c.wholeCluster(ctx, node)
}
