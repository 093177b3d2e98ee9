package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
)

// An operation gives its jobs a payload type and default options.
func ExampleOperation_Job() {
	type Invoice struct{ Number int }
	export := client.Operation[Invoice, string]{Name: "invoice.export", Class: cell.ClassBatch}

	job := export.Job(Invoice{Number: 42}) // ready for Client.Submit

	invoice, err := client.Decode[Invoice](job.Payload)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Operation, job.Class, invoice.Number)
	// Output: invoice.export batch 42
}

// Use errors.Is to tell the kinds of failure apart.
func ExampleError() {
	_, err := client.New(client.Config{Addr: "ftp://jobs.example.com"})

	fmt.Println("invalid:", errors.Is(err, client.ErrInvalid))
	fmt.Println("limited:", errors.Is(err, client.ErrLimited))
	// Output:
	// invalid: true
	// limited: false
}

// An API key does not leak into logs.
func ExampleToken() {
	cfg := client.Config{Addr: "https://jobs.example.com", Token: "secret"}

	fmt.Println(cfg.Addr, cfg.Token)
	// Output: https://jobs.example.com ****
}

// Submitting twice with one idempotency key creates one job.
func ExampleClient_Submit() {
	server := client.StartExampleServer() // only in tests; a program uses client.ConfigFromEnv
	defer server.Close()

	c, err := client.New(client.Config{Addr: server.URL})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	for range 2 {
		submitted, err := c.Submit(context.Background(), client.Job{
			Operation:      "invoice.export",
			Payload:        client.Encode(map[string]int{"number": 42}),
			IdempotencyKey: "export-42",
		})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("duplicate:", submitted.Duplicate)
	}
	// Output:
	// duplicate: false
	// duplicate: true
}

// A nil error means that every job was accepted, even under a rate limit.
func ExampleClient_SubmitAll() {
	server := client.StartExampleServer() // only in tests; a program uses client.ConfigFromEnv
	defer server.Close()

	c, err := client.New(client.Config{Addr: server.URL})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	jobs := make([]client.Job, 100)
	for i := range jobs {
		jobs[i] = client.Job{Operation: "invoice.export", Payload: client.Encode(i)}
	}

	results, err := c.SubmitAll(context.Background(), jobs)
	if err != nil {
		log.Fatal(err) // each result's Err says whether its job was accepted
	}
	fmt.Println(len(results), "accepted")
	// Output: 100 accepted
}
