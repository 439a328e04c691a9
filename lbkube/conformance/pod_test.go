package conformance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// pod runs the first container of a Pod.
type pod struct {
	*corev1.Pod
	kubelet   *kubelet
	ip, netns string
	stop      context.CancelFunc
	process   atomic.Pointer[os.Process]
	output    timedLog
}

func (p *pod) container() *corev1.Container { return &p.Spec.Containers[0] }
func (p *pod) root() string                 { return runFile("pods/" + p.netns) }

// image returns the name of the container's image, without the registry and the tag.
func (p *pod) image() string {
	name, _, _ := strings.Cut(path.Base(p.container().Image), ":")
	return name
}

// run starts the container, and restarts the container whenever it exits, until ctx ends.
func (p *pod) run(ctx context.Context) error {
	if err := addHost(p.netns, p.ip); err != nil {
		return err
	}
	binding := &corev1.Binding{ObjectMeta: metav1.ObjectMeta{Name: p.Name}, Target: corev1.ObjectReference{Kind: "Node", Name: nodeName}}
	if err := p.kubelet.api.CoreV1().Pods(p.Namespace).Bind(ctx, binding, metav1.CreateOptions{}); err != nil {
		return err
	}
	// The Secrets and ConfigMaps that a pod needs may be created after the pod.
	var environ []string
	if err := poll(ctx, func() (err error) {
		environ, err = p.environ(ctx)
		return errors.Join(err, p.writeVolumes(ctx))
	}); err != nil {
		return err
	}
	executable := program(p.image())
	if p.image() == "coredns" {
		executable = program("conformance.test") // See serveDNS.
	}
	if err := errors.Join(os.MkdirAll(p.root(), 0o755), os.Link(executable, filepath.Join(p.root(), p.image()))); err != nil {
		return err
	}
	for {
		if err := p.runContainer(ctx, environ); err != nil || !pause(ctx, time.Second) {
			return err
		}
	}
}

// runContainer runs the container until the container exits or ctx ends.
func (p *pod) runContainer(ctx context.Context, environ []string) error {
	file, err := openLog("pods/" + p.Namespace + "." + p.Name)
	if err != nil {
		return err
	}
	defer file.Close()
	chroot, err := exec.LookPath("chroot")
	if err != nil {
		return err
	}
	var user int64
	if s := p.Spec.SecurityContext; s != nil && s.RunAsUser != nil {
		user = *s.RunAsUser
	}
	cmd := exec.Command("ip", "netns", "exec", p.netns, chroot, fmt.Sprintf("--userspec=%d:%d", user, user), p.root(), "/"+p.image())
	cmd.Args, cmd.Env = append(cmd.Args, p.container().Args...), environ
	cmd.Stdout = io.MultiWriter(file, &p.output)
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	p.process.Store(cmd.Process)
	running, exited := context.WithCancel(context.Background())
	go func() {
		defer exited()
		if err := cmd.Wait(); ctx.Err() == nil {
			log.Printf("kubelet: pod %s/%s exited: %v", p.Namespace, p.Name, err)
		}
	}()
	for ready := false; ; {
		if !ready && p.probe() == nil {
			ready = p.setReady(ctx, corev1.ConditionTrue) == nil
		}
		select {
		case <-running.Done():
			return poll(ctx, func() error { return p.setReady(ctx, corev1.ConditionFalse) })
		case <-ctx.Done():
			return p.terminate(running)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// terminate runs the preStop sleep, sends SIGTERM, and sends SIGKILL at the end of the grace period.
func (p *pod) terminate(running context.Context) error {
	if l := p.container().Lifecycle; l != nil && l.PreStop != nil && l.PreStop.Sleep != nil {
		pause(running, time.Duration(l.PreStop.Sleep.Seconds)*time.Second)
	}
	err := p.process.Load().Signal(syscall.SIGTERM)
	if pause(running, time.Duration(*p.Spec.TerminationGracePeriodSeconds)*time.Second) {
		return p.process.Load().Kill()
	}
	return err
}

func (p *pod) remove() error {
	ctx := context.Background()
	return errors.Join(ip("netns delete "+p.netns), os.RemoveAll(p.root()), poll(ctx, func() error {
		err := p.kubelet.api.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: &metav1.Preconditions{UID: &p.UID}})
		if apierrors.IsConflict(err) {
			return nil // The name now belongs to another pod.
		}
		return client.IgnoreNotFound(err)
	}))
}

// probe runs the readiness probe. A container without a probe is ready once it has opened a socket.
func (p *pod) probe() error {
	if probe := p.container().ReadinessProbe; probe != nil && probe.HTTPGet != nil {
		_, err := fetch(&http.Client{Timeout: time.Second}, http.MethodGet, fmt.Sprintf("http://%s:%d%s", p.ip, probe.HTTPGet.Port.IntVal, probe.HTTPGet.Path), "")
		return err
	}
	dir := fmt.Sprint("/proc/", p.process.Load().Pid)
	if name, err := os.ReadFile(dir + "/comm"); err != nil || strings.TrimSpace(string(name)) != p.image() {
		return errors.New("the program has not started")
	}
	for _, protocol := range []string{"tcp", "tcp6", "udp", "udp6"} {
		if table, err := os.ReadFile(dir + "/net/" + protocol); err == nil && strings.Count(string(table), "\n") > 1 {
			return nil
		}
	}
	return errors.New("the program has no socket")
}

func (p *pod) setReady(ctx context.Context, status corev1.ConditionStatus) error {
	patch := fmt.Appendf(nil, `{"status": {"phase": "Running", "podIP": %[1]q, "podIPs": [{"ip": %[1]q}, {"ip": %q}],
		"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`, p.ip, ipv6(p.ip), status, time.Now().Format(time.RFC3339))
	_, err := p.kubelet.api.CoreV1().Pods(p.Namespace).Patch(ctx, p.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

func (p *pod) environ(ctx context.Context) ([]string, error) {
	environ := []string{"KUBERNETES_SERVICE_HOST=" + labIP, "KUBERNETES_SERVICE_PORT=6443"}
	for _, v := range p.container().Env {
		switch from := v.ValueFrom; {
		case from == nil:
		case from.FieldRef != nil:
			v.Value = map[string]string{"metadata.name": p.Name, "metadata.namespace": p.Namespace}[from.FieldRef.FieldPath]
		case from.SecretKeyRef != nil:
			secret, err := p.kubelet.api.CoreV1().Secrets(p.Namespace).Get(ctx, from.SecretKeyRef.Name, metav1.GetOptions{})
			if err != nil {
				return nil, err
			}
			v.Value = string(secret.Data[from.SecretKeyRef.Key])
		}
		environ = append(environ, v.Name+"="+v.Value)
	}
	return environ, nil
}

// writeVolumes writes the pod's Secrets, ConfigMaps and service account token below the pod's root directory.
func (p *pod) writeVolumes(ctx context.Context) error {
	core := p.kubelet.api.CoreV1()
	mounts := map[string]string{}
	for _, m := range p.container().VolumeMounts {
		mounts[m.Name] = m.MountPath
	}
	var errs []error
	for _, v := range p.Spec.Volumes {
		switch {
		case v.Secret != nil:
			secret, err := core.Secrets(p.Namespace).Get(ctx, v.Secret.SecretName, metav1.GetOptions{})
			if err != nil {
				return err
			}
			errs = append(errs, writeFiles(p.root()+mounts[v.Name], secret.Data, v.Secret.Items))
		case v.ConfigMap != nil:
			config, err := core.ConfigMaps(p.Namespace).Get(ctx, v.ConfigMap.Name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			errs = append(errs, writeFiles(p.root()+mounts[v.Name], config.Data, v.ConfigMap.Items))
		}
	}
	if account := p.Spec.ServiceAccountName; account != "" {
		token, err := core.ServiceAccounts(p.Namespace).CreateToken(ctx, account, &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		files := map[string]string{"token": token.Status.Token, "ca.crt": string(p.kubelet.caCert), "namespace": p.Namespace}
		errs = append(errs, writeFiles(p.root()+"/var/run/secrets/kubernetes.io/serviceaccount", files, nil))
	}
	return errors.Join(errs...)
}

// writeFiles writes the keys that items selects to dir, or all keys if items is empty.
func writeFiles[T string | []byte](dir string, data map[string]T, items []corev1.KeyToPath) error {
	if len(items) == 0 {
		for key := range data {
			items = append(items, corev1.KeyToPath{Key: key, Path: key})
		}
	}
	errs := []error{os.MkdirAll(dir, 0o755)}
	for _, item := range items {
		errs = append(errs, os.WriteFile(filepath.Join(dir, item.Path), []byte(data[item.Key]), 0o644))
	}
	return errors.Join(errs...)
}

// timedLog stores output with the time of each write.
type timedLog struct {
	mu     sync.Mutex
	times  []time.Time
	chunks []string
}

func (l *timedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times, l.chunks = append(l.times, time.Now()), append(l.chunks, string(b))
	return len(b), nil
}

func (l *timedLog) since(t time.Time) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := len(l.times)
	for i > 0 && !l.times[i-1].Before(t) {
		i--
	}
	return strings.Join(l.chunks[i:], "")
}
