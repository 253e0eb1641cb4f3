package metrics

import "warren/ctl/admin"

// sendSurroundings sends the metrics of the node's surroundings: when its disk will be full and who is filling it, and how many login services
// are down.
func (c *collector) sendSurroundings(f *figures) error {
	if !c.wants("warren") {
		return nil
	}
	if filling := f.DiskFilling; filling != nil {
		c.sendAs("warren_disk_alarm_forecast_seconds", "Time until the disk alarm; absent unless the disk fills so fast that it is near",
			filling.Left.Seconds(), label("filled_by", filling.FilledBy()))
	}
	faults, err := admin.LoginFaults.All(c.ctx, c.node, admin.None{})
	if err == nil {
		c.sendAs("warren_login_services_down", "Services of auth_backends that the node cannot use", float64(len(faults)), nil)
	}
	return err
}
