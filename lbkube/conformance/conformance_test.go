package conformance

import (
	"os/exec"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/gateway-api/conformance"
	confv1 "sigs.k8s.io/gateway-api/conformance/apis/v1"
	"sigs.k8s.io/gateway-api/conformance/utils/kubernetes"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"
)

// TestConformance runs the official suite for the features that lbkube lists in the status of its GatewayClass.
func TestConformance(t *testing.T) {
	version, err := output(exec.Command(program("lbkube"), "version"))
	check(t, err)
	check(t, setLimits("*", "1-65535")) // An earlier test may have narrowed the limits.
	const home = "https://github.com/lbnode/lbnode"
	opts := conformance.DefaultOptions(t)
	opts.GatewayClassName = "lbnode"
	opts.ConformanceProfiles = []suite.ConformanceProfileName{
		suite.GatewayHTTPConformanceProfileName, suite.GatewayGRPCConformanceProfileName, suite.GatewayTLSConformanceProfileName,
	}
	opts.Implementation = confv1.Implementation{Organization: "lbnode", Project: "lbkube", URL: home, Version: strings.Fields(version)[1], Contact: []string{home + "/issues"}}
	opts.ReportOutputPath = runFile("report.yaml")
	opts.UsableNetworkAddresses = []gatewayv1.GatewaySpecAddress{{Type: new(gatewayv1.IPAddressType), Value: "10.77.1.250"}}
	opts.UnusableNetworkAddresses = []gatewayv1.GatewaySpecAddress{{Type: new(gatewayv1.IPAddressType), Value: "192.0.2.1"}}

	// The suite reads the supported features before it waits for the GatewayClass.
	kubernetes.GWCMustHaveAcceptedConditionTrue(t, opts.Client, opts.TimeoutConfig, opts.GatewayClassName)
	conformance.RunConformanceWithOptions(t, opts)
}
