package broker

import (
	"errors"
	"fmt"
)

// ErrStaysClosed: an operator cannot have the listeners opened. The wrapping error says why.
var ErrStaysClosed = errors.New("the node accepts no client connections")

// ResumeListeners lets clients connect again after Suspend or a drain; a drained node stays in maintenance, as in RabbitMQ.
// It returns nil only if the listeners are open. Errors: ErrNotUp, ErrStaysClosed, or that of an address.
func (n *Node) ResumeListeners() error {
	inc := n.current.Load()
	if inc == nil {
		return ErrNotUp
	}
	if n.Maintenance.Active() {
		if n.data.Retiring() {
			return fmt.Errorf("%w: it is being retired; 'rabbitmq-upgrade revive' ends that", ErrStaysClosed)
		}
		inc.reopened.Store(true)
	}
	inc.clients.Follow()
	if err := inc.clients.Resume(); err != nil {
		return err
	}
	if why := (clientNode{inc}).Closed(); why != "" {
		return fmt.Errorf("%w: %s", ErrStaysClosed, why)
	}
	if !n.Serving() {
		return ErrNotUp
	}
	return nil
}
