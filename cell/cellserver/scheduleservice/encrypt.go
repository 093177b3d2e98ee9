package scheduleservice

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
)

// encryptSpec sets the stored form of x's spec. It encrypts the payload's entire message, so that
// the spec is read back exactly as it was sent.
func (s *Service) encryptSpec(x *storedSchedule) error {
	x.encrypted = nil
	if fromPlan(x.id) {
		return nil // the payload is the operator's, and the tenant's policy has it in the clear
	}
	key, err := s.server.Keyring().KeyOf(x.lane.Tenant)
	if key == nil || x.spec.GetJob().GetPayload() == nil {
		return err
	}
	p := engine.Payload{Kind: engine.PayloadData}
	if p.Data, err = proto.Marshal(x.spec.GetJob().GetPayload()); err != nil {
		return fmt.Errorf("encoding the payload: %w", err)
	}
	if err := s.server.Keyring().Encrypt(s.replica.Now(), x.lane.Tenant, &p); err != nil {
		return err
	}
	x.encrypted = proto.CloneOf(x.spec)
	x.encrypted.Job.Payload = convert.PayloadTo(&p)
	return nil
}

// decryptSpec decrypts the spec of a schedule that was just decoded. A spec stored before its
// tenant had a data key is encrypted on its next write.
func (s *Service) decryptSpec(x *storedSchedule) error {
	stored := x.spec.GetJob().GetPayload()
	if _, sealed := engine.Unsealed(stored.GetContentType()); !sealed {
		return s.encryptSpec(x)
	}
	x.encrypted = proto.CloneOf(x.spec)
	p, err := s.server.Keyring().Decrypt(x.lane.Tenant,
		engine.Payload{ContentType: stored.GetContentType(), Data: stored.GetData()})
	if err == nil {
		err = proto.Unmarshal(p.Data, stored)
	}
	return err
}
