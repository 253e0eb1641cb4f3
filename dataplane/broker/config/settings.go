package config

// Settings returns the keys of c with their values, including the defaults, as a file that Parse reads as c would have them. Passwords are
// hidden. A value that c leaves to the system is omitted.
func (c *Config) Settings() []Setting {
	var s settings
	for _, k := range keys() {
		if k.show != nil {
			k.show(&s, c)
		}
	}
	return s
}
