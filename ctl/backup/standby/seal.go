package standby

import (
	"cmp"
	"context"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/metadata/state"
)

func refuse(format string, args ...any) error {
	return admin.Errorf(admin.CodeRefused, format, args...)
}

// swapSeal changes a cluster's seal from was to now, and fails if the cluster has another. A seal keeps a cluster from serving clients, so that
// only one site serves; the zero Seal means none.
func swapSeal(ctx context.Context, s *backup.Site, was, now state.Seal) error {
	return s.Ask(ctx, func(ctx context.Context, n admin.Node) error {
		return admin.SwapSeal.Do(ctx, n, admin.SealChange{Was: was, Now: now, Name: cmp.Or(now.Role, "unsealed")})
	})
}

// sealAndWait seals a cluster, unless another standby has sealed it, and waits until all its clients are closed.
func sealAndWait(ctx context.Context, s *backup.Site, seal state.Seal) error {
	if err := checkSeal(s, seal.Standby); err != nil {
		return err
	}
	if err := swapSeal(ctx, s, s.Info().Seal, seal); err != nil {
		return err
	}
	return s.Ask(ctx, func(ctx context.Context, n admin.Node) error {
		_, err := admin.AwaitSealEnforced.Ask(ctx, n, admin.None{})
		return err
	})
}

// checkSeal refuses a cluster that has the seal of another standby than the one with this ID.
func checkSeal(s *backup.Site, standby string) error {
	if seal := s.Info().Seal; seal.IsSet() && seal.Standby != standby {
		return refuse("the cluster of %s was sealed by another standby: %s. If that no longer holds, run warren standby unseal there",
			s.Info().Node, seal.Reason())
	}
	return nil
}

// Unseal lets a cluster serve, and returns the seal that it had.
func Unseal(ctx context.Context, dial backup.Dial) (state.Seal, error) {
	s, err := backup.ConnectSite(ctx, dial, "", nil)
	if err != nil {
		return state.Seal{}, err
	}
	defer s.Close()
	was := s.Info().Seal
	if was.IsSet() {
		err = swapSeal(ctx, s, was, state.Seal{})
	}
	return was, err
}
