package volume

import (
	"path/filepath"
	"slices"
)

// bitnamiPlaces lists the mount points that compose files and the Helm chart use for the volume of Bitnami's image. Each is paired with the
// subdirectory that holds RabbitMQ's node directories.
var bitnamiPlaces = [][2]string{
	{"bitnami", "rabbitmq/mnesia"},
	{"bitnami/rabbitmq", "mnesia"},
	{"bitnami/rabbitmq/mnesia", ""},
	{"opt/bitnami/rabbitmq/.rabbitmq/mnesia", ""},
}

// BitnamiDir is the directory in which Bitnami's image would keep its nodes, if a volume is mounted for that. Otherwise it is "".
func (l Layout) BitnamiDir() string {
	for _, place := range bitnamiPlaces {
		if point := filepath.Join("/", l.Root, place[0]); l.mounted(point) {
			return filepath.Join(point, place[1])
		}
	}
	return ""
}

// volumes are the mount points among the places where the images of RabbitMQ keep their data.
func (l Layout) volumes() []string {
	points := []string{l.Home, l.mnesia()}
	for _, place := range bitnamiPlaces {
		points = append(points, filepath.Join("/", l.Root, place[0]))
	}
	return slices.DeleteFunc(points, func(point string) bool { return !l.mounted(point) })
}

// bitnamiDirs returns the directories in which a volume for Bitnami's image may hold node directories. It tries every subdirectory of
// bitnamiPlaces, because the volume may first have been mounted at another of those places.
func (l Layout) bitnamiDirs() (dirs []string) {
	for _, point := range l.volumes() {
		for _, place := range bitnamiPlaces {
			dirs = append(dirs, filepath.Join(point, place[1]))
		}
	}
	return dirs
}
