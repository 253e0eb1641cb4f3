package info

import "slices"

// This file describes alterations. The command alter_queue changes the type, durability or arguments of an existing queue. Clients that
// still declare the queue in the old way would then be refused, so the queue also admits its former declarations until alter_queue
// --finish.

// AlterationPlan says what alter_queue would do to one queue, or has done.
type AlterationPlan struct {
	Queue string `json:"queue" msgpack:"queue"`
	// Changes is false if the queue is already as it was asked to be.
	Changes  bool            `json:"changes" msgpack:"changes"`
	Settings []SettingChange `json:"settings" msgpack:"settings"`
	// Refusals are the reasons why the change is not made, each with its remedy. They include a sentence for each loss that is not
	// accepted, and Warnings include one for each of the other Effects.
	Refusals []string `json:"refusals" msgpack:"refusals"`
	Warnings []string `json:"warnings" msgpack:"warnings"`
	Effects  []Effect `json:"effects" msgpack:"effects"`
	// FormerDeclarations is the number of former declarations that the queue admits afterwards.
	FormerDeclarations int `json:"former_declarations" msgpack:"former"`
	// Protected is set if the queue is protected from deletion.
	Protected bool `json:"-" msgpack:"protected"`
	// DeadLetterExchange is the argument x-dead-letter-exchange of the new declaration, or nil. Declaring it needs permissions.
	DeadLetterExchange *string `json:"-" msgpack:"dead_letter_exchange"`
}

// AddEffect adds an effect on one object to the plan, with its sentence.
func (p *AlterationPlan) AddEffect(e Effect, accepted Accepted) {
	p.Effects = append(p.Effects, e)
	if len(accepted.Unaccepted([]Effect{e})) > 0 {
		p.Refusals = append(p.Refusals, p.sentenceOf(e))
	} else {
		p.Warnings = append(p.Warnings, p.sentenceOf(e))
	}
}

// WithoutSentencesOfEffects returns the plan for a reader that words the Effects by itself.
func (p AlterationPlan) WithoutSentencesOfEffects() AlterationPlan {
	isEffect := func(text string) bool {
		return slices.ContainsFunc(p.Effects, func(e Effect) bool { return p.sentenceOf(e) == text })
	}
	p.Refusals, p.Warnings = slices.DeleteFunc(slices.Clone(p.Refusals), isEffect), slices.DeleteFunc(slices.Clone(p.Warnings), isEffect)
	return p
}

func (p AlterationPlan) sentenceOf(e Effect) string {
	if e.Verb == "" && slices.Equal(e.Names(), []string{p.Queue}) { // the plan names the queue already
		return e.Detail
	}
	return e.Advice()
}

// SettingChange is one effective setting of a queue before and after an alteration. An empty value means that it is not set.
type SettingChange struct {
	Name   string `json:"name" msgpack:"name"`
	Before string `json:"before" msgpack:"before"`
	After  string `json:"after" msgpack:"after"`
}

// FormerDeclarers describes the open connections of one node that have declared an altered queue in a former way.
type FormerDeclarers struct {
	Queue uint64 `msgpack:"queue"` // its ID
	Count int    `msgpack:"count"`
	// Clients names some of the connections.
	Clients []string `msgpack:"clients"`
}

// RefusedDeclaration describes a client whose declaration of an existing queue was refused again and again.
type RefusedDeclaration struct {
	VHost string `msgpack:"vhost"`
	Queue string `msgpack:"queue"`
	// Client is the name of the client's connections, or else its host.
	Client string `msgpack:"client"`
	Count  int    `msgpack:"count"`
	// Difference is the text of the refusal.
	Difference string `msgpack:"difference"`
	// Options are those of alter_queue that would admit the client, or nil if none would.
	Options []string `msgpack:"options"`
}
