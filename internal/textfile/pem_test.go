package textfile

import (
	"encoding/pem"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
)

func TestDecodePEM_mappedAddress(t *testing.T) {
	want := certtest.New(t, "ca").Issue(certtest.Options{Until: time.Hour, Mapped: true}, "192.0.2.1").Cert
	der, _ := pem.Decode([]byte(want))
	if got, err := DecodePEM(der.Bytes); got != want || err != nil {
		t.Errorf("DecodePEM = %q, %v, want %q", got, err, want)
	}
}
