package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"warren/integration/cluster"
	"warren/integration/repository"
	"warren/metadata/base/must"
)

// The only credentials that the object store of StartObjectStore accepts.
const (
	StoreAccessKey = "warren"
	StoreSecretKey = "only-for-tests"
)

// StoreVariables returns the environment with which the tools reach an object store.
func StoreVariables(endpoint string) []string {
	return []string{
		"AWS_ENDPOINT_URL=" + endpoint, "AWS_ACCESS_KEY_ID=" + StoreAccessKey, "AWS_SECRET_ACCESS_KEY=" + StoreSecretKey,
		"AWS_ENDPOINT_URL_S3=", "AWS_SESSION_TOKEN=", "AWS_REGION=", "AWS_DEFAULT_REGION=", "AWS_CA_BUNDLE=",
	}
}

// StartObjectStore runs SeaweedFS on loopback until the test ends, creates a bucket, and returns the URL of the store.
func StartObjectStore(t *testing.T, bucket string) (endpoint string) {
	t.Helper()
	ports := map[int]bool{}
	freePort := func() int {
		for {
			if port := FreePort(t); !ports[port] {
				ports[port] = true
				return port
			}
		}
	}
	s3 := freePort()
	sockets := must.Value(os.MkdirTemp("", "weed"))(t) // the path of a socket must be short
	t.Cleanup(func() { _ = os.RemoveAll(sockets) })
	command := []string{
		repository.Path(t, "bin", "seaweedfs", "bin", "weed"), "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-volume.max=100", "-s3", fmt.Sprint("-s3.port=", s3), "-s3.port.iceberg=0",
		"-s3.localSocket=" + filepath.Join(sockets, "s3"), "-filer.localSocket=" + filepath.Join(sockets, "filer"),
	}
	for _, option := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		command = append(command, fmt.Sprintf("-%s=%d", option, freePort()))
	}
	identities := fmt.Sprintf(`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`,
		StoreAccessKey, StoreSecretKey)
	StartProxy(t, Loopback(s3), identities, append(command, "-s3.config")...)
	client := must.Value(minio.New(Loopback(s3), &minio.Options{Creds: credentials.NewStaticV4(StoreAccessKey, StoreSecretKey, "")}))(t)
	cluster.Eventually(t, Hang, "the store creates a bucket", func() bool { return client.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) == nil })
	return "http://" + Loopback(s3)
}
