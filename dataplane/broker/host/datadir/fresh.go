package datadir

// Caller is a node that has tried to link to a fresh node, one that started with an empty directory and has not found its cluster yet. The
// caller's cluster may be the one that the fresh node belonged to before it lost its disk.
type Caller struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	Cluster string `json:"cluster"`
}

func (id *Identity) clearFresh() { id.Fresh, id.Callers = false, nil }

// ClearFresh remembers that the node has found its cluster, so that it is no longer fresh.
func (d *Dir) ClearFresh() error {
	_, err := d.update((*Identity).clearFresh)
	return err
}

// SetCallers replaces the Callers of a node that is still fresh.
func (d *Dir) SetCallers(callers []Caller) error {
	_, err := d.update(func(id *Identity) {
		if id.Fresh {
			id.Callers = callers
		}
	})
	return err
}

// DeleteSoloCluster deletes the cluster that a fresh node has formed alone, and keeps its callers. Nothing else may be using the directory. The
// identity is changed before the data are deleted. After a crash in between, the node finds its cluster in the metadata and abandons it
// again.
func (d *Dir) DeleteSoloCluster() error {
	if _, err := d.update(func(id *Identity) { id.Identified, id.Cluster, id.Up = false, "", 0 }); err != nil {
		return err
	}
	return d.removeData()
}
