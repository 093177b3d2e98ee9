package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

const (
	// documentCount is large enough that a compressor rarely sees a document twice.
	documentCount = 1024
	// A document begins with a Unix time in nanoseconds, or with zeros.
	stampFormat        = `["%019d",`
	stampFrom, stampTo = 2, 21
)

// newDocuments returns different JSON documents of exactly size bytes, the same ones in every run.
func newDocuments(size int) [][]byte {
	random := rand.New(rand.NewPCG(1, 2))
	documents := make([][]byte, documentCount)
	for i := range documents {
		b := fmt.Appendf(nil, stampFormat, 0)
		for r := record(random); len(b)+len(r)+len(`""]`) <= size; r = record(random) {
			b = append(b, r...)
		}
		b = append(b, '"')
		for len(b) < size-len(`"]`) {
			b = append(b, byte('a'+random.IntN(26)))
		}
		documents[i] = append(b, `"]`...)
	}
	return documents
}

var vocabulary = strings.Fields(`account address after approved before café customer damaged
	delivery discount express invoice late monthly order parcel payment please receipt refund
	renewal replace shipped subscription the to trial upgrade urgent warehouse was with`)

// record returns an array element with identifiers, numbers and text, followed by a comma.
func record(random *rand.Rand) string {
	words := make([]string, 2+random.IntN(16))
	for i := range words {
		words[i] = vocabulary[random.IntN(len(vocabulary))]
	}
	return fmt.Sprintf(`{"id":"%016x","amount":%.2f,"paid":%t,"items":[%d,%d],"note":%q},`,
		random.Uint64(), 1000*random.Float64(), random.IntN(2) == 0,
		random.IntN(100_000), random.IntN(100_000), strings.Join(words, " "))
}

// payload returns one of the documents, stamped with a Unix time in nanoseconds unless that is 0.
func (o options) payload(sent int64) []byte {
	document := o.documents[rand.IntN(len(o.documents))]
	if sent != 0 {
		document = bytes.Clone(document)
		copy(document, fmt.Sprintf(stampFormat, sent))
	}
	return document
}

// payloads returns n different documents without a time.
func (o options) payloads(n int) [][]byte {
	return o.documents[rand.IntN(len(o.documents)-n):][:n]
}

// waited returns how long ago a payload was made, and false if it carries no time.
func waited(payload []byte) (time.Duration, bool) {
	sent, err := strconv.ParseInt(string(payload[stampFrom:stampTo]), 10, 64)
	return time.Since(time.Unix(0, sent)), err == nil && sent != 0
}
