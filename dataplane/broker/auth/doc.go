// Package auth groups authentication and authorisation. The users and permissions themselves are in metadata/state. Of the broker's other
// parts it imports only declare and config.
//
// Each of its parts imports only the parts below it in this list:
//
//   - accounts: logins, checked against the cluster's own users, LDAP, an HTTP service, a client certificate or an OAuth 2 token.
//   - oauthtoken: the verification of OAuth 2 tokens, and the translation of their scopes into permissions.
//   - clienttls: TLS for clients: certificates, their reloading, and revocation lists.
//   - rights: the decision whether a user who has logged in may do something.
package auth
