package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/callback"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

// LinkLimits bound batches, what jobs wait for, and callbacks.
type LinkLimits struct {
	// BatchesMax bounds the batches that a tenant has in a class, done ones included; one more is
	// refused. Default 20,000.
	BatchesMax int64 `mapstructure:"batches-max" role:"cell"`
	// AfterMax bounds the jobs and batches that one job waits for; a job with more is refused.
	// Default 16, at most 64.
	AfterMax int `mapstructure:"after-max" role:"cell"`
	// CallbacksWaitingMax bounds the callbacks of a tenant in a class that have not been posted;
	// from there on jobs and batches with a callback are refused. Default 100,000.
	CallbacksWaitingMax int64 `mapstructure:"callbacks-waiting-max" role:"cell"`
	// CallbackTimeout bounds one post; a slower one has failed. Default 10 s.
	CallbackTimeout time.Duration `mapstructure:"callback-timeout" role:"cell"`
	// CallbackAttemptsMax is how often a callback is posted before its job fails. Default 25.
	CallbackAttemptsMax int `mapstructure:"callback-attempts-max" role:"cell"`
	// These bound the posts under way; further callbacks wait. Defaults 8, 32 and 1,024.
	CallbackPostsPerReceiverMax int `mapstructure:"callback-posts-per-receiver-max" role:"cell"`
	CallbackPostsPerTenantMax   int `mapstructure:"callback-posts-per-tenant-max" role:"cell"`
	CallbackPostsMax            int `mapstructure:"callback-posts-max" role:"cell"`
	// CallbackAllowNetworks are networks that every tenant may post to although they are not public.
	// Default none; fairlead dev adds loopback and the private networks.
	CallbackAllowNetworks []string `mapstructure:"callback-allow-networks" role:"cell"`
	// CallbackDenyNetworks are networks that none may post to, public or allowed. Default none.
	CallbackDenyNetworks []string `mapstructure:"callback-deny-networks" role:"cell"`
}

// DefaultLinkLimits returns the defaults, which are those of the packages that use them.
func DefaultLinkLimits() LinkLimits {
	c := cellserver.DefaultLinkConfig()
	return LinkLimits{
		BatchesMax: leader.BatchesMaxDefault, CallbacksWaitingMax: leader.CallbacksWaitingMaxDefault,
		AfterMax: c.AfterMax, CallbackTimeout: c.Post.Timeout, CallbackAttemptsMax: int(c.AttemptsMax),
		CallbackPostsPerReceiverMax: c.ReceiverPostsMax, CallbackPostsPerTenantMax: c.TenantPostsMax,
		CallbackPostsMax: c.PostsMax,
	}
}

func (l LinkLimits) check(c *limitCheck) {
	const inRange = "give a number in that range"
	within(c, "batches-max", l.BatchesMax, 1, 10_000_000, inRange)
	within(c, "after-max", l.AfterMax, 1, engine.AfterHard, "let jobs wait for a batch instead")
	within(c, "callbacks-waiting-max", l.CallbacksWaitingMax, 1, 10_000_000, inRange)
	within(c, "callback-timeout", l.CallbackTimeout, 100*time.Millisecond, 5*time.Minute,
		"give a duration such as 10s")
	within(c, "callback-attempts-max", l.CallbackAttemptsMax, 1, admit.AttemptsHard, inRange)
	within(c, "callback-posts-per-receiver-max", l.CallbackPostsPerReceiverMax, 1, 256, inRange)
	within(c, "callback-posts-per-tenant-max", l.CallbackPostsPerTenantMax, 1, 1024, inRange)
	within(c, "callback-posts-max", l.CallbackPostsMax, 1, 65_536, inRange)
	networks := func(key string, list []string) {
		if _, err := callback.ParseNetworks(list); err != nil {
			c.fault(key, "give networks such as 10.1.0.0/16, or single addresses", "%v", err)
		}
	}
	networks("callback-allow-networks", l.CallbackAllowNetworks)
	networks("callback-deny-networks", l.CallbackDenyNetworks)
}
