package agentconfig

import (
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

// DoorLimits bound what a request may cost before it is believed. All of them are of one process:
// gateways do not know of each other's requests.
type DoorLimits struct {
	// DecodingBytesMax is the memory for requests that come in and are decoded. A tenant has at
	// most what is free; who has to wait for longer than a second is refused: 429 when its tenant
	// holds most, and 503 otherwise. Default 0, which is 8 percent of limits.memory and at least 96
	// MiB: one of the most expensive requests at a time, or thousands of ordinary ones.
	DecodingBytesMax setting.Size `mapstructure:"decoding-bytes-max" role:"control,cell,gateway"`
	// RequestRate and RequestBurst bound the requests of a tenant that has no terms of its own:
	// units a second, and how many may be saved up. A simple request costs 1, an explanation 20, a
	// list 50, and each 16 KiB of a body 1. Beyond them the answer is 429. Each gateway grants the
	// whole of it, and the cell once more to all of them together. Keys of the platform have no
	// such bound. Defaults 20,000 and 40,000, about ten times what the SDK needs at full speed.
	RequestRate  int64 `mapstructure:"request-rate" role:"control,cell,gateway"`
	RequestBurst int64 `mapstructure:"request-burst" role:"control,cell,gateway"`
	// RefusalRate is how many refusals a second a gateway gives one tenant. Further ones are held
	// for up to a second, which slows down callers that retry at once. Default 250; 0 holds none.
	RefusalRate int64 `mapstructure:"refusal-rate" role:"control,gateway"`
	// LightRate is what a tenant's requests for its jobs may take a second, in the bytes that decoding
	// them allocates, before they wait for those of others: a small single submission takes some 5 KiB,
	// and a small job in a batch 1 KiB. Beyond it, while other tenants are there, they are served few at
	// a time and with pauses; one that waits for longer than 10 s is refused with 429. A tenant that is
	// alone is not held up. Default 0, which is 2 MiB for each processor.
	LightRate setting.Size `mapstructure:"light-rate" role:"cell"`
	// RequestsPerKeyMax and RequestsPerPlatformKeyMax bound the requests in flight of one key, long
	// polls included; one more is answered with 429. Defaults 1,000 and 10,000: one costs some 20
	// KiB.
	RequestsPerKeyMax         int `mapstructure:"requests-per-key-max" role:"control,gateway"`
	RequestsPerPlatformKeyMax int `mapstructure:"requests-per-platform-key-max" role:"control,gateway"`
	// StreamCallsMax bounds the calls that one stream of an SDK has open; it makes further ones
	// plainly. Default 256; 0 refuses streams, so that all calls are plain.
	StreamCallsMax int `mapstructure:"stream-calls-max" role:"control,gateway"`

	// ConnectionsMax bounds the open connections; one more is answered with 503 and closed. Default
	// 10,000.
	ConnectionsMax int `mapstructure:"connections-max" role:"control,gateway"`
	// ConnectionsPerAddressMax bounds those from one address, and the requests in flight for one
	// that a trusted proxy names; one more is answered with 429. A tenth of it while half of all
	// connections are open. Loopback has no such bound. Default 1,000: the workers of an office
	// behind one address.
	ConnectionsPerAddressMax int `mapstructure:"connections-per-address-max" role:"control,gateway"`
	// TrustedProxies are the networks of load balancers, such as 10.0.0.0/8, which are believed
	// when they say in X-Forwarded-For or Forwarded for whom they ask. Default none.
	TrustedProxies []string `mapstructure:"trusted-proxies" role:"control,gateway"`
	// BadKeysPerAddressRate is how many requests a second with an unknown key one address may make
	// before each answer takes a second; far beyond it the answer is 429. Good keys from there are
	// served as ever. Default 10.
	BadKeysPerAddressRate int `mapstructure:"bad-keys-per-address-rate" role:"control,gateway"`

	// InFlightPerCellMax and InFlightPerTenantMax bound the requests under way to one cell, and
	// those of one tenant. One more is answered with 503, and with 429. Defaults 8,192 and 2,048.
	InFlightPerCellMax   int `mapstructure:"in-flight-per-cell-max" role:"control,gateway"`
	InFlightPerTenantMax int `mapstructure:"in-flight-per-tenant-max" role:"control,gateway"`
	// ParkedPerCellMax bounds the requests that wait for a cell's leader; one more is answered with
	// 503. Default 1,024.
	ParkedPerCellMax int `mapstructure:"parked-per-cell-max" role:"control,gateway"`
	// BufferedBytesPerCellMax bounds the bodies that are held for a cell until they are answered;
	// beyond it the answer is 503, and 429 for a tenant that has a quarter of it. Default 64 MiB.
	BufferedBytesPerCellMax setting.Size `mapstructure:"buffered-bytes-per-cell-max" role:"control,gateway"`
	// WaitingRequestsMax and WaitingBytesMax bound the requests that wait since their tenant is on its
	// way to another cell, and their bodies. One tenant has an eighth of the requests and a quarter of
	// the bytes at most. Beyond them the answer is 503. Defaults 4,096 and 64 MiB.
	WaitingRequestsMax int          `mapstructure:"waiting-requests-max" role:"control,gateway"`
	WaitingBytesMax    setting.Size `mapstructure:"waiting-bytes-max" role:"control,gateway"`
}

// The most that can be set: what one process can have open.
const (
	openMax       = 1_000_000
	decodingMost  = 1 << 40
	proxiesMax    = 256
	waitingPart   = 8 // of what waits; a tenant's body can take twice its size, a quarter of the bytes
	remedyCount   = "give a number in that range"
	remedyNetwork = "give a network such as 10.0.0.0/8, or an address"
)

// DefaultDoorLimits returns the defaults, which are those of the gateway.
func DefaultDoorLimits() DoorLimits {
	g, f := gateway.DefaultConfig(), gateway.DefaultForwardConfig()
	return DoorLimits{
		RequestRate: gateway.RequestRateDefault, RequestBurst: gateway.RequestBurstDefault,
		RefusalRate:       g.RefusalRate,
		StreamCallsMax:    g.StreamCallsMax,
		RequestsPerKeyMax: g.RequestsPerKeyMax, RequestsPerPlatformKeyMax: g.RequestsPerPlatformKeyMax,
		ConnectionsMax: g.ConnectionsMax, ConnectionsPerAddressMax: g.ConnectionsPerIPMax, BadKeysPerAddressRate: g.BadKeysPerAddressRate,
		InFlightPerCellMax: f.InFlightPerCellMax, InFlightPerTenantMax: f.InFlightPerTenantMax, ParkedPerCellMax: f.ParkedPerCellMax,
		BufferedBytesPerCellMax: setting.Size(f.BytesPerCellMax),
		WaitingRequestsMax:      f.WaitingMax, WaitingBytesMax: setting.Size(f.WaitingBytesMax),
	}
}

func (d DoorLimits) check(c *limitCheck) {
	if d.DecodingBytesMax != 0 {
		within(c, "decoding-bytes-max", d.DecodingBytesMax, setting.Size(gateway.DecodingBytesMin), decodingMost,
			"give a size such as 256MiB, or 0 for a part of limits.memory: one request can take 64 MiB")
	}
	within(c, "request-rate", d.RequestRate, 1, gateway.RequestRateMax, remedyCount)
	within(c, "request-burst", d.RequestBurst, 1, gateway.RequestRateMax, remedyCount)
	within(c, "refusal-rate", d.RefusalRate, 0, gateway.RequestRateMax, remedyCount)
	if d.LightRate != 0 {
		within(c, "light-rate", d.LightRate, setting.Size(gateway.LightRateMin), setting.Size(gateway.LightRateMax),
			"give a size such as 4MiB, or 0 for 2 MiB a processor")
	}
	within(c, "requests-per-key-max", d.RequestsPerKeyMax, 1, openMax, remedyCount)
	within(c, "requests-per-platform-key-max", d.RequestsPerPlatformKeyMax, 1, openMax, remedyCount)
	within(c, "stream-calls-max", d.StreamCallsMax, 0, gateway.StreamCallsMost, remedyCount)
	within(c, "connections-max", d.ConnectionsMax, 1, openMax, remedyCount)
	within(c, "connections-per-address-max", d.ConnectionsPerAddressMax, 1, openMax, remedyCount)
	within(c, "bad-keys-per-address-rate", d.BadKeysPerAddressRate, 1, openMax, remedyCount)
	within(c, "in-flight-per-cell-max", d.InFlightPerCellMax, 1, openMax, remedyCount)
	within(c, "in-flight-per-tenant-max", d.InFlightPerTenantMax, 1, openMax, remedyCount)
	within(c, "parked-per-cell-max", d.ParkedPerCellMax, 1, openMax, remedyCount)
	within(c, "buffered-bytes-per-cell-max", d.BufferedBytesPerCellMax, setting.Size(2*gateway.RequestBytesMax), decodingMost, "give a size such as 64MiB")
	within(c, "waiting-requests-max", d.WaitingRequestsMax, waitingPart, openMax, remedyCount)
	within(c, "waiting-bytes-max", d.WaitingBytesMax, setting.Size(waitingPart*gateway.RequestBytesMax), decodingMost, "give a size such as 64MiB")
	if len(d.TrustedProxies) > proxiesMax {
		c.fault("trusted-proxies", "name larger networks", "has %d, of at most %d", len(d.TrustedProxies), proxiesMax)
	}
	for _, p := range d.TrustedProxies {
		if _, err := gateway.ParseProxies([]string{p}); err != nil {
			c.fault("trusted-proxies", remedyNetwork, "%.100q is no network", p)
		}
	}
}
