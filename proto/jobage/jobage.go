// Package jobage tells a cell how long the jobs of a submission have been on their way, so that an
// SLO report can count an outage that the caller's retries have hidden.
//
// The ages are headers, because they differ in each try of the same job, and because a server
// rejects a JSON field that it does not know. They are durations, so clocks need not agree.
package jobage

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
)

const (
	// Header has the milliseconds since the application asked to submit each job: one number for
	// all jobs of the request, or one for each, separated by commas.
	Header = "Fairlead-Age-Ms"
	// HeaderHeld has the milliseconds for which a gateway has held the request since.
	HeaderHeld = "Fairlead-Held-Ms"

	// Min is the age below which nothing is sent, so that an ordinary first try has no header.
	Min = 250 * time.Millisecond
	// Max is the longest SLO. A greater age counts as Max.
	Max = 24 * time.Hour
)

// Encode returns the value of [Header] or [HeaderHeld], or "" if no age reaches [Min].
func Encode(ages ...time.Duration) string {
	if len(ages) == 0 || slices.Max(ages) < Min {
		return ""
	}

	texts := make([]string, len(ages))
	for i, age := range ages {
		texts[i] = strconv.FormatInt(max(0, age).Milliseconds(), 10)
	}
	if !slices.ContainsFunc(texts, func(text string) bool { return text != texts[0] }) {
		return texts[0]
	}
	return strings.Join(texts, ",")
}

// Attach returns the context for one try of a generated client's call.
func Attach(ctx context.Context, ages ...time.Duration) context.Context {
	value := Encode(ages...)
	if value == "" {
		return ctx
	}

	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(Header, value)
	return ctx
}

// Decode returns the age of each job from the named header, or nil if there is none. Its error is a
// *[cell.FieldError].
func Decode(h http.Header, name string, jobs int) ([]time.Duration, error) {
	const remedy = "give whole milliseconds: one number, or one for each job, separated by commas"

	value := h.Get(name)
	if value == "" {
		return nil, nil
	}
	if n := strings.Count(value, ",") + 1; n != 1 && n != jobs {
		return nil, cell.Invalidf(name, remedy, "has %d numbers for %d jobs", n, jobs)
	}

	var ages []time.Duration
	for text := range strings.SplitSeq(value, ",") {
		millis, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
		if err != nil || millis < 0 {
			return nil, cell.Invalidf(name, remedy, "has %.40q", text)
		}
		ages = append(ages, time.Duration(min(millis, Max.Milliseconds()))*time.Millisecond)
	}
	return slices.Repeat(ages, jobs/len(ages)), nil
}
