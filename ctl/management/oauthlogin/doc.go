// Package oauthlogin signs users of the console in at an OAuth 2 provider, with the authorization code flow and PKCE.
//
// The node talks to the provider on behalf of the console's page. So the client secret never reaches a browser, the provider needs no CORS,
// and the page works without TLS, where browsers offer no SHA-256. The node keeps no state of a sign-in: the page holds the state and the
// tokens, so each step may go to a different node. This package grants no rights. The access token is checked with each request, like any
// other client's.
package oauthlogin
