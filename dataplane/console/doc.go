// Package console serves the web console, whose pages show the cluster's health, its tenants and
// their jobs. Start reading at routes.go and page.go.
//
// The console is an API client. Every page calls the API as the signed-in user, so the gateway
// enforces permissions, rate limits and tenant isolation, and users share no data. The console uses
// scopes only to choose which links to offer.
//
// A page is a function from a request to a summary and template data. Requested as
// text/event-stream, the same URL sends the page again whenever it changes. An action is a function
// from a request to a proposal: GET shows the proposal, and only POST carries it out.
//
// The package does not authenticate. The code that mounts it must put a [Caller] into each
// request's context and reject forged POST requests.
package console
