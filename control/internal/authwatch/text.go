package authwatch

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// descriptionWidth limits a key's description in a sentence, as in fairlead key list.
const descriptionWidth = 40

func describeRejections(p *pb.Problem, k state.Key, r *rejections) {
	p.Summary = fmt.Sprintf("API key %s %s; %s rejected.", NameOf(k), r.text(),
		display.Count(r.calls, "call was", "calls were"))

	p.Detail = fmt.Sprintf("Create a new API key, and deploy it in place of %s.", k.ID)
	if r.work != 0 {
		p.Detail = fmt.Sprintf("Workers cannot get jobs with %s. Create a new API key, and "+
			"restart them with it.", k.ID)
	}

	if r.reason == scopeMissing {
		k.Permissions = slices.Concat(k.Permissions, r.needed())
	}
	p.Command = replacement(k)
}

func describeExpiry(p *pb.Problem, now cell.Instant, k state.Key, used cell.Instant) {
	p.Summary = fmt.Sprintf("API key %s expires in %s.", NameOf(k),
		display.Duration(k.Expires.Sub(now)))

	use := "No use of it is recorded."
	if used != 0 {
		use = "It was last used at " + timeText(used) + "."
	}
	p.Detail = fmt.Sprintf("Create and deploy a new API key, and then revoke %s. %s", k.ID, use)
	p.Command = replacement(k)
}

// text completes a sentence about the key.
func (r *rejections) text() string {
	switch r.reason {
	case expired:
		return "has expired"
	case revoked:
		return "was revoked"
	default:
		return "lacks the scope " + scopesText(r.needed())
	}
}

// needed returns the scopes that the rejected calls needed.
func (r *rejections) needed() (scopes []cell.Permission) {
	if r.submit != 0 {
		scopes = append(scopes, cell.PermissionSubmit)
	}
	if r.work != 0 {
		scopes = append(scopes, cell.PermissionWork)
	}
	return scopes
}

// NameOf returns a key's description, which people remember, or else its id.
func NameOf(k state.Key) string {
	switch name := display.Cut(k.Description, descriptionWidth); {
	case name == "":
		return string(k.ID)
	case cell.PlainID(name):
		return name
	default:
		return fmt.Sprintf("%q", name)
	}
}

// replacement returns the command that creates a platform key with the same rights as k.
func replacement(k state.Key) string {
	flags := []display.Option{display.Flag("scope", scopesText(k.Permissions))}
	for _, operation := range k.Operations {
		flags = append(flags, display.Flag("operation", operation))
	}
	return display.Command("key create", flags)
}

func scopesText(scopes []cell.Permission) string {
	distinct := slices.Compact(slices.Sorted(slices.Values(scopes)))
	return strings.Join(wire.Each(distinct, cell.Permission.String), ",")
}

func timeText(at cell.Instant) string { return at.Time().Format(time.RFC3339) }
