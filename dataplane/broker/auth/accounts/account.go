package accounts

import (
	"context"
	"slices"
	"time"

	"warren/dataplane/door"
)

const (
	// maxRequests limits the concurrent requests to one external service. Further requests wait for their turn.
	maxRequests = 64
	// requestTimeout is the timeout of a whole login, across all services, and of one permission check.
	requestTimeout = 10 * time.Second
)

// Account is a user who has logged in.
type Account struct {
	Name string
	Tags []string
	// Rights is set if an external service, and not the cluster's metadata, decides what the user may do; see door.User.
	Rights door.Rights
	// ExpiringCredential is set if the user logged in with a credential that expires, such as a token.
	Credential door.ExpiringCredential

	sources []tagSource     // where the current Tags come from
	login   door.LoginState // reports changes to the user since the login
}

// User is the account as the AMQP server knows it.
func (a *Account) User() door.User {
	return door.User{
		Name: a.Name, Impersonator: slices.Contains(a.Tags, door.TagImpersonator), Rights: a.Rights, Credential: a.Credential, LoginState: a.login,
	}
}

// Device holds what a client of MQTT or STOMP sends at login besides its name and password. It is empty for other clients.
type Device struct{ ClientID, VHost string }

// service is an external authentication backend: LDAP, HTTP or OAuth 2. logIn returns nil without an error to refuse a login. An error
// means that the service could not be asked, or explains why the credential is invalid. An empty password means that a certificate has
// proved the name.
type service interface {
	logIn(ctx context.Context, name, password string, from Device) (*Account, error)
	// probe tests the service's health without a client. clients summarises how real clients' requests to the service have fared. Only one
	// call runs at a time.
	probe(ctx context.Context, clients history) (FaultScope, error)
}
