//go:build ci

package simulation

import "testing"

// An imported queue is mirrored from the start, whether its policy was there or comes with it: its messages survive the loss of a node.
func TestStagedImportedQueueIsMirrored(t *testing.T) {
	const policies = `"policies":[{"name":"ha","vhost":"/","pattern":"","apply-to":"queues","priority":0,"definition":` + mirrored + `}]`
	for _, policyIsImported := range []bool{false, true} {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			leader, master, _ := c.roles()
			if policyIsImported {
				must(t, master.importDefinitions("{"+queueDefinition+","+policies+"}"))
			} else {
				must(t, setPolicy(leader, mirrored))
				must(t, master.importDefinitions("{"+queueDefinition+"}"))
			}
			master.store("one")
			leader.seesInSync(2)
			master.PowerOff()
			leader.seesInSync(1)
			leader.delivers("one")
		})
	}
}
