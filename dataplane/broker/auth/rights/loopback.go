package rights

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// guest is both the name and the password of the well-known default user.
const guest = "guest"

// Loopback restricts from which addresses certain users may log in. The fields mirror those of config.Config.
type Loopback struct {
	Users        []string // the users who may log in only from the node's own host
	PrivateGuest bool     // in the container image: guest may also log in from private addresses
	Password     string   // a default password that works only locally; config.Config.LoopbackPassword
}

// Login is a login that has been accepted: by its password, by its certificate, or as the anonymous user.
type Login struct {
	// IsUser says whether a name means the user who logs in.
	IsUser   func(name string) bool
	Password string
	// Address is the client's IP address. Proxy is the address of the load balancer that has named Address in a PROXY header, or empty.
	Address, Proxy string
	// ForeignOrigin is the origin of the web page that has opened the connection, if the page belongs to another site. OriginsKey is
	// the group of configuration keys that lists the trusted origins.
	ForeignOrigin, OriginsKey string
}

// Check returns why the user may not log in from where the client is, and which line of the configuration would allow the login.
func (l Loopback) Check(login Login) error {
	i := slices.IndexFunc(l.Users, login.IsUser)
	if i < 0 {
		return l.checkPassword(login)
	}
	user := l.Users[i]
	allow := "to allow the login from anywhere, set loopback_users." + strings.ReplaceAll(user, ".", `\.`) + " = false"
	switch {
	case l.Exempts(user, login.Password):
		return nil
	case user != guest || !l.PrivateGuest:
		if !parseAddress(login.Address).IsLoopback() {
			return fmt.Errorf("user '%s' can only connect via localhost; %s", user, allow)
		}
	case !isPrivate(login.Address) || login.Proxy != "" && !isPrivate(login.Proxy): // anybody can send a PROXY header
		return fmt.Errorf("user 'guest' with the password guest, or without one, can only connect from private addresses; change the password or, %s", allow)
	}
	if login.ForeignOrigin != "" {
		return fmt.Errorf("user '%s' cannot connect from a web page of another site; to trust that site, set %s.1 = %.200s",
			user, login.OriginsKey, login.ForeignOrigin)
	}
	return nil
}

// checkPassword allows the well-known default password only for logins from the node's own host, whichever user has it.
func (l Loopback) checkPassword(login Login) error {
	isLocal := parseAddress(login.Address).IsLoopback() && login.ForeignOrigin == ""
	if l.Password == "" || login.Password != l.Password || isLocal {
		return nil
	}
	return errors.New("a user with the default password can only connect via localhost; set another with 'rabbitmqctl change_password'")
}

// Exempts reports whether a user in Users may nevertheless log in from anywhere. That is true only for the container image's guest
// (PrivateGuest) with a secret password. An anonymous login, which has no password, is not exempt.
func (l Loopback) Exempts(user, password string) bool {
	return l.PrivateGuest && user == guest && password != guest && password != ""
}

// parseAddress returns the zero address, which is in no range, for a text that is no IP address.
func parseAddress(text string) netip.Addr {
	address, _ := netip.ParseAddr(text)
	return address.Unmap().WithZone("")
}

// The private ranges that package netip does not know.
var (
	sharedAddresses    = netip.MustParsePrefix("100.64.0.0/10") // RFC 6598, used by some container networks and VPNs
	siteLocalAddresses = netip.MustParsePrefix("fec0::/10")
)

// isPrivate reports whether an address cannot come from the internet.
func isPrivate(text string) bool {
	address := parseAddress(text)
	return address.IsLoopback() || address.IsPrivate() || address.IsLinkLocalUnicast() ||
		sharedAddresses.Contains(address) || siteLocalAddresses.Contains(address)
}
