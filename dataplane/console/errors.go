package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func reject(code connect.Code, why string) error { return connect.NewError(code, errors.New(why)) }

func invalid(why string) error { return reject(connect.CodeInvalidArgument, why) }

func missingPage(context.Context, *visit) (*page, error) {
	return nil, reject(connect.CodeNotFound, "the console has no page at this address")
}

// errorPage shows an error. The API worded it for this caller, so it leaks nothing.
func errorPage(err error) *page {
	code := connect.CodeOf(err)
	if _, ok := errors.AsType[*cell.FieldError](err); ok {
		code = connect.CodeInvalidArgument
	}

	p := &page{Lead: reason(err), Buttons: []link{{"Go to the overview", Prefix}}}
	switch code { //nolint:exhaustive // the other codes are server errors
	case connect.CodeInvalidArgument, connect.CodeOutOfRange:
		p.status, p.Headline = http.StatusBadRequest, "Invalid input."
	case connect.CodeUnauthenticated:
		p.status, p.Headline = http.StatusUnauthorized, "Your session has ended."
		p.Buttons = []link{{"Sign in", href("signin")}}
	case connect.CodePermissionDenied:
		p.status, p.Headline = http.StatusForbidden, "You are not allowed to use this page."
	case connect.CodeNotFound:
		p.status, p.Headline = http.StatusNotFound, "Not found."
	case connect.CodeFailedPrecondition, connect.CodeAborted, connect.CodeAlreadyExists:
		p.status, p.Headline = http.StatusConflict, "That is not possible right now."
	case connect.CodeResourceExhausted:
		p.status, p.Headline, p.Live = http.StatusTooManyRequests, "A limit was reached.", true
	default:
		p.status, p.Headline, p.Live = http.StatusServiceUnavailable, "Fairlead did not respond.", true
	}

	p.Title, p.Unnamed = http.StatusText(p.status), true
	p.Tone, p.Mark = toneBad, "Error "+strconv.Itoa(p.status)
	return p
}

// reason returns an error as a sentence.
func reason(err error) string {
	if connect.CodeOf(err) == connect.CodeDeadlineExceeded {
		return "The request timed out."
	}
	if e, ok := errors.AsType[*connect.Error](err); ok {
		// The console has sent that header, not its visitor.
		message := strings.TrimSuffix(e.Message(), " (the header Fairlead-Tenant names it)")
		return sentence(strings.Replace(message, "the header Fairlead-Tenant", "the request", 1))
	}
	return sentence(err.Error())
}

// missing notes that a part of the page is unknown, if err says so.
func (s *summary) missing(what string, err error) {
	if err != nil {
		s.Gaps = append(s.Gaps, "Unknown: "+what+". "+reason(err))
	}
}

// unanswered notes that a page lacks the data of a cell, or of a tenant in it.
func (s *summary) unanswered(name, why string) {
	gap := "This page lacks the data of " + name + ": " + cmp.Or(why, "it did not answer") + "."
	if !slices.Contains(s.Gaps, gap) {
		s.Gaps = append(s.Gaps, gap)
	}
}

func (s *summary) silentCells(names []string) {
	for _, name := range names {
		s.unanswered(name, "")
	}
}

func (s *summary) addGaps(gaps []*pb.SearchGap) {
	for _, g := range gaps {
		s.unanswered(gapName(g), g.GetProblem())
	}
}

func gapName(g *pb.SearchGap) string {
	if g.GetTenant() != "" {
		return g.GetTenant() + " in " + g.GetCell()
	}
	return g.GetCell()
}

// gapNames names the first gaps. A notice has to fit in a cookie.
func gapNames(gaps []*pb.SearchGap) string {
	const namesMax = 3
	var names []string
	for _, g := range gaps[:min(namesMax, len(gaps))] {
		names = append(names, gapName(g))
	}
	if len(gaps) > namesMax {
		names = append(names, "and "+display.Number(int64(len(gaps)-namesMax))+" more")
	}
	return strings.Join(names, ", ")
}
