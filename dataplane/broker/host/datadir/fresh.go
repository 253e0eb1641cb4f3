package datadir

// Caller is a node that has asked a fresh node for a link.
type Caller struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	Cluster string `json:"cluster"`
}

func (id *Identity) settle() { id.Fresh, id.Callers = false, nil }

// Settle remembers that the node has found its cluster: it is not fresh any more.
func (d *Dir) Settle() error {
	_, err := d.update((*Identity).settle)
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

// Abandon deletes the cluster that a fresh node has formed alone, and keeps its callers. Nothing else may use the directory. The identity
// goes first: after a crash in between, the node finds its cluster in the metadata and abandons it again.
func (d *Dir) Abandon() error {
	if _, err := d.update(func(id *Identity) { id.Identified, id.Cluster, id.Up = false, "", 0 }); err != nil {
		return err
	}
	return d.removeData()
}
