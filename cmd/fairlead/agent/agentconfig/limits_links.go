package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/callback"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// LinkLimits limit batches, dependencies and webhooks.
type LinkLimits struct {
	// BatchesMax limits a tenant's batches per class, including finished ones. Further ones get
	// 429.
	BatchesMax int64 `mapstructure:"batches-max" role:"cell" range:"1..10000000" cell:"Leader.Links.BatchesMax"`
	// AfterMax limits the dependencies of one job, up to 64. A job with more is rejected.
	AfterMax int `mapstructure:"after-max" role:"cell" cell:"Links.AfterMax"`
	// CallbacksWaitingMax limits a tenant's undelivered webhooks per class. It is capped at half of
	// the tenant's backlog limit and a quarter of the cell's. Further jobs and batches with a
	// webhook get 429.
	CallbacksWaitingMax int64 `mapstructure:"callbacks-waiting-max" role:"cell" range:"1..10000000" cell:"Leader.Links.CallbacksWaitingMax"`
	// CallbackTimeout limits one webhook request. A slower one counts as failed.
	CallbackTimeout time.Duration `mapstructure:"callback-timeout" role:"cell" range:"100ms..5m" cell:"Links.Post.Timeout"`
	// CallbackAttemptsMax is the number of delivery attempts before a webhook fails.
	CallbackAttemptsMax int `mapstructure:"callback-attempts-max" role:"cell" cell:"Links.AttemptsMax"`
	// CallbackPostsPerReceiverMax limits a tenant's webhook requests in flight to one URL, not
	// counting its query. One host may have twice as many. Further ones wait.
	CallbackPostsPerReceiverMax int `mapstructure:"callback-posts-per-receiver-max" role:"cell" range:"1..256" cell:"Links.ReceiverPostsMax"`
	// CallbackPostsPerTenantMax limits a tenant's webhook requests in flight. Further ones wait.
	CallbackPostsPerTenantMax int `mapstructure:"callback-posts-per-tenant-max" role:"cell" range:"1..1024" cell:"Links.TenantPostsMax"`
	// CallbackPostsMax limits a cell's webhook requests in flight. Further ones wait.
	CallbackPostsMax int `mapstructure:"callback-posts-max" role:"cell" range:"1..65536" cell:"Links.PostsMax"`
	// CallbackAllowNetworks lists non-public networks to which every tenant may send webhooks. The
	// development server adds loopback and the private IPv4 networks.
	CallbackAllowNetworks []string `mapstructure:"callback-allow-networks" role:"cell"`
	// CallbackDenyNetworks lists networks to which no webhook is sent, even if they are public or
	// allowed.
	CallbackDenyNetworks []string `mapstructure:"callback-deny-networks" role:"cell"`
}

func (l LinkLimits) check(c *setting.Checker) {
	const inRange = "give a number in that range"
	setting.Within(c, "after-max", l.AfterMax, 1, engine.AfterHard,
		"make jobs wait for a job batch instead")
	setting.Within(c, "callback-attempts-max", l.CallbackAttemptsMax, 1, admit.AttemptsHard,
		inRange)
	networks := func(key string, list []string) {
		if _, err := callback.ParseNetworks(list); err != nil {
			c.Reject(key, "give networks such as 10.1.0.0/16, or single addresses", "%v", err)
		}
	}
	networks("callback-allow-networks", l.CallbackAllowNetworks)
	networks("callback-deny-networks", l.CallbackDenyNetworks)
}
