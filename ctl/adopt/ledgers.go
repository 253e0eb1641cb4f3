package adopt

import (
	"sync"

	"warren/metadata/state"
)

// Ledgers holds a node's ledgers, which record the progress of moves, so that they survive while the node's jobs are stopped, as happens
// without a majority. The zero value is ready for use.
type Ledgers struct {
	byTenure sync.Map // of *Ledger
}

// tenure identifies the period during which one node moves the messages of a virtual host.
type tenure struct {
	vhost string
	term  uint64
}

// of returns the ledger for the parameter's virtual host and term, and creates it if need be.
func (l *Ledgers) of(p *state.Parameter) *Ledger {
	ledger, _ := l.byTenure.LoadOrStore(tenure{p.Vhost, p.Term}, newLedger())
	return ledger.(*Ledger)
}

func (l *Ledgers) drop(p *state.Parameter) { l.byTenure.Delete(tenure{p.Vhost, p.Term}) }
