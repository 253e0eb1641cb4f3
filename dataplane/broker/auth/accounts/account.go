package accounts

import (
	"context"
	"slices"
	"time"

	"warren/dataplane/door"
)

const (
	// maxAsking bounds how many may wait for one other service at once. Further ones wait for their turn.
	maxAsking = 64
	// maxWait bounds a login as a whole, all services included, and an answer about a permission.
	maxWait = 10 * time.Second
)

// Account is a user who has logged in.
type Account struct {
	Name string
	Tags []string
	// Rights are the user's if another service than the cluster's metadata says what the user may do; see door.User.
	Rights door.Rights
	// Pass is what the user logged in with if it expires.
	Pass door.Pass

	sources []tagSource // of Tags
	login   door.Standing
}

// User is the account as the AMQP server knows it.
func (a *Account) User() door.User {
	return door.User{
		Name: a.Name, Impersonator: slices.Contains(a.Tags, door.TagImpersonator), Rights: a.Rights, Pass: a.Pass, Standing: a.login,
	}
}

// Device is what a client of MQTT or STOMP has said besides name and password. It is empty for other clients.
type Device struct{ ClientID, VHost string }

// service knows users. An error is not a refusal: the service could not be asked, or says why a login cannot be right. nil without an error
// is a refusal. An empty password means that a certificate has proved the name.
type service interface {
	logIn(ctx context.Context, name, password string, from Device) (*Account, error)
	// probe tries the service without a client. One call runs at a time.
	probe(ctx context.Context, clients history) (Reach, error)
}
