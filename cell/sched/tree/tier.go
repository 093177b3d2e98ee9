package tree

import "fmt"

// Tier is the entitlement under which a job was granted, and selects the accounts that pay for it.
// The numbers are part of the log's format.
type Tier uint8

// The tiers, in the order in which they are tried.
const (
	// TierNone is for a job on the tenant's own worker, which no account pays for.
	TierNone Tier = 0
	// TierReserved is the tenant's own reservation.
	TierReserved Tier = 1
	// TierOrganization is the part of the organization's reservation that no tenant has reserved.
	TierOrganization Tier = 2
	// TierCredit is the tenant's credit.
	TierCredit Tier = 3
	// TierShared is spare capacity, divided by weight.
	TierShared Tier = 4
	// TierSidelined is capacity that no other job wanted. Next never picks it, and only limits are
	// charged.
	TierSidelined Tier = 5
)

// IsReservation reports whether t is a tenant's or an organization's reservation.
func (t Tier) IsReservation() bool { return t == TierReserved || t == TierOrganization }

func (t Tier) String() string {
	switch t {
	case TierNone:
		return "none"
	case TierReserved:
		return "reserved"
	case TierOrganization:
		return "organization"
	case TierCredit:
		return "credit"
	case TierShared:
		return "shared"
	case TierSidelined:
		return "sidelined"
	default:
		return fmt.Sprintf("tier(%d)", uint8(t))
	}
}
