// Package invite gives the cluster key to a new host in exchange for a short-lived, single-use token.
//
// A token holds the fingerprint of a TLS key that the inviting process has generated, and a random secret. The new host
// connects to the cluster port, and sends the secret only if the fingerprint matches. It first calls [Ask], which checks
// that it can join and may be repeated, and then [Redeem], which spends the token.
package invite

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/lbnode/lbnode/cluster/transport"
)

// callTimeout limits one request, which includes the inviting node's checks.
const callTimeout = 20 * time.Second

type (
	fingerprint [16]byte
	secret      [16]byte
)

func fingerprintOf(publicKey []byte) fingerprint {
	sum := sha256.Sum256(publicKey)
	return fingerprint(sum[:len(fingerprint{})])
}

// Host describes the host that wants to join.
type Host struct {
	Name     string `json:"name"`
	Addr     string `json:"addr"`     // the cluster address at which the members will reach it
	Protocol uint8  `json:"protocol"` // the highest command protocol that it supports
}

// Offer is what a new host needs to join.
type Offer struct {
	Settings map[string][]string `json:"settings"`          // values by the name of the setting
	Omitted  []string            `json:"omitted,omitempty"` // names of the inviting node's other settings
	Keys     string              `json:"keys,omitempty"`    // the content of the key file; only Redeem returns it
}

type request struct {
	Host
	Secret secret `json:"secret"`
	Redeem bool   `json:"redeem,omitempty"`
}

type response struct {
	Offer
	Error string `json:"error,omitempty"`
}

// Ask returns the offer of the node at addr, without the keys. The token stays valid.
func Ask(ctx context.Context, addr, token string, h Host) (Offer, error) {
	return call(ctx, addr, token, request{Host: h})
}

// Redeem spends the token, and returns the offer with the keys.
func Redeem(ctx context.Context, addr, token string, h Host) (Offer, error) {
	return call(ctx, addr, token, request{Host: h, Redeem: true})
}

func call(ctx context.Context, addr, token string, req request) (Offer, error) {
	var pin fingerprint
	raw, err := hex.DecodeString(token)
	if err != nil || len(raw) != len(pin)+len(req.Secret) {
		return Offer{}, errors.New("the token is incomplete or mistyped; copy the whole line that `lbctl node invite` printed")
	}
	copy(req.Secret[:], raw[copy(pin[:], raw):])
	errStranger := fmt.Errorf("the node at %s did not issue this token, or has restarted or reloaded since%s", addr, inviteAgain)
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: callTimeout / 2}, Config: &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{transport.ProtoGuest},
		InsecureSkipVerify: true, // the fingerprint replaces the checks of names and dates
		VerifyConnection: func(cs tls.ConnectionState) error {
			if fingerprintOf(cs.PeerCertificates[0].RawSubjectPublicKeyInfo) != pin {
				return errStranger
			}
			return nil
		},
	}}
	c, err := dialer.DialContext(ctx, "tcp", addr)
	if errors.Is(err, errStranger) {
		return Offer{}, errStranger
	} else if err != nil {
		return Offer{}, fmt.Errorf("cannot reach the inviting node: %w; check that it is running, and that its firewall allows TCP and UDP to %s", err, addr)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(callTimeout))
	var resp response
	if err = json.NewEncoder(c).Encode(req); err == nil {
		err = json.NewDecoder(c).Decode(&resp)
	}
	switch {
	case err != nil:
		return Offer{}, fmt.Errorf("no response from the inviting node: %w", err)
	case resp.Error != "":
		return Offer{}, errors.New(resp.Error)
	}
	return resp.Offer, nil
}
