apiVersion: v2
name: lbnode
description: A load balancer for Services of type LoadBalancer, Ingresses and the Gateway API
type: application
version: 0.6.0-dev
appVersion: 0.6.0-dev
# Before 1.30, kube-proxy ignores ipMode: Proxy, and takes the traffic for a Service's address before lbnode sees it.
kubeVersion: ">=1.30.0-0"
home: https://github.com/lbnode/lbnode
