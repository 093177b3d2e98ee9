// Package console serves the web console: pages that say who is harmed, by whom, and what helps.
//
// It is a client of the API. Every page calls Connect clients as whoever is signed in, so
// permissions, rate limits and the isolation of tenants are the gateway's, and nothing is shared
// between two visitors. Scopes decide here only which links are offered.
//
// A page is a function from a visit to a verdict and the data of a template. The same URL, asked
// for as text/event-stream, sends the page again whenever it changes. An action is a function from
// a visit to a proposal: GET shows the proposal, and only POST carries it out.
//
// The package does not sign anybody in. Whoever mounts it puts a [Caller] into each request's
// context and refuses forged POST requests.
package console
