// Package manifest compares an operator's manifest with the control plane's state and computes the
// commands that apply it. Start at [Decide].
//
// It owns the table of object kinds, the diff, and the check of reservations against capacity. It
// has no side effects: it tries its commands on a copy of the state, so a dry run rejects the same
// manifests as a real run. After the commands are applied, the manifest has no diff.
package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
)

// Request is a manifest to apply.
type Request struct {
	Objects []policy.Object
	// Prune lists the kinds whose objects are deleted if the manifest omits them.
	Prune []string
}

// World holds the state that a request is evaluated against.
type World struct {
	View     state.View
	Now      cell.Instant
	Observed reconcile.Observed
	Config   reconcile.Config
	// OnlyCell is the cell of a single-process server. It is empty in a cluster.
	OnlyCell cell.ID
	// Capacity limits that cell's reservations, by Class.Index; 0 means no limit.
	Capacity [2]cell.Rate
}

// Outcome describes the effects of applying a request.
type Outcome struct {
	Changes   []Change
	Unchanged int
	// Affected counts the existing tenants whose policy changes.
	Affected int
	Warnings []string
	// Commands are to be proposed in this order.
	Commands []command.Declare
	// After is the resulting state, except that new tenants are still unplaced in it.
	After state.View
}

// decision is an Outcome under construction.
type decision struct {
	World
	Outcome
	whole  command.Declare
	named  map[name]*policy.Object
	faults []*document.Fault
	// defaultPlan is the default plan once the manifest is applied; empty for none.
	defaultPlan string
}

type name struct{ kind, id string }

// Decide computes the effects of applying the request. It returns a *[document.FaultsError] for
// invalid objects, or the rejection from the state or the capacity check.
func Decide(w World, r Request) (Outcome, error) {
	d := &decision{World: w, named: make(map[name]*policy.Object, len(r.Objects))}
	byKind := d.index(r.Objects)
	d.chooseDefault(byKind, slices.Contains(r.Prune, policy.KindPlan))
	for _, k := range kinds() {
		if k.name == policy.KindCell && w.OnlyCell != "" {
			byKind[k.name] = slices.DeleteFunc(byKind[k.name], d.isOtherCell)
		}
		for _, o := range byKind[k.name] {
			d.fault(o, d.compare(k, o))
		}
		if slices.Contains(r.Prune, k.name) {
			d.prune(k)
		}
	}

	if len(d.faults) > 0 {
		return Outcome{}, &document.FaultsError{Faults: d.faults}
	}

	d.After = w.View
	if len(d.Changes) == 0 {
		return d.Outcome, nil
	}

	d.split()
	if err := d.try(); err != nil {
		return Outcome{}, err
	}
	if err := d.checkCapacity(); err != nil {
		return Outcome{}, err
	}

	d.place()
	d.warnOfMissingAgents()
	return d.Outcome, nil
}

func (d *decision) index(objects []policy.Object) map[string][]*policy.Object {
	byKind := make(map[string][]*policy.Object)
	for _, o := range objects {
		id, err := policy.ParseID(o.Kind, o.ID)
		if other := d.named[name{o.Kind, id}]; other != nil {
			err = fmt.Errorf("it is also defined at %s:%d: define it once", other.File, other.Line)
		}
		if _, ok := kindNamed(o.Kind); !ok {
			err = errors.New("this release does not support that kind: remove it")
		}

		d.fault(&o, err)
		if err == nil {
			o.ID = id
			d.named[name{o.Kind, id}], byKind[o.Kind] = &o, append(byKind[o.Kind], &o)
		}
	}
	return byKind
}

func (d *decision) fault(o *policy.Object, err error) {
	if err == nil {
		return
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		d.faults = append(d.faults, &document.Fault{
			File: o.File, Line: o.Line,
			Problem: fmt.Sprintf("%.40s %.140s: %s", o.Kind, o.ID, line),
		})
	}
}

func (d *decision) warnf(format string, args ...any) {
	d.Warnings = append(d.Warnings, fmt.Sprintf(format, args...))
}

// isOtherCell lets a cluster's manifest be tried on a development server.
func (d *decision) isOtherCell(o *policy.Object) bool {
	other := o.ID != string(d.OnlyCell)
	if other {
		d.warnf("cell %s is ignored: this server has only the cell %s", o.ID, d.OnlyCell)
	}
	return other
}

// warnOfMissingAgents names the new cells that cannot form yet.
func (d *decision) warnOfMissingAgents() {
	for _, c := range d.whole.NewCells {
		missing := d.Observed.MissingAgents(d.View, c.Cell, c.Replicas, d.Now, d.Config)
		if missing > 0 && c.Replicas > 1 {
			d.warnf("cell %s lacks %d of its %d agents, and takes no tenants until they run; for "+
				"one replica, write replicas: 1, and delete the cell first if it exists",
				c.Cell, missing, c.Replicas)
		}
	}
}

// compare adds the object to the command if it differs from the current state.
func (d *decision) compare(k kind, o *policy.Object) error {
	in := &input{id: o.ID, fields: make(fields), now: d.Now, defaultPlan: d.defaultPlan}
	before, exists := k.current(d.View, o.ID)
	in.before = before
	maps.Copy(in.fields, o.Fields)
	after, add := k.read(in)
	if in.err != nil {
		return in.err
	}

	err := errors.Join(d.refer(policy.KindPlan, after), d.refer(policy.KindOrganization, after))
	change := Change{Create, k.name, o.ID, difference(before, after)}
	if exists {
		change.Action = Update
	}

	if exists && len(change.Fields) == 0 {
		d.Unchanged++
		return err
	}

	d.Changes = append(d.Changes, change)
	add(&d.whole)
	return err
}

// refer checks that the object named in the field f[kind] will exist.
func (d *decision) refer(kind string, f fields) error {
	id := f[kind]
	if id == "" || d.named[name{kind, id}] != nil {
		return nil
	}
	k, _ := kindNamed(kind)
	if _, ok := k.current(d.View, id); ok {
		return nil
	}
	return fmt.Errorf("%s %.140q does not exist: check the id, or add it to %ss", kind, id, kind)
}

// chooseDefault sets defaultPlan. The stored default stays, unless the manifest replaces, redefines
// or prunes it.
func (d *decision) chooseDefault(byKind map[string][]*policy.Object, prunes bool) {
	for _, o := range byKind[policy.KindPlan] {
		if o.Fields[policy.FieldDefault] != "true" {
			continue
		}
		if d.defaultPlan != "" {
			d.fault(o,
				fmt.Errorf("plan %s is also marked as the default: choose one", d.defaultPlan))
		}
		d.defaultPlan = o.ID
	}

	old, ok := d.View.DefaultPlan()
	switch id := string(old.ID); {
	case !ok || d.defaultPlan == id:
	case d.defaultPlan != "":
		except := ""
		if len(byKind[policy.KindTenant]) > 0 {
			except = ", unless the manifest lists them without a plan"
		}
		d.warnf("plan %s replaces %s as the default; existing tenants keep theirs%s",
			d.defaultPlan, id, except)
	case !prunes && d.named[name{policy.KindPlan, id}] == nil:
		d.defaultPlan = id
	}
}

func (d *decision) prune(k kind) {
	var kept []string
	for _, id := range k.ids(d.View) {
		switch {
		case d.named[name{k.name, id}] != nil:
		case k.name == policy.KindCell && id == string(d.OnlyCell):
		case k.remove == nil:
			kept = append(kept, id)
		default:
			k.remove(&d.whole, id)
			d.Changes = append(d.Changes, Change{Action: Delete, Kind: k.name, ID: id})
		}
	}

	if len(kept) > 0 {
		d.warnf("%ss are never deleted; these are not in the manifest and were kept: %s",
			k.name, some(kept))
	}
}

// some names the first few of a list.
func some(ids []string) string {
	const shown = 5
	if len(ids) <= shown {
		return strings.Join(ids, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(ids[:shown], ", "), len(ids)-shown)
}

// try applies the commands to a copy of the state.
func (d *decision) try() error {
	affected := make(map[cell.TenantID]bool)
	for _, c := range d.Commands {
		var r state.Result
		d.After, r = d.After.Try(c)
		if e, ok := errors.AsType[*state.ObjectError](r.Refused); ok {
			unnamed := &policy.Object{Kind: string(e.Kind), ID: e.ID}
			d.fault(cmp.Or(d.named[name{string(e.Kind), e.ID}], unnamed), e.Err)
			return &document.FaultsError{Faults: d.faults}
		}

		if r.Refused != nil {
			return r.Refused
		}

		for _, id := range r.Declared.Tenants {
			affected[id] = true
		}
	}

	d.Affected = len(affected) - (d.After.TenantsLen() - d.View.TenantsLen())
	return nil
}
