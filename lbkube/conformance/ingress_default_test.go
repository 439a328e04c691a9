package conformance

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// awaitCertificate waits until a client that does not verify gets a host's site, with the certificate for the name want.
func (s site) awaitCertificate(address, host, want string) {
	s.Helper()
	c := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
		ServerName: host, InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
			if got := state.PeerCertificates[0].Subject.CommonName; got != want {
				return fmt.Errorf("got the certificate for %s, want %s", got, want)
			}
			return nil
		},
	}}}
	s.await("the certificate of "+host+" at "+address, func() error {
		_, err := fetch(c, http.MethodGet, "https://"+address, host)
		return err
	})
}

func (s site) scaleLbkube(replicas int) {
	s.Helper()
	_, err := env.clientset.AppsV1().Deployments("lbkube").Patch(s.Context(), "lbkube", types.MergePatchType, fmt.Appendf(nil, `{"spec": {"replicas": %d}}`, replicas), metav1.PatchOptions{})
	check(s.T, err)
	s.await("the pods of lbkube", func() error {
		if n := len(env.kubelet.podsIn("lbkube")); n != replicas {
			return fmt.Errorf("%d pods run", n)
		}
		return nil
	})
}

// TestIngressDefaults checks the settings that apply to all Ingresses, and a private class that appears while lbkube is down.
func TestIngressDefaults(t *testing.T) {
	s := newSite(t)
	s.deploy("version-1")
	const fallback, lan = "ingress.local", "lan.example.org"
	for name, host := range map[string]string{"default": fallback, "lan": lan} {
		cert, key, err := selfSigned(host)
		check(t, err)
		check(t, env.client.Create(t.Context(), &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: name},
			Data:       map[string][]byte{corev1.TLSCertKey: cert, corev1.TLSPrivateKeyKey: key},
		}))
	}
	s.apply(ingressManifest("cdn", "", "tls: [{hosts: [cdn.example.org]}],", "cdn.example.org", "/", "web"))
	s.apply(ingressManifest("lan", "", "tls: [{hosts: ["+lan+"], secretName: lan}],", lan, "/", "web"))
	s.apply(ingressManifest("api", "", "", "api.example.org", "/api", "web"))
	s.apply(ingressManifest("all", `nginx.ingress.kubernetes.io/use-regex: "true"`, "", `"*.example.org"`, "/.*", "web"))
	public := s.ingressAddress("lan", "")
	s.awaitBody(public, "api.example.org", "version-1")

	s.restartLbkube("LBKUBE_DEFAULT_SSL_CERTIFICATE", s.namespace+"/default")
	defer s.restartLbkube("LBKUBE_DEFAULT_SSL_CERTIFICATE", "")
	s.awaitCertificate(public, "cdn.example.org", fallback)
	s.awaitCertificate(public, lan, lan)

	s.scaleLbkube(0)
	class := &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "lan"}, Spec: networkingv1.IngressClassSpec{Controller: "lbnode.io/lbkube"}}
	check(t, env.client.Create(t.Context(), class))
	t.Cleanup(func() { check(t, env.client.Delete(context.Background(), class)) })
	var in networkingv1.Ingress
	check(t, s.get("lan", &in))
	in.Spec.IngressClassName = &class.Name
	check(t, env.client.Update(t.Context(), &in))
	s.scaleLbkube(2)
	s.awaitCertificate(s.ingressAddress("lan", public), lan, lan)
	s.awaitCertificate(public, lan, fallback) // the wildcard Ingress responds

	s.restartLbkube("LBKUBE_NGINX_COMPATIBLE", "true")
	defer s.restartLbkube("LBKUBE_NGINX_COMPATIBLE", "false")
	s.awaitStatus("http://"+public, "api.example.org", http.StatusNotFound)
	s.awaitBody(public+"/api", "api.example.org", "version-1")
	s.awaitBody(public, "other.example.org", "version-1")
	// The namespace is deleted in the background, so the wildcard could get the requests of the next test.
	check(t, env.client.Delete(t.Context(), &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: "all"}}))
	s.awaitStatus("http://"+public, "other.example.org", http.StatusNotFound)

	s.apply(fmt.Sprintf("apiVersion: v1\nkind: Secret\nmetadata: {name: users}\nstringData: {auth: %q}", "ann:$apr1$salt$VEpBc9VHGUKwI9.yg13Iu0"))
	s.apply(ingressManifest("login", "nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: users", "", "login.example.org", "/", "web"))
	s.awaitStatus("http://"+public, "login.example.org", http.StatusUnauthorized)
	if body, err := fetch(web, http.MethodGet, "http://ann:secret@"+public, "login.example.org"); err != nil || strings.Contains(body, "Authorization") {
		t.Errorf("after the login, the backend got %s, %v; want a request without the password", body, err)
	}
}
