package conformance

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

const nodeName = "lab"

// kubelet stands in for the scheduler and the kubelet. It runs each pod as a process with its own network namespace
// and root directory.
type kubelet struct {
	api    *kubernetes.Clientset
	caCert []byte

	mu     sync.Mutex
	pods   map[types.UID]*pod
	lastIP netip.Addr
}

func startKubelet(api *kubernetes.Clientset, caCert []byte) (*kubelet, error) {
	ctx := context.Background()
	k := &kubelet{api: api, caCert: caCert, pods: map[types.UID]*pod{}, lastIP: netip.MustParseAddr("10.77.16.0")}
	if _, err := api.CoreV1().Nodes().Create(ctx, &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: nodeName},
		Status: corev1.NodeStatus{
			Addresses:       []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: labIP}, {Type: corev1.NodeInternalIP, Address: ipv6(labIP)}},
			Conditions:      []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			DaemonEndpoints: corev1.NodeDaemonEndpoints{KubeletEndpoint: corev1.DaemonEndpoint{Port: 10250}},
		},
	}, metav1.CreateOptions{}); err != nil {
		return nil, err
	}
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(api.CoreV1().RESTClient(), "pods", "", fields.Everything()),
		ObjectType:    &corev1.Pod{},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc:    func(o any) { k.sync(o.(*corev1.Pod), false) },
			UpdateFunc: func(_, o any) { k.sync(o.(*corev1.Pod), false) },
			DeleteFunc: func(o any) {
				if last, ok := o.(cache.DeletedFinalStateUnknown); ok {
					o = last.Obj
				}
				k.sync(o.(*corev1.Pod), true)
			},
		},
	})
	go informer.RunWithContext(ctx)
	mux := http.NewServeMux()
	mux.HandleFunc("/containerLogs/{namespace}/{pod}/{container}", k.serveLogs)
	return k, serveTLS(labIP+":10250", mux)
}

// sync starts a new pod, or stops a pod that is being deleted.
func (k *kubelet) sync(o *corev1.Pod, gone bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.pods[o.UID]
	if p == nil {
		ctx, cancel := context.WithCancel(context.Background())
		k.lastIP = k.lastIP.Next()
		p = &pod{Pod: o, kubelet: k, ip: k.lastIP.String(), netns: fmt.Sprintf("pod%x", k.lastIP.AsSlice()), stop: cancel}
		k.pods[o.UID] = p
		go func() {
			if err := p.run(ctx); err != nil && ctx.Err() == nil {
				log.Printf("kubelet: cannot run pod %s/%s: %v", o.Namespace, o.Name, err)
			}
			<-ctx.Done()
			if err := p.remove(); err != nil {
				log.Printf("kubelet: cannot remove pod %s/%s: %v", o.Namespace, o.Name, err)
			}
		}()
	}
	if gone || o.DeletionTimestamp != nil {
		p.stop()
	}
	if gone {
		delete(k.pods, o.UID)
	}
}

// podsIn returns the pods of a namespace by name.
func (k *kubelet) podsIn(namespace string) map[string]*pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	pods := map[string]*pod{}
	for _, p := range k.pods {
		if p.Namespace == namespace {
			pods[p.Name] = p
		}
	}
	return pods
}

// serveLogs serves a pod's output, which the suite reads to verify mirroring.
func (k *kubelet) serveLogs(w http.ResponseWriter, r *http.Request) {
	p := k.podsIn(r.PathValue("namespace"))[r.PathValue("pod")]
	if p == nil {
		http.NotFound(w, r)
		return
	}
	var since time.Time
	if text := r.FormValue("sinceTime"); text != "" {
		if err := since.UnmarshalText([]byte(text)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
	}
	fmt.Fprint(w, p.output.since(since))
}
