package info

import (
	"fmt"
	"strings"
)

// ExchangeDependents are the objects that send messages to an exchange by its name, through an argument or a policy. No binding shows them,
// and they drop those messages once the exchange is deleted.
type ExchangeDependents struct {
	// DeadLettersOf lists the queues whose dead letter exchange it is, and AlternateOf the exchanges whose alternate exchange it is.
	DeadLettersOf []string `json:"dead_letter_exchange_of"`
	AlternateOf   []string `json:"alternate_exchange_of"`
}

// Warning says in a sentence what is lost without the exchange. It is empty if nothing depends on the exchange.
func (d ExchangeDependents) Warning(exchange string) string {
	var uses []string
	if len(d.DeadLettersOf) > 0 {
		uses = append(uses, "the dead letters of "+someNames("queue", d.DeadLettersOf))
	}
	if len(d.AlternateOf) > 0 {
		uses = append(uses, "the unroutable messages of "+someNames("exchange", d.AlternateOf))
	}
	if len(uses) == 0 {
		return ""
	}
	return fmt.Sprintf("Without exchange '%s' and its bindings, %s reach no queue.", exchange, strings.Join(uses, ", and "))
}

// someNames lists the first few names of objects of one kind, and counts the others.
func someNames(kind string, names []string) string {
	const most = 3
	if len(names) > 1 {
		kind += "s"
	}
	text := kind + " '" + strings.Join(names[:min(len(names), most)], "', '") + "'"
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}
