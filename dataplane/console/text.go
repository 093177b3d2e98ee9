package console

import (
	"cmp"
	"fmt"
	"html/template"
	"iter"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
	"github.com/fairlead/fairlead/proto/problem"
)

// functions returns the template functions.
func functions() template.FuncMap {
	return template.FuncMap{
		"href": href, "text": typeset, "words": words, "date": date, "clock": clock,
		"duration": duration, "number": display.Number, "amount": amount, "size": size,
		"class": className, "short": shortID, "sentence": sentence, "join": strings.Join,
		"cut": display.Cut, "money": money, "shown": display.Block,
		"useBar": useBar, "loadBar": loadBar, "exactTime": exactTime, "label": asLabel,
		"traffic": trafficOf, "used": usedText, "migrationEvent": movestep.EventText,
		"title": problem.Title, "titles": problem.Titles, "failedAttempts": failedAttempts,
		"attempts": func(w *pb.WorkerStatus) int64 { return w.GetSucceeded() + w.GetFailed() },
		"failing":  func() string { return stateFailing },
		"link":     func(text, to string) link { return link{text, to} },
		"badge":    func(t tone, text string) badge { return badge{t, text} },
	}
}

// unbreakable matches a number with its unit, and a word with hyphens such as cell-a or --tenant.
var unbreakable = regexp.MustCompile(
	`\d[\d.,]* (%|(ms|s|min|h|d|B|[KMGT]iB)\b)( \d+ (s|min|h)\b)?|\w*(-+\w+)+`)

// typeset returns text as HTML in which lines break only where a reader expects it.
func typeset(text string) template.HTML {
	const unbrokenMax = 16 // anything longer has to break on a phone
	text = display.Block(text)
	var b strings.Builder
	from := 0
	for _, at := range unbreakable.FindAllStringIndex(text, -1) {
		if at[1]-at[0] <= unbrokenMax {
			b.WriteString(template.HTMLEscapeString(text[from:at[0]]))
			fmt.Fprintf(&b, `<span class="name">%s</span>`, template.HTMLEscapeString(text[at[0]:at[1]]))
			from = at[1]
		}
	}
	return template.HTML(b.String() + template.HTMLEscapeString(text[from:]))
}

// sentence makes a sentence of a message. A first word that is clearly a name keeps its case.
func sentence(text string) string {
	if text == "" {
		return ""
	}
	first, _, _ := strings.Cut(text, " ")
	if strings.Trim(first, "abcdefghijklmnopqrstuvwxyz") == "" {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	if strings.HasSuffix(text, "?") {
		return text
	}
	return strings.TrimSuffix(text, ".") + "."
}

// asLabel turns the rest of a sentence, such as "is paused", into a table's entry.
func asLabel(predicate string) string {
	return strings.TrimPrefix(strings.TrimPrefix(predicate, "is "), "was ")
}

func tenantOrAny(tenant string) string { return cmp.Or(tenant, "any tenant") }

// possessive returns "acme's", or "your" for the caller's own tenant.
func (c Caller) possessive(tenant string) string {
	switch {
	case c.Tenant != "":
		return "your"
	case tenant == "":
		return "all tenants'"
	}
	return tenant + "'s"
}

// noneText says that a tenant has no objects of a kind, or that no tenant has any.
func noneText(tenant, objects string) string {
	if tenant == "" {
		return "No tenant has " + objects + "."
	}
	return tenant + " has no " + objects + "."
}

// sorted ranges over a map in the order of its keys.
func sorted[V any](m map[string]V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			if !yield(key, m[key]) {
				return
			}
		}
	}
}

func words(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", " ")) }

func date(t *timestamppb.Timestamp) string { return t.AsTime().Format("2 Jan, 15:04") }

func exactTime(t *timestamppb.Timestamp) string { return t.AsTime().Format("2 Jan, 15:04:05") }

func clock(t *timestamppb.Timestamp) string { return t.AsTime().Format("15:04") }

func duration(d *durationpb.Duration) string { return display.Duration(d.AsDuration()) }

func enum(value fmt.Stringer, prefix string) string {
	return words(strings.TrimPrefix(value.String(), prefix))
}

func className(c pb.Class) string { return enum(c, "CLASS_") }

func jobs[N int | int64](n N) string { return display.Count(n, "job", "jobs") }

// amount rounds a measured quantity such as slots: only small ones keep a decimal.
func amount(x float64) string {
	if x >= 10 {
		return display.Number(int64(math.Round(x)))
	}
	return exact(math.Round(10*x) / 10)
}

func exact(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

// percent rounds down, so that a breached SLO never appears to meet its target.
func percent(part, all int64) string { return exact(float64(1000*part/max(1, all))/10) + " %" }

func size(bytes int64) string {
	x, units := float64(bytes), []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for x >= 1024 && len(units) > 1 {
		x, units = x/1024, units[1:]
	}
	return amount(x) + " " + units[0]
}

func money(micros int64) string {
	cents := (micros + 5_000) / 10_000
	return fmt.Sprintf("%s.%02d", display.Number(cents/100), cents%100)
}

// shortID returns the end of an id, because those made at the same time begin alike.
func shortID(id string) string { return "…" + id[max(0, len(id)-6):] }

// command returns a command line that can be pasted: the verb, then pairs of a flag and its value,
// without the empty values. The value of the flag "" is the command's argument.
func command(verb string, pairs ...string) string {
	var arguments []any
	for pair := range slices.Chunk(pairs, 2) {
		if pair[0] == "" {
			arguments = append(arguments, pair[1])
		} else {
			arguments = append(arguments, display.Flag(pair[0], pair[1]))
		}
	}
	return display.Command(verb, arguments...)
}
