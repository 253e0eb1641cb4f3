package state

// FeatureBackup is the flag for restores of backups, whose progress a queue keeps in its table of origins.
const FeatureBackup = "warren_backup"
