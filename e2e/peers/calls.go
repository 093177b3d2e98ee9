package main

import (
	"context"
	"errors"
	"net/http"
	"os"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/gateway"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// calls submits each job by a call of its own, to Fairlead or to the echo.
type calls struct {
	jobs fairleadv1connect.JobServiceClient
}

func dialCalls(s *server, cfg client.Config) (queue, error) {
	cfg.Protocol = client.ProtocolHTTP2
	conn, err := client.Dial(cfg)
	if err != nil {
		return nil, err
	}
	s.onClose(conn.Close)
	return calls{fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)}, nil
}

func (c calls) submit(ctx context.Context, _ sender, payloads ...[]byte) error {
	for _, p := range payloads {
		_, err := c.jobs.Submit(ctx, &fairleadv1.SubmitRequest{Job: &fairleadv1.JobSpec{
			Operation: operation, IdempotencyKey: client.NewIdempotencyKey(),
			Payload: &fairleadv1.Payload{Body: &fairleadv1.Payload_Json{Json: string(p)}},
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

func (calls) work(context.Context, int, func([]byte)) error { return errors.ErrUnsupported }

// echoEnv makes this program serve the echo at the address in it.
const echoEnv = "FAIRLEAD_PEERS_ECHO"

func startEcho(ctx context.Context, s *server) (queue, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// With its tiny heap the echo would otherwise collect garbage far more often than a cell.
	s.env = []string{echoEnv + "=" + s.addr(), "GOGC=1000"}
	if err := s.start(ctx, s.command(ctx, self), nil); err != nil {
		return nil, err
	}
	return dialCalls(s, client.Config{Addr: s.addr(), Token: "unused"})
}

// echo answers at once, through the same HTTP server as Fairlead.
type echo struct {
	fairleadv1connect.UnimplementedJobServiceHandler
}

// Submit implements fairleadv1connect.JobServiceHandler.
func (echo) Submit(context.Context, *fairleadv1.SubmitRequest) (*fairleadv1.SubmitResponse, error) {
	return &fairleadv1.SubmitResponse{JobId: "job_0190a0e0-0000-7000-8000-000000000000"}, nil
}

func serveEcho(addr string) error {
	mux := http.NewServeMux()
	mux.Handle(fairleadv1connect.NewJobServiceHandler(echo{}, gateway.HandlerOptions()...))
	s := gateway.Server(mux)
	s.Addr = addr
	return s.ListenAndServe()
}
