package client

import (
	"net/http"
	"net/http/httptest"

	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// StartExampleServer starts the server to which the examples submit their jobs.
func StartExampleServer() *httptest.Server {
	_, handler := fairleadv1connect.NewJobServiceHandler(newFakeServer())
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	return server
}
