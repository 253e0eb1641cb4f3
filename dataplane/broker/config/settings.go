package config

// Settings are the keys of c with their values, the defaults among them, as a file would have them that Parse reads as c. Passwords are
// hidden; a text or an amount that c leaves to the system is left out.
func (c *Config) Settings() []Setting {
	var s settings
	for _, k := range keys() {
		if k.show != nil {
			k.show(&s, c)
		}
	}
	return s
}
