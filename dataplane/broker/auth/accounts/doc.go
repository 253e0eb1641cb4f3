// Package accounts finds out who logs in, and what they may do: by the cluster's own users, an LDAP directory, an HTTP service, or OAuth 2
// access tokens, as the configuration says (auth_backends).
//
// # Terms
//
//   - A service is an external backend: the directory (LDAP), the HTTP service, or the issuer of OAuth 2 tokens. An entry of auth_backends
//     names one backend that authenticates (Authn) and one that authorises (Authz).
//   - A login is one successful authentication. To end or revoke a login is to invalidate it afterwards, for example because its user was
//     deleted.
//   - An approval is a recent positive answer of a service, which the node caches for all logins. A grant is a permission that one login
//     was given.
//   - The grace period (config.Auth.OutageGrace) is how long a grant stays valid while its service does not answer, so that an outage does
//     not cut off the clients that are connected.
//   - A probe is a request by which the node itself tests whether a service works.
package accounts
