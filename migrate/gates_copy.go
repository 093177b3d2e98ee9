package migrate

import "github.com/fairlead/fairlead/cell"

// These gates check a lane's copy in the cell that follows it. That is the target until the commit,
// and the source afterward. Whatever the follower lacks at a fence must be copied or computed while
// callers wait, so the gates demand that little is left.

// stagedGate requires that both ends of the copy are set up for this attempt.
func (in *inputs) stagedGate() Gate {
	for _, class := range in.r.Order {
		if !in.follows(class, in.seen(in.r.Target, class)) {
			return gate(GateStaged, false, "%s is not staged at %s", class, in.r.Target)
		}
		if !in.seen(in.r.Source, class).Tracked {
			return gate(GateStaged, false, "changes of %s are not tracked at %s",
				class, in.r.Source)
		}
	}
	return gate(GateStaged, true, "both lanes are staged, and their changes are tracked")
}

func (in *inputs) seedGate() Gate {
	for _, class := range in.unmoved() {
		if in.seen(in.r.Target, class).Cursor.Seeded != SeededAll {
			return gate(GateSeed, false, "jobs of %s are still to be copied", class)
		}
	}
	return gate(GateSeed, true, "every job was copied once")
}

// lagGate checks the classes that are still at the source. The limit on time applies to each class,
// and those on changes and bytes to their sum.
func (in *inputs) lagGate() Gate {
	var records, bytes int64
	for _, class := range in.unmoved() {
		source, target := in.seen(in.r.Source, class), in.seen(in.r.Target, class)

		switch {
		case target.Cursor.Seeded != SeededAll:
			return gate(GateLag, false, "jobs of %s are still to be copied", class)
		case !source.LagKnown:
			return gate(GateLag, false, "the lag of %s is not known yet", class)
		case source.LagTime > lagTimeMax:
			return gate(GateLag, false, "%s is %s behind, above %s",
				class, seconds(source.LagTime), seconds(lagTimeMax))
		}

		records += source.LagRecords
		bytes += source.LagBytes
	}

	switch {
	case records > lagRecordsMax:
		return gate(GateLag, false, "%d changes behind, above %d", records, lagRecordsMax)
	case bytes > lagBytesMax:
		return gate(GateLag, false, "%d bytes behind, above %d", bytes, lagBytesMax)
	default:
		return gate(GateLag, true, "%d changes and %d bytes behind", records, bytes)
	}
}

// digestGate requires equal digests at the same change. A busy lane may never be seen at the same
// change in both cells, so the gate waits for that only for ShadowMax. The fence compares the
// digests in any case.
func (in *inputs) digestGate() Gate {
	waited := in.now.Sub(max(in.r.Entered, in.r.Resumed))

	for _, class := range in.r.Order {
		source, target := in.seen(in.r.Source, class), in.seen(in.r.Target, class)
		comparison := in.comparison(class)

		switch {
		case comparison.differs():
			return gate(GateDigest, false, "%s", comparison.text(class, in.r.Source, in.r.Target))
		case digestsComparable(source, target):
			// The digests are equal at the latest change.
		case source.DigestDone < Whole || target.DigestDone < Whole:
			return gate(GateDigest, false,
				"the digest of %s is %d%% computed at the source and %d%% at the target",
				class, 100*source.DigestDone/Whole, 100*target.DigestDone/Whole)
		case waited < in.cfg.ShadowMax:
			return gate(GateDigest, false, "%s is at change %d at the source and %d at the target",
				class, source.Change, target.Cursor.Change)
		case comparison.Known:
			// The digests that came with an earlier chunk of the copy were equal.
		default:
			// No chunk of the copy has brought the target up to date with a digest yet.
			return warn(GateDigest,
				"%s changed too often to be compared: it is compared at the fence", class)
		}
	}
	return gate(GateDigest, true, "both cells have the same data")
}

// comparison returns the digests of a class in its owner and its follower at the same change. That
// is the latest change if possible, and otherwise the last one at which the copy compared them.
func (in *inputs) comparison(class cell.Class) Comparison {
	ownerID := in.lane(class).Owner
	owner, follower := in.seen(ownerID, class), in.seen(in.r.other(ownerID), class)

	if !digestsComparable(owner, follower) {
		return follower.Compared
	}
	return Comparison{Known: true, Change: owner.Change, From: owner.Digest, To: follower.Digest}
}

// digestsReadyGate requires complete digests of the classes, so that none is computed at the fence.
func (in *inputs) digestsReadyGate(classes ...cell.Class) Gate {
	for _, class := range classes {
		for _, id := range []cell.ID{in.r.Source, in.r.Target} {
			if done := in.seen(id, class).DigestDone; done < Whole {
				return gate(GateDigest, false, "the digest of %s is %d%% computed at %s",
					class, 100*done/Whole, id)
			}
		}
	}
	return gate(GateDigest, true, "both cells have their digests ready")
}

// lossGate checks the classes that the target owns. Both copies were equal at the fence and the
// source follows the target, so a later difference means that one cell lost or duplicated a change.
func (in *inputs) lossGate() Gate {
	classes := in.atTarget()
	if len(classes) == 0 {
		return gate(GateLoss, true, "no class is at %s", in.r.Target)
	}

	for _, class := range classes {
		comparison := in.comparison(class)
		if comparison.differs() {
			return gate(GateLoss, false, "%s", comparison.text(class, in.r.Target, in.r.Source))
		}
		if !comparison.Known {
			return warn(GateLoss, "%s has not been compared with its follower copy at %s yet",
				class, in.r.Source)
		}
	}
	return gate(GateLoss, true, "the follower copy at %s is identical", in.r.Source)
}

// reverseLagGate checks that the source follows the classes that the target owns.
func (in *inputs) reverseLagGate() Gate {
	bothResponded := in.hasResponded(in.r.Source) && in.hasResponded(in.r.Target)

	for _, class := range in.atTarget() {
		source, target := in.seen(in.r.Source, class), in.seen(in.r.Target, class)

		switch {
		case !bothResponded:
			return gate(GateReverseLag, false, "one of the cells has not responded yet")
		case !in.follows(class, source):
			return gate(GateReverseLag, false, "%s is %s at %s and is not following",
				class, source.modeText(), in.r.Source)
		case target.Broken:
			return gate(GateReverseLag, false,
				"%s no longer has changes of %s: rollback is impossible", in.r.Target, class)
		case source.Full:
			outgrown := gate(GateReverseLag, false,
				"%s has outgrown its share of %s: a rollback must wait until it shrinks",
				class, in.r.Source)
			if in.r.State != Reversing {
				outgrown.Verdict = Warn // that is a reason to finish the move, not to hold it
			}
			return outgrown
		case !target.LagKnown:
			return gate(GateReverseLag, false, "the source's lag for %s is not known yet", class)
		case target.LagTime > reverseLagMax:
			return gate(GateReverseLag, false, "the source is %s behind for %s, above %s",
				seconds(target.LagTime), class, seconds(reverseLagMax))
		}
	}
	return gate(GateReverseLag, true, "the source is following")
}

// reverseLagRecordsMax replaces lagRecordsMax in a rollback, which is urgent and whose change
// stream is polled less often.
const reverseLagRecordsMax = 10 * lagRecordsMax

// reverseFenceGate demands that little is left to be copied at the fence of a rollback, and nothing
// to be computed.
func (in *inputs) reverseFenceGate() Gate {
	for _, class := range in.atTarget() {
		if lag := in.seen(in.r.Target, class).LagRecords; lag > reverseLagRecordsMax {
			return gate(GateLag, false, "the source is %d changes behind for %s, above %d",
				lag, class, reverseLagRecordsMax)
		}
		if digests := in.digestsReadyGate(class); digests.Verdict == Fail {
			return digests
		}
	}
	return in.digestsReadyGate() // without classes, it passes
}
