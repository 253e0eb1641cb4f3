// Package accounts finds out who logs in, and what they may do: by the cluster's own users, an LDAP directory, an HTTP service, or OAuth 2
// access tokens, as the configuration says (auth_backends).
package accounts
