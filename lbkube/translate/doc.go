// Package translate converts Kubernetes objects to lbnode groups and Kubernetes statuses. It does no I/O.
//
// [Translate] returns these groups:
//
//	service:NS:NAME         a pool for each port of the Service that is in use
//	endpoints:NS:NAME       the backends of one EndpointSlice; see [Result.Endpoints]
//	secret:NS:NAME          the certificate in a Secret
//	gateway:NS:NAME         the virtual IPs and listeners of a Gateway
//	httproute:NS:NAME       the routes or streams of an HTTPRoute, and likewise for the other route kinds
//	loadbalancer:NS:NAME    the virtual IPs and streams of a Service of type LoadBalancer
//	ingress                 the virtual IP and listeners that all Ingresses share
//	ingress:NS:NAME:HOST    the routes for one host of an Ingress
//
// The cluster keeps the previous form of a group that it rejects, and that form may lack a new access rule. The
// translation therefore validates each route itself, and replaces an invalid route with an error response.
package translate
