# Makes lbkube serve the Gateways of the class lbnode. Install the Gateway API's resource definitions first.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: lbnode}
spec: {controllerName: lbnode.io/lbkube}
