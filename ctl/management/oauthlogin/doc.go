// Package oauthlogin signs users of the console in at an OAuth 2 provider, with the authorization code flow and PKCE.
//
// The node talks to the provider for the page. So the client's secret never reaches a browser, the provider needs no CORS, and the page
// works without TLS, where browsers have no SHA-256. The node keeps nothing of a sign-in: the page holds its state and its tokens, and so
// each step may go to another node. Nothing here gives a right. The access token is checked with each request, as anybody's is.
package oauthlogin
