package command

import (
	"context"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// Without --vhost, "warren adopt" implies that the whole old RabbitMQ cluster has moved to Warren. This file therefore checks the
// remainder: the parts of the old cluster that are not being adopted, and would be lost if it were switched off.

const unadoptedAdvice = "Adopt it with warren adopt start --vhost, delete it in the old cluster, or name each of the others with --vhost"

// unadoptedFaults prints the notes on the parts of the old cluster that are not being adopted, and returns a description of each loss that they
// risk.
func (c *call) unadoptedFaults(ctx context.Context, node Client) (faults []string) {
	r, err := admin.FindUnadopted.Ask(ctx, node, admin.AdoptionChange{IgnoreClients: c.set["ignore-clients"]})
	if err != nil {
		return []string{"it is unknown whether the old cluster has other virtual hosts: " + err.Error()}
	}
	for _, note := range r.Notes {
		c.printInfo("note: %s", note)
	}
	return r.Faults
}

// noteUnadopted prints the remainder's faults as mere notes. It is for commands that promise nothing about other virtual hosts.
func (c *call) noteUnadopted(ctx context.Context, node Client) {
	for _, fault := range c.unadoptedFaults(ctx, node) {
		c.printInfo("note: %s", fault)
	}
}

// checkAllAdopted fails if the old cluster has virtual hosts that are not being adopted and would be lost.
func (c *call) checkAllAdopted(ctx context.Context, node Client) error {
	if faults := c.unadoptedFaults(ctx, node); len(faults) > 0 {
		return errorf(exitUnavailable, "%s\n%s", strings.Join(faults, "\n"), unadoptedAdvice)
	}
	return nil
}

// checkMayFinish checks whether "warren adopt finish" may go ahead. It runs before any adoption is finished, because Warren forgets the old
// cluster with the last one.
func (c *call) checkMayFinish(ctx context.Context, node Client, all []info.Adoption) error {
	switched := func(a info.Adoption) bool { return a.Home == info.HomeWarren }
	if c.set["force"] || !slices.ContainsFunc(all, switched) { // the operator is abandoning the adoption, and keeps the old cluster
		return nil
	}
	if c.text["vhost"] != "" {
		if others, err := admin.ListAdoptions.All(ctx, node, admin.AdoptionQuery{}); err == nil && len(others) == 1 {
			c.noteUnadopted(ctx, node)
		}
		return nil
	}
	if i := slices.IndexFunc(all, func(a info.Adoption) bool { return !switched(a) }); i >= 0 {
		return errorf(exitUnavailable, "vhost '%s' is still served by the old cluster. Switch it, or finish each with --vhost", all[i].VHost)
	}
	return c.checkAllAdopted(ctx, node)
}
