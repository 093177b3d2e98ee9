package worker_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
)

// A handler gets its payload decoded. A program passes the registry to worker.New; Execute runs one
// job without a server.
func ExampleHandle() {
	type Invoice struct{ Number int }
	reg := worker.NewRegistry()
	worker.Handle(reg, "invoice.export", func(_ context.Context, job *worker.Job[Invoice]) error {
		fmt.Println("exporting invoice", job.Args.Number, "for", job.Tenant)
		return nil
	})

	worker.Execute(context.Background(), reg, &worker.Task{
		Tenant: "acme", Operation: "invoice.export", Payload: client.Encode(Invoice{Number: 42}),
	})
	// Output: exporting invoice 42 for acme
}

// A fatal error fails the job without further attempts.
func ExampleFatal() {
	reg := worker.NewRegistry()
	worker.Handle(reg, "email.send", func(context.Context, *worker.Job[string]) error {
		return worker.Fatal(errors.New("no such mailbox"))
	})

	task := &worker.Task{Operation: "email.send", Payload: client.Encode("nobody@example.com")}
	outcome := worker.Execute(context.Background(), reg, task)
	fmt.Printf("%s (fatal: %t)\n", outcome.Error, outcome.Fatal)
	// Output: no such mailbox (fatal: true)
}
