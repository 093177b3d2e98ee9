package main

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestPayloadsAreVariedJSONOfTheGivenSize(t *testing.T) {
	for _, size := range []int{32, 200, 4096} {
		o := options{documents: newDocuments(size)}
		for sent := range int64(100) {
			p := o.payload(sent)
			if _, timed := waited(p); len(p) != size || !json.Valid(p) || timed != (sent != 0) {
				t.Fatalf("payload of %d bytes sent at %d: %s", size, sent, p)
			}
		}
		if two := o.payloads(2); bytes.Equal(two[0], two[1]) {
			t.Errorf("two payloads are both %s", two[0])
		}
	}
}
