package main

import (
	"strings"
	"sync"
	"testing"
	"time"
)

// logWaiter is a log in which a test can wait for a word.
type logWaiter struct {
	found chan struct{}

	mu   sync.Mutex
	all  strings.Builder
	word string
}

func (l *logWaiter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all.Write(p)
	if l.word != "" && strings.Contains(l.all.String(), l.word) {
		l.word = ""
		l.found <- struct{}{}
	}
	return len(p), nil
}

// want sets the word that await waits for.
func (l *logWaiter) want(word string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.word = word
}

func (l *logWaiter) await(t *testing.T) {
	t.Helper()
	select {
	case <-l.found:
	case <-time.After(awaitMax):
		t.Error("timed out waiting for a message in the log: " + l.String())
	}
}

// String returns what was logged.
func (l *logWaiter) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.String()
}
