package metrics

import "warren/ctl/admin"

// neighbours sends what the node knows of its login services and of those who share its disk.
func (c *collector) neighbours(f *figures) error {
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
