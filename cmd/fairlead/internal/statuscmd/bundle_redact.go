package statuscmd

import (
	"cmp"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// hiddenText is the placeholder that an error's pattern has for quoted text.
const hiddenText = "<text>"

// quotedText matches a string with Go's escapes, even if its end was cut off.
const quotedText = `"(?:\\.|[^"\\])*"?`

var (
	quotation = regexp.MustCompile(quotedText)
	freeField = regexp.MustCompile(`\b((?:display_name|description)=)` + quotedText)
	// A concurrency key can contain anything, so the rest of its sentence goes too.
	keyInSentence = regexp.MustCompile(`(for the concurrency key ).*`)
	// A change names an API key by its description.
	keyInChange = regexp.MustCompile(`\b(the key )(?:` + quotedText + `|\S+)`)
)

// redact removes the text that tenants and their handlers wrote from a response, because a bundle
// is sent to others. It keeps the ids of objects.
func redact(resp proto.Message) error {
	return protorange.Range(resp.ProtoReflect(), func(path protopath.Values) error {
		if m, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			redactFields(m.Interface())
		}
		return nil
	})
}

func redactFields(message proto.Message) {
	switch m := message.(type) {
	case *pb.FailureCount:
		m.Error = cmp.Or(m.Pattern, patternOf(m.Error))
	case *pb.RefusalCount:
		m.Message = patternOf(m.Message)
	case *pb.Problem:
		m.Summary, m.Detail = withoutKey(m.Summary), patternOf(withoutKey(m.Detail))
		for i, change := range m.Changes {
			m.Changes[i] = keyInChange.ReplaceAllString(change, "${1}"+hiddenText)
		}
	case *pb.RecentChange:
		m.Text = keyInChange.ReplaceAllString(m.Text, "${1}"+hiddenText)
	case *pb.ProblemSubject:
		m.Detail = patternOf(m.Detail)
	case *pb.Verdict: // it repeats the problems
		m.Headline, m.Lead = withoutKey(m.Headline), patternOf(withoutKey(m.Lead))
		for i, note := range m.Notes {
			m.Notes[i] = withoutKey(note)
		}
	case *pb.Obstacle:
		if cause.Named(m.Reason) == cause.ConcurrencyKey && m.Name != "" {
			m.Name = hiddenText
		}
	case *pb.TenantGroup:
		if m.ConcurrencyKey != "" {
			m.ConcurrencyKey = hiddenText
		}
	case *pb.Tenant:
		m.DisplayName = ""
	case *pb.AuditRecord:
		m.Detail = freeField.ReplaceAllString(m.Detail, "${1}"+hiddenText)
	}
}

func withoutKey(text string) string {
	return keyInSentence.ReplaceAllString(text, "${1}"+hiddenText+".")
}

// patternOf returns the pattern of a line that may quote an error or a request.
func patternOf(line string) string {
	// A shortened line may have lost the quote or the @ by which the pattern knows what to hide.
	if strings.Contains(line, "…") {
		return hiddenText
	}
	return cell.ErrorPattern(quotation.ReplaceAllString(line, hiddenText))
}
