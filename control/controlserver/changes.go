package controlserver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/authwatch"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file remembers the latest changes for the status. The audit log cannot serve: it has no old
// values, and routine records can bury a change within seconds. Every replica notes the changes as
// it applies them, so they outlast an election. Snapshots do not have them.

// changesMax limits the remembered changes of one kind.
const changesMax = 100

// recentChanges holds the changes by kind, so that a large manifest cannot evict a pause. Each list
// has the oldest first. Generations share the lists' elements, which never change.
type recentChanges struct{ budgets, settings, pauses, keys, moves []change }

type change struct {
	time        cell.Instant
	tenant      cell.TenantID
	name, actor string
	deed        string // follows the actor in a sentence
}

// changeWriter notes the changes of one command.
type changeWriter struct {
	*recentChanges

	before, after state.View
	time          cell.Instant
	actor         string
}

// note adds the changes of a command that has taken effect.
func (r *recentChanges) note(c command.Command, before, after state.View) {
	w := changeWriter{r, before, after, command.Time(c), actorControl}
	if audited, ok := c.(command.Audited); ok {
		w.actor, c = audited.Actor, audited.Command
	}

	switch c := c.(type) {
	case command.Declare:
		w.declare(c)
	case command.UpdateTenant:
		w.tenant(c.Tenant)
	case command.UpdateOrganization:
		w.organization(c.Organization)
	case command.PauseTenant:
		w.pause("paused ", c.Tenant, c.Class, c.Operation)
	case command.ResumeTenant:
		if !c.AcceptOnly {
			w.pause("ended a pause of ", c.Tenant, c.Class, c.Operation)
		}
	case command.PauseOperation:
		w.pauseOperation("paused ", c.Operation)
	case command.ResumeOperation:
		w.pauseOperation("ended the pause of ", c.Operation)
	case command.HoldAll:
		w.add(&r.pauses, "", "", "put all work on hold")
	case command.ResumeAll:
		w.add(&r.pauses, "", "", "lifted the hold")
	case command.RevokeKey:
		key, _ := before.Key(c.Key)
		w.add(&r.keys, key.Tenant, string(c.Key), "revoked the key "+authwatch.NameOf(key))
	case command.StartMigration:
		w.add(&r.moves, c.Tenant, string(c.ID),
			fmt.Sprintf("began to move %s from %s to %s", c.Tenant, c.Source, c.Target))
	case command.AdvanceMigration:
		w.switchLanes(c.ID)
	}
}

func (w *changeWriter) add(list *[]change, tenant cell.TenantID, name, deed string) {
	*list = append(*list, change{w.time, tenant, name, w.actor, deed})
	*list = (*list)[max(0, len(*list)-changesMax):]
}

func (w *changeWriter) declare(c command.Declare) {
	for _, b := range c.Budgets {
		w.budget(b.ID)
	}
	for _, id := range c.DeleteBudgets {
		w.budget(id)
	}
	for _, m := range c.Tenants {
		w.tenant(cell.TenantID(m.ID))
	}
	for _, m := range c.Organizations {
		w.organization(cell.OrganizationID(m.ID))
	}

	for _, p := range c.Plans {
		if old, existed := w.before.Plan(p.ID); existed {
			w.compare("", "", "the plan "+string(p.ID), old.Policy, p.Policy)
		}
	}
}

func (w *changeWriter) budget(id cell.BudgetID) {
	old, existed := w.before.Budget(id)
	now, exists := w.after.Budget(id)

	var deed string
	switch {
	case old.Budget == now.Budget:
		return
	case !exists:
		deed = fmt.Sprintf("deleted the budget %s", id)
	case !existed:
		deed = fmt.Sprintf("created the budget %s with a limit of %s", id, now.Limit)
	case old.Limit.String() != now.Limit.String():
		deed = fmt.Sprintf("changed the budget %s from %s to %s", id, old.Limit, now.Limit)
	default:
		deed = fmt.Sprintf("changed the budget %s, but not its limit", id)
	}
	w.add(&w.budgets, "", string(id), deed)
}

func (w *changeWriter) tenant(id cell.TenantID) {
	if old, existed := w.before.Tenant(id); existed {
		now, _ := w.after.Tenant(id)
		w.compare(id, "", string(id), old.Policy, now.Policy)
	}
}

func (w *changeWriter) organization(id cell.OrganizationID) {
	if old, existed := w.before.Organization(id); existed {
		now, _ := w.after.Organization(id)
		w.compare("", problem.OrganizationSetting, "the organization "+string(id),
			old.Policy.Values(), now.Policy.Values())
	}
}

// compare adds a change for each setting that differs. prefix begins the names of the changes.
func (w *changeWriter) compare(
	tenant cell.TenantID, prefix, owner string, old, now tenancy.TenantPolicy,
) {
	for s := range old.Differences(now).Each() {
		w.add(&w.settings, tenant, prefix+s.String(),
			fmt.Sprintf("changed %s of %s from %s to %s", s, owner, s.Format(&old), s.Format(&now)))
	}
}

func (w *changeWriter) pause(verb string, id cell.TenantID, class cell.Class, op cell.Operation) {
	old, _ := w.before.Tenant(id)
	if now, _ := w.after.Tenant(id); old.Policy.Pauses == now.Policy.Pauses {
		return
	}

	jobs := "jobs of " + string(id)
	if op != "" {
		jobs = string(op) + " " + jobs
	}
	if class != 0 {
		jobs = class.String() + " " + jobs
	}
	w.add(&w.pauses, id, string(op), verb+"the "+jobs)
}

func (w *changeWriter) pauseOperation(verb string, op cell.Operation) {
	if w.before.PausedOperations() != w.after.PausedOperations() {
		w.add(&w.pauses, "", string(op), verb+string(op)+" for all tenants")
	}
}

func (w *changeWriter) switchLanes(id cell.MigrationID) {
	old, _ := w.before.Migration(id)
	now, exists := w.after.Migration(id)
	for _, class := range cell.Classes() {
		if owner := now.Owner(class); exists && owner != old.Owner(class) {
			w.add(&w.moves, now.Tenant, string(id),
				fmt.Sprintf("switched the %s jobs of %s to %s", class, now.Tenant, owner))
		}
	}
}

// messages returns the changes that are still recent, oldest first.
func (r *recentChanges) messages(now cell.Instant, view state.View) (all []*pb.RecentChange) {
	add := func(kind string, list []change) {
		for _, c := range list {
			if now.Sub(c.time) <= problem.ChangeWindow {
				all = append(all, &pb.RecentChange{
					Time: wire.Time(c.time), Kind: kind, Tenant: string(c.tenant), Name: c.name,
					Text: actorText(view, c.actor) + " " + c.deed,
				})
			}
		}
	}
	add(problem.BudgetChange, r.budgets)
	add(problem.SettingChange, r.settings)
	add(problem.PauseChange, r.pauses)
	add(problem.KeyChange, r.keys)
	add(problem.MoveChange, r.moves)

	slices.SortStableFunc(all, func(a, b *pb.RecentChange) int {
		return a.GetTime().AsTime().Compare(b.GetTime().AsTime())
	})
	return all
}

// actorText names an actor of the audit log, whose readers also see the keys' descriptions there.
func actorText(view state.View, actor string) string {
	if key, ok := view.Key(command.KeyID(actor)); ok {
		return "the key " + authwatch.NameOf(key)
	}
	names := map[string]string{actorControl: "the control plane", actorLocal: "the server"}
	return cmp.Or(names[actor], actor)
}
