package policy

// ConfirmWhen is the key that says when a classic queue confirms a persistent message.
const ConfirmWhen = "confirm-when"

// These are the values of ConfirmWhen.
const (
	// ConfirmStored is the default: a message is confirmed when the disks of the queue's copies have it.
	ConfirmStored = "stored"
	// ConfirmStoredOrConsumed also confirms a message as soon as a consumer has acknowledged it.
	ConfirmStoredOrConsumed = "stored-or-consumed"
)

// ConfirmsConsumed reports whether the definition sets ConfirmWhen to ConfirmStoredOrConsumed.
func (d Definition) ConfirmsConsumed() bool {
	value, _ := d.String(ConfirmWhen)
	return value == ConfirmStoredOrConsumed
}
