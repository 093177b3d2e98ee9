package command

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/internal/orgshare"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// corpus has an example of every command format that a release has written. Never remove one.
func corpus() map[string]Command {
	all := clusterCorpus()
	maps.Copy(all, migrationCorpus())
	maps.Copy(all, declareCorpus())
	maps.Copy(all, map[string]Command{
		"create-tenant": CreateTenant{
			Tenant: "acme", DisplayName: "Acme é", Time: 1_700_000_000_000_000_001,
			Values: tenancy.TenantPolicy{
				Weight: 2500, BacklogJobsMax: 1000, BacklogBytesMax: 1 << 40,
			},
		},
		"recover": Recover{
			Generation: 1, Raise: 2, Finish: true, Answered: []cell.ID{"a", "b"}, Time: 3,
			Corrections: []Correction{
				{
					Tenant: "acme", Homes: [2]cell.ID{"a", "b"}, Groups: [2]uint64{4, 5}, Epoch: 6,
					DataKey: "m.k", Move: cell.Move{Migration: "mig-1", Attempt: 7},
					Moved: cell.ClassBatch,
				},
				{
					Tenant: "late", Kind: CorrectHold,
					Hold: Hold{
						Reason: HoldUnknown, Cells: []cell.ID{"a"}, Jobs: 8, Organization: "org",
					},
				},
			},
		},
		"resolve-hold": ResolveHold{
			Tenant: CreateTenant{Tenant: "late", Time: 1}, Reason: HoldUnknown, Delete: true,
		},
		"create-tenant-least": CreateTenant{Tenant: "a", Time: 1},
		"update-tenant": UpdateTenant{
			Tenant: "acme", DisplayName: new("x"), Time: 4,
			Set: 1<<tenancy.SettingWeight | 1<<tenancy.SettingBacklogJobsMax |
				1<<tenancy.SettingBacklogBytesMax,
			Values: tenancy.TenantPolicy{Weight: 1, BacklogJobsMax: 2, BacklogBytesMax: 3},
		},
		"update-tenant-to-zero": UpdateTenant{
			Tenant: "acme", DisplayName: new(""), Time: 4,
			Set: 1<<tenancy.SettingWeight | 1<<tenancy.SettingBacklogJobsMax |
				1<<tenancy.SettingBacklogBytesMax,
			Values: tenancy.TenantPolicy{Weight: 0, BacklogJobsMax: 0, BacklogBytesMax: 0},
		},
		"create-tenant-terms": CreateTenant{
			Tenant: "acme", Time: 4,
			Values: tenancy.TenantPolicy{
				Weight: 1000,
				Terms: tenancy.TermValues{
					tenancy.TermKeysMax - 1: 7, tenancy.TermDecodingBytesMax - 1: 1 << 40,
				}.Terms(),
			},
		},
		"update-tenant-terms": UpdateTenant{
			Tenant: "acme", Terms: tenancy.TermChanges{
				tenancy.TermKeysMax - 1:     new(int64(0)),
				tenancy.TermRequestRate - 1: new(int64(300)),
			}, Time: 4,
		},
		"create-tenant-first-use": CreateTenant{
			Tenant: "a", FirstUse: FirstUse{Key: "key_1", TenantsMax: 2}, Time: 1,
		},
		"create-organization-prefix": CreateOrganization{
			Organization: "a", TenantPrefix: "a-", Time: 1,
		},
		"update-organization-prefix": UpdateOrganization{
			Organization: "a", TenantPrefix: new(""), Time: 1,
		},
		"set-autopilot": SetAutopilot{Mode: AutopilotOn, Time: 5},
		"release-spare": ReleaseSpare{
			Cell: "spare", Tenant: "acme", Why: "it has left", Time: 5,
		},
		"divide-organizations": DivideOrganizations{Time: 5, Divisions: []OrganizationDivision{
			{Organization: "group", Expect: 3, Division: orgshare.First(
				tenancy.OrganizationPolicy{Limit: 8, Reservation: [2]cell.Rate{2, 4}},
				[]cell.ID{"a", "b"})},
		}},
		"reset-quota-of-a-budget": ResetQuota{Tenant: "acme", Time: 4, Budget: "llm"},
		"reset-quota": ResetQuota{
			Tenant: "acme", Time: 4,
			Filter: tenancy.QuotaFilter{
				Unit: tenancy.QuotaJobs, Per: tenancy.PeriodDay,
				Operation: new(cell.Operation("export")),
			},
		},
		"pause-tenant": PauseTenant{
			Tenant: "acme", Class: cell.ClassBatch, Operation: "invoice.export",
			Refuse: true, Time: 4,
		},
		"pause-operation":    PauseOperation{Operation: "invoice.export", Time: 4},
		"resume-operation":   ResumeOperation{Operation: "invoice.export", Time: 4},
		"hold-all":           HoldAll{Time: 4},
		"resume-all":         ResumeAll{Time: 4},
		"resume-tenant-hold": ResumeTenant{Tenant: "acme", HoldOnly: true, Time: 4},
		"restored-hold":      Restored{Time: 4, HoldBackups: true},
		"assign-restored":    Assign{Tenant: "acme", Cell: "cell-a", Time: 4, Saved: 3},
		"pause-tenant-least": PauseTenant{Tenant: "a", Time: 1},
		"resume-tenant": ResumeTenant{
			Tenant: "acme", Class: cell.ClassBatch, Operation: "invoice.export", AcceptOnly: true,
			All: true, Time: 4,
		},
		"resume-tenant-least": ResumeTenant{Tenant: "a", Time: 1},
		"update-tenant-one": UpdateTenant{
			Tenant: "acme", Time: 4, Set: 1 << tenancy.SettingWeight,
			Values: tenancy.TenantPolicy{Weight: 7},
		},
		"create-tenant-settings": CreateTenant{
			Tenant: "acme", Organization: "group", Time: 6,
			Values: tenancy.TenantPolicy{
				Weight: 1000, Reservation: [2]cell.Rate{1, 3_600_000_000}, Limit: cell.RateMax,
				Credit: tenancy.Credit{Max: 180_000_000_000, Refill: 2, Extra: 3}, RunningMax: 4,
				Starts: tenancy.StartRate{Jobs: 5, Per: 2 * time.Minute},
			},
		},
		"update-tenant-settings": UpdateTenant{
			Tenant: "acme", Organization: new(cell.OrganizationID("group")), Time: 9,
			Set: 1<<tenancy.SettingReservationInteractive | 1<<tenancy.SettingReservationBatch |
				1<<tenancy.SettingLimit | 1<<tenancy.SettingCredit |
				1<<tenancy.SettingRunningMax | 1<<tenancy.SettingStarts,
			Values: tenancy.TenantPolicy{
				Reservation: [2]cell.Rate{1, 2}, Limit: 3,
				Credit: tenancy.Credit{Max: 4, Refill: 5, Extra: 6}, RunningMax: 7,
				Starts: tenancy.StartRate{Jobs: 8, Per: time.Second},
			},
		},
		"update-tenant-settings-to-zero": UpdateTenant{
			Tenant: "acme", Organization: new(cell.OrganizationID("")), Time: 9,
			Set: 1<<tenancy.SettingReservationInteractive | 1<<tenancy.SettingReservationBatch |
				1<<tenancy.SettingLimit | 1<<tenancy.SettingCredit |
				1<<tenancy.SettingRunningMax | 1<<tenancy.SettingStarts,
			Values: tenancy.TenantPolicy{
				Reservation: [2]cell.Rate{0, 0}, Limit: 0, Credit: tenancy.Credit{}, RunningMax: 0,
				Starts: tenancy.StartRate{},
			},
		},
		"update-tenant-one-setting": UpdateTenant{
			Tenant: "acme", Time: 9, Set: 1 << tenancy.SettingReservationBatch,
			Values: tenancy.TenantPolicy{Reservation: [2]cell.Rate{0, 2}},
		},
		"create-organization": CreateOrganization{
			Organization: "group", DisplayName: "The group", Weight: 2500,
			Reservation: [2]cell.Rate{1, 2}, Limit: 4, Time: 5,
		},
		"delete-organization":       DeleteOrganization{Organization: "group", Time: 5},
		"create-organization-least": CreateOrganization{Organization: "g", Time: 1},
		"update-organization": UpdateOrganization{
			Organization: "group", DisplayName: new("x"), Weight: new(cell.Weight(1)),
			Reservation: [2]*cell.Rate{new(cell.Rate(0)), new(cell.Rate(2))},
			Limit:       new(cell.Rate(3)), Time: 4,
		},
		"update-organization-to-zero": UpdateOrganization{
			Organization: "group", DisplayName: new(""), Weight: new(cell.Weight(0)),
			Reservation: [2]*cell.Rate{new(cell.Rate(0)), new(cell.Rate(0))},
			Limit:       new(cell.Rate(0)), Time: 4,
		},
		"create-tenant-capacity": CreateTenant{Tenant: "a", Time: 1, Capacity: [2]cell.Rate{2, 3}},
		"update-tenant-capacity": UpdateTenant{
			Tenant: "a", Time: 1, Capacity: [2]cell.Rate{2, 3}, Set: 1 << tenancy.SettingLimit,
			Values: tenancy.TenantPolicy{Limit: 1},
		},
		"create-organization-capacity": CreateOrganization{
			Organization: "g", Time: 1, Capacity: [2]cell.Rate{2, 3},
		},
		"update-organization-capacity": UpdateOrganization{
			Organization: "g", Limit: new(cell.Rate(1)), Time: 1, Capacity: [2]cell.Rate{2, 3},
		},
		"create-key": CreateKey{
			Key: "key_1", Tenant: "acme", Permissions: []cell.Permission{1, 2, 3},
			Description: "ci", Operations: []cell.Operation{"a.b", "c"},
			Hash: [32]byte{0: 1, 31: 255}, Time: 5, Expires: 6,
		},
		"create-key-platform": CreateKey{Key: "key_2", Permissions: []cell.Permission{5}, Time: 5},
		"create-key-organization": CreateKey{
			Key: "key_3", Organization: "org/größe", Permissions: []cell.Permission{1, 2}, Time: 5,
		},
		"set-data-keys": SetDataKeys{Keys: []DataKeyChange{{"acme", 3, "a.b", "c.d"}}, Time: 7},
		"delete-tenant": DeleteTenant{Tenant: "acme", Created: 3, Time: 7},
		"advance-deletion": AdvanceDeletion{Tenant: "acme", Epoch: 18, Time: 9, Erasure: Erasure{
			Cell: "eu", Stage: StagePurged, Expected: true, Jobs: 1, Keys: 2, Objects: 3, Bytes: 4,
			Index:  5,
			Closed: 7, Purged: 8, Replicas: []AgentName{"eu-1"}, Former: []AgentName{"eu-0"},
		}},
		"record-key-use": RecordKeyUse{Uses: []KeyUse{{"key_1", 3}, {"key_2", 4}}, Time: 5},
		"record-access": RecordAccess{
			Tenant: "auth0|5f7c", Calls: []Calls{{"CancelJob", 1}, {"GetJob", 30}}, Time: 7,
		},
		"revoke-key": RevokeKey{Key: "key_1", Time: 9},
	})
	return all
}

// Existing logs contain the bytes in testdata. They must always decode to the same command, and the
// current format must encode to the same bytes.
func TestGolden(t *testing.T) {
	path := filepath.Join("testdata", "golden.txt")
	golden := map[string]string{}
	if text, err := os.ReadFile(path); err == nil {
		for line := range strings.Lines(string(text)) {
			name, data, _ := strings.Cut(strings.TrimSpace(line), " ")
			golden[name] = data
		}
	}
	added := false
	for name, c := range corpus() {
		data, ok := golden[name]
		if !ok && testenv.Rewrite() {
			data, added = hex.EncodeToString(Encode(c)), true
			golden[name] = data
		}
		bytes, err := hex.DecodeString(data)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Decode(bytes)
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%s decodes to %+v, %v; want %+v", name, got, err, c)
		}
		if got := hex.EncodeToString(Encode(c)); got != data {
			t.Errorf("%s is written as\n%s, want\n%s", name, got, data)
		}
	}
	for name := range golden {
		if corpus()[name] == nil {
			t.Errorf("%s has golden bytes but is not in the corpus", name)
		}
	}
	if !added {
		return
	}
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	w := bufio.NewWriter(f)
	for _, name := range slices.Sorted(maps.Keys(golden)) {
		fmt.Fprintln(w, name, golden[name])
	}
	if err := errors.Join(w.Flush(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// anyCommand draws a command, which may be invalid.
func anyCommand(t *rapid.T) Command {
	str := rapid.OneOf(rapid.String(), rapid.StringMatching(`[a-z][a-z0-9._:-]{0,10}`))
	num := rapid.OneOf(rapid.Int64(), rapid.Int64Range(0, 10))
	at := cell.Instant(num.Draw(t, "time"))
	tenant := cell.TenantID(str.Draw(t, "tenant"))
	capacity := [2]cell.Rate{cell.Rate(num.Draw(t, "capacity")), cell.Rate(num.Draw(t, "capacity"))}
	rate := func(name string) cell.Rate { return cell.Rate(num.Draw(t, name)) }
	organization := cell.OrganizationID(str.Draw(t, "organization"))
	switch rapid.IntRange(0, 5).Draw(t, "type") {
	case 0:
		return CreateTenant{
			Tenant: tenant, DisplayName: str.Draw(t, "name"), Time: at,
			Organization: organization, Capacity: capacity,
			Values: tenancy.TenantPolicy{
				Weight: cell.Weight(num.Draw(t, "weight")), BacklogJobsMax: num.Draw(t, "jobs"),
				BacklogBytesMax: num.Draw(t, "bytes"),
				Reservation:     [2]cell.Rate{rate("interactive"), rate("batch")},
				Limit:           rate("limit"),
				Credit: tenancy.Credit{
					Max: cell.Cost(num.Draw(t, "max")), Refill: rate("refill"),
					Extra: rate("extra"),
				},
				RunningMax: num.Draw(t, "running"),
				Starts: tenancy.StartRate{
					Jobs: num.Draw(t, "starts"), Per: time.Duration(num.Draw(t, "per")),
				},
			},
		}
	case 1:
		c := UpdateTenant{
			Tenant: tenant, Time: at, DisplayName: maybe(t, str), Capacity: capacity,
			Organization: maybe(t, rapid.Just(organization)),
			Set:          tenancy.Settings(rapid.Uint16().Draw(t, "set")) & storedSettings(),
		}
		c.Values = c.Values.Inherit(new(rapid.Make[tenancy.TenantPolicy]().Draw(t, "values")),
			^c.Set)
		return c
	case 4:
		return CreateOrganization{
			Organization: organization, DisplayName: str.Draw(t, "name"),
			Weight:      cell.Weight(num.Draw(t, "weight")),
			Reservation: [2]cell.Rate{rate("interactive"), rate("batch")}, Limit: rate("limit"),
			Time: at, Capacity: capacity,
		}
	case 5:
		return UpdateOrganization{
			Organization: organization, Time: at, DisplayName: maybe(t, str),
			Weight: maybe(t, rapid.Just(cell.Weight(num.Draw(t, "weight")))),
			Reservation: [2]*cell.Rate{
				maybe(t, rapid.Just(rate("interactive"))), maybe(t, rapid.Just(rate("batch"))),
			},
			Limit: maybe(t, rapid.Just(rate("limit"))), Capacity: capacity,
		}
	case 2:
		c := CreateKey{
			Key: KeyID(str.Draw(t, "key")), Tenant: tenant, Description: str.Draw(t, "description"),
			Time: at, Expires: cell.Instant(num.Draw(t, "expires")), Organization: organization,
		}
		for range rapid.IntRange(0, 3).Draw(t, "permissions") {
			c.Permissions = append(c.Permissions,
				cell.Permission(rapid.Uint8().Draw(t, "permission")))
		}
		for range rapid.IntRange(0, 3).Draw(t, "operations") {
			c.Operations = append(c.Operations, cell.Operation(str.Draw(t, "operation")))
		}
		copy(c.Hash[:], rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "hash"))
		return c
	default:
		return RevokeKey{KeyID(str.Draw(t, "key")), at}
	}
}

// maybe draws a value or nil.
func maybe[T any](t *rapid.T, of *rapid.Generator[T]) *T {
	return rapid.Ptr(of, true).Draw(t, "maybe")
}

func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := rapid.OneOf(rapid.Custom(anyCommand), rapid.Custom(anyMigrationCommand)).Draw(t,
			"command")
		data := Encode(c)
		got, err := Decode(data)
		if err != nil || !reflect.DeepEqual(got, c) {
			t.Fatalf("%+v becomes %+v, %v", c, got, err)
		}
		for i := range data { // the command must not alias the input
			data[i] = 0xff
		}
		if !reflect.DeepEqual(got, c) || TypeOf(got) != TypeOf(c) || got.at() != c.at() {
			t.Fatal("the decoded command aliases its input")
		}
		_ = Check(c) // it may fail, but must not panic
	})
}

// Decode distinguishes a later release's command from malformed bytes, and reports whether it may
// be skipped.
func TestDecodeRejects(t *testing.T) {
	body := bodyOf[CreateKey, *CreateKey]{}.encode(corpus()["create-key"])
	later := appendVarint(slices.Clone(body), 99, 1)
	wrongType := protowire.AppendFixed64(protowire.AppendTag(nil, 6, protowire.Fixed64Type), 1)
	encode := encodeEnvelope
	cases := map[string]struct {
		data []byte
		want error
	}{
		"later type": {
			encode(envelope{typ: 999, version: 1, body: body}),
			&UnknownError{Type: 999, Version: 1},
		},
		"later type, ignorable": {
			encode(envelope{typ: 999, version: 1, ignore: true}),
			&UnknownError{Type: 999, Version: 1, Ignore: true},
		},
		"later version": {
			encode(envelope{typ: 3, version: 2, body: body}), &UnknownError{Type: 3, Version: 2},
		},
		"later field": {
			encode(envelope{typ: 3, version: 1, body: later}),
			&UnknownError{Type: 3, Version: 1, Field: 99},
		},
		"later field, ignorable": {
			encode(envelope{typ: 3, version: 1, ignore: true, body: later}),
			&UnknownError{Type: 3, Version: 1, Field: 99, Ignore: true},
		},
		"later field of envelope": {
			appendVarint(encode(envelope{typ: 3, version: 1, body: body}), 7, 1),
			&UnknownError{Type: 3, Version: 1, Field: 7},
		},
		"field of another type": {
			encode(envelope{typ: 3, version: 1, body: wrongType}),
			&UnknownError{Type: 3, Version: 1, Field: 6},
		},
		"short hash": {
			encode(envelope{typ: 3, version: 1, body: appendBytes(nil, 6, []byte{1})}),
			&UnknownError{Type: 3, Version: 1, Field: 6},
		},
	}
	for name, c := range cases {
		_, err := Decode(c.data)
		if !reflect.DeepEqual(err, c.want) || err.Error() == "" {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	for name, data := range map[string][]byte{
		"empty":          nil,
		"cut off":        Encode(corpus()["create-key"])[:20],
		"cut off body":   encode(envelope{typ: 3, version: 1, body: body[:len(body)-1]}),
		"text":           []byte("not a command at all"),
		"no type":        encode(envelope{version: 1}),
		"no version":     encode(envelope{typ: 1}),
		"huge type":      appendVarint(appendVarint(nil, 2, 1), 1, 1<<40),
		"body is number": appendVarint(appendVarint(appendVarint(nil, 1, 1), 2, 1), 4, 1),
	} {
		_, err := Decode(data)
		if _, ok := errors.AsType[*MalformedError](err); !ok || err.Error() == "" {
			t.Errorf("%s: %v, want a MalformedError", name, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range corpus() {
		f.Add(Encode(c))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := Decode(data)
		if err != nil {
			return
		}
		again, err := Decode(Encode(c))
		if err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("%+v becomes %+v, %v", c, again, err)
		}
	})
}

func TestCheck(t *testing.T) {
	//nolint:errcheck // the corpus says so
	tenant, key := corpus()["create-tenant"].(CreateTenant), corpus()["create-key"].(CreateKey)
	long := strings.Repeat("x", TextBytesMax+1)
	withTenant := func(change func(*CreateTenant)) Command {
		c := tenant
		change(&c)
		return c
	}
	withKey := func(change func(*CreateKey)) Command {
		c := key
		change(&c)
		return c
	}
	cases := map[string]struct {
		command Command
		field   string // "" for none
	}{
		"tenant":               {tenant, ""},
		"tenant without id":    {withTenant(func(c *CreateTenant) { c.Tenant = "" }), "id"},
		"tenant with a bad id": {withTenant(func(c *CreateTenant) { c.Tenant = " a" }), "id"},
		"tenant, long name": {
			withTenant(func(c *CreateTenant) { c.DisplayName = long }), "display_name",
		},
		"tenant, bad utf-8": {
			withTenant(func(c *CreateTenant) { c.DisplayName = "\xff" }), "display_name",
		},
		"tenant, control": {
			withTenant(func(c *CreateTenant) { c.DisplayName = "a\x1b[2J" }), "display_name",
		},
		"tenant, c1 control": {
			withTenant(func(c *CreateTenant) { c.DisplayName = "a\u009b" }), "display_name",
		},
		"tenant, weight": {withTenant(func(c *CreateTenant) { c.Values.Weight = -1 }), "weight"},
		"tenant, huge weight": {
			withTenant(func(c *CreateTenant) { c.Values.Weight = cell.WeightMax + 1 }), "weight",
		},
		"tenant, weight 0": {withTenant(func(c *CreateTenant) { c.Values.Weight = 0 }), ""},
		"tenant, jobs": {
			withTenant(func(c *CreateTenant) { c.Values.BacklogJobsMax = -1 }), "backlog_jobs_max",
		},
		"tenant, bytes": {
			withTenant(func(c *CreateTenant) { c.Values.BacklogBytesMax = -1 }),
			"backlog_bytes_max",
		},
		"tenant, no time":   {withTenant(func(c *CreateTenant) { c.Time = 0 }), "time"},
		"update":            {corpus()["update-tenant"], ""},
		"update to zero":    {corpus()["update-tenant-to-zero"], ""},
		"pause":             {corpus()["pause-tenant"], ""},
		"pause without id":  {PauseTenant{Time: 1}, "id"},
		"pause, class":      {PauseTenant{Tenant: "a", Class: 3, Time: 1}, "pauses"},
		"pause, operation":  {PauseTenant{Tenant: "a", Operation: "a b", Time: 1}, "operation"},
		"pause, no time":    {PauseTenant{Tenant: "a"}, "time"},
		"resume":            {corpus()["resume-tenant"], ""},
		"resume, class":     {ResumeTenant{Tenant: "a", Class: 3, Time: 1}, "pauses"},
		"resume without id": {ResumeTenant{Time: 1}, "id"},
		"update of nothing": {UpdateTenant{Tenant: "a", Time: 1}, "request"},
		"update without id": {UpdateTenant{Time: 1}, "id"},
		"update, weight": {UpdateTenant{
			Tenant: "a", Time: 1, Set: 1 << tenancy.SettingWeight,
			Values: tenancy.TenantPolicy{Weight: -1},
		}, "weight"},
		"update, jobs": {UpdateTenant{
			Tenant: "a", Time: 1, Set: 1 << tenancy.SettingBacklogJobsMax,
			Values: tenancy.TenantPolicy{BacklogJobsMax: -1},
		}, "backlog_jobs_max"},
		"update, bytes": {UpdateTenant{
			Tenant: "a", Time: 1, Set: 1 << tenancy.SettingBacklogBytesMax,
			Values: tenancy.TenantPolicy{BacklogBytesMax: -1},
		}, "backlog_bytes_max"},
		"update, name": {
			UpdateTenant{Tenant: "a", Time: 1, DisplayName: &long}, "display_name",
		},
		"tenant, organization": {
			withTenant(func(c *CreateTenant) { c.Organization = "a\x00" }), "organization",
		},
		"tenant, limit": {
			withTenant(func(c *CreateTenant) {
				c.Values.Reservation, c.Values.Limit = [2]cell.Rate{3, 4}, 6
			}), "limit",
		},
		"tenant, reservation": {
			withTenant(func(c *CreateTenant) { c.Values.Reservation[1] = -1 }), "reservation_batch",
		},
		"tenant, credit": {
			withTenant(func(c *CreateTenant) { c.Values.Credit.Extra = 1 }), "credit.max",
		},
		"tenant, starts": {
			withTenant(func(c *CreateTenant) { c.Values.Starts.Jobs = 1 }), "starts.per",
		},
		"tenant, all settings": {corpus()["create-tenant-settings"], ""},
		"update, organization": {
			UpdateTenant{Tenant: "a", Time: 1, Organization: new(cell.OrganizationID(" a"))},
			"organization",
		},
		"update, out of it": {
			UpdateTenant{Tenant: "a", Time: 1, Organization: new(cell.OrganizationID(""))}, "",
		},
		"update, limit": {UpdateTenant{
			Tenant: "a", Time: 1, Set: 1 << tenancy.SettingLimit,
			Values: tenancy.TenantPolicy{Limit: -1},
		}, "limit"},
		"update, a low limit": {UpdateTenant{
			Tenant: "a", Time: 1, Set: 1 << tenancy.SettingLimit,
			Values: tenancy.TenantPolicy{Limit: 1},
		}, ""}, // the state knows the reservations
		"update, credit": {UpdateTenant{
			Tenant: "a", Time: 1, Set: 1 << tenancy.SettingCredit,
			Values: tenancy.TenantPolicy{Credit: tenancy.Credit{Max: 1}},
		}, "credit.extra"},
		"update, no credit": {UpdateTenant{
			Tenant: "a", Time: 1, Set: 1 << tenancy.SettingCredit,
			Values: tenancy.TenantPolicy{Credit: tenancy.Credit{}},
		}, ""},
		"update of capacity": {
			UpdateTenant{Tenant: "a", Time: 1, Capacity: [2]cell.Rate{1, 1}}, "request",
		},
		"update, settings to 0":   {corpus()["update-tenant-settings-to-zero"], ""},
		"organization":            {corpus()["create-organization"], ""},
		"organization without id": {CreateOrganization{Time: 1}, "id"},
		"organization, name": {
			CreateOrganization{Organization: "o", DisplayName: long, Time: 1}, "display_name",
		},
		"organization, limit": {
			CreateOrganization{
				Organization: "o", Reservation: [2]cell.Rate{2, 2}, Limit: 3, Time: 1,
			}, "limit",
		},
		"organization, no time":   {CreateOrganization{Organization: "o"}, "time"},
		"update organization":     {corpus()["update-organization"], ""},
		"update organization, 0":  {corpus()["update-organization-to-zero"], ""},
		"organization, no change": {UpdateOrganization{Organization: "o", Time: 1}, "request"},
		"organization, weight": {
			UpdateOrganization{Organization: "o", Weight: new(cell.Weight(-1)), Time: 1}, "weight",
		},
		"organization, new name": {
			UpdateOrganization{Organization: "o", DisplayName: &long, Time: 1}, "display_name",
		},
		"key":                 {key, ""},
		"key of the platform": {corpus()["create-key-platform"], ""},
		"key without id":      {withKey(func(c *CreateKey) { c.Key = "" }), "id"},
		"key, star tenant":    {withKey(func(c *CreateKey) { c.Tenant = "a " }), "tenant"},
		"key without scopes":  {withKey(func(c *CreateKey) { c.Permissions = nil }), "scopes"},
		"key, unknown scope": {
			withKey(func(c *CreateKey) { c.Permissions = []cell.Permission{9} }), "scopes",
		},
		"key, scope 0": {
			withKey(func(c *CreateKey) { c.Permissions = []cell.Permission{0} }), "scopes",
		},
		"key, scope twice": {
			withKey(func(c *CreateKey) { c.Permissions = []cell.Permission{1, 1} }), "scopes",
		},
		"key, scopes unsorted": {
			withKey(func(c *CreateKey) { c.Permissions = []cell.Permission{3, 1} }), "scopes",
		},
		"tenant's admin key": {
			withKey(func(c *CreateKey) { c.Permissions = []cell.Permission{5} }), "scopes",
		},
		"tenant's operate key": {
			withKey(func(c *CreateKey) { c.Permissions = []cell.Permission{4} }), "scopes",
		},
		"platform's submit key": {
			CreateKey{Key: "k", Permissions: []cell.Permission{1}, Time: 1}, "",
		},
		"organization's key": {
			CreateKey{Key: "k", Organization: "o|1", Permissions: []cell.Permission{1, 2}, Time: 1},
			"",
		},
		"organization's worker": {
			CreateKey{Key: "k", Organization: "o", Permissions: []cell.Permission{3}, Time: 1},
			"scopes",
		},
		"key, two owners": {
			CreateKey{
				Key: "k", Organization: "o", Tenant: "t",
				Permissions: []cell.Permission{1}, Time: 1,
			}, "organization",
		},
		"access": {
			RecordAccess{Tenant: "größe", Calls: []Calls{{"GetJob", 3}, {"ListJobs", 1}}, Time: 1},
			"",
		},
		"access, nothing": {RecordAccess{Tenant: "t", Time: 1}, "calls"},
		"access, out of order": {
			RecordAccess{Tenant: "t", Calls: []Calls{{"ListJobs", 1}, {"GetJob", 3}}, Time: 1},
			"calls",
		},
		"platform's work key": {
			CreateKey{Key: "k", Permissions: []cell.Permission{3}, Time: 1}, "",
		},
		"key, star operation": {
			withKey(func(c *CreateKey) { c.Operations = []cell.Operation{"a", "*"} }),
			"operations[1]",
		},
		"key, operation twice": {
			withKey(func(c *CreateKey) { c.Operations = []cell.Operation{"a", "a"} }),
			"operations[1]",
		},
		"key, many operations": {
			withKey(func(c *CreateKey) { c.Operations = make([]cell.Operation, OperationsMax+1) }),
			"operations",
		},
		"operations without work": {
			withKey(func(c *CreateKey) { c.Permissions = []cell.Permission{1} }), "operations",
		},
		"key, description": {
			withKey(func(c *CreateKey) { c.Description = long }), "description",
		},
		"key, already expired": {withKey(func(c *CreateKey) { c.Expires = c.Time }), "lifetime"},
		"key, no expiry":       {withKey(func(c *CreateKey) { c.Expires = 0 }), ""},
		"revoke":               {corpus()["revoke-key"], ""},
		"revoke nothing":       {RevokeKey{Time: 1}, "id"},
		"nil":                  {nil, "command"},
	}
	for name, c := range cases {
		err := Check(c.command)
		fe, ok := errors.AsType[*cell.FieldError](err)
		if c.field == "" && err != nil ||
			c.field != "" && (!ok || fe.Field != c.field || fe.Remedy == "") {
			t.Errorf("%s: %v, want a fault in %q", name, err, c.field)
		}
	}
}

func TestTypeNames(t *testing.T) {
	for _, c := range corpus() {
		if strings.HasPrefix(Name(c), "type(") {
			t.Errorf("%d has no name", TypeOf(c))
		}
	}
	if got := Type(77).String(); got != "type(77)" {
		t.Error(got)
	}
}
