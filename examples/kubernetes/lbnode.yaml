# Runs one lbnode on the host network of each machine labeled lbnode=yes. See ../README.md.
apiVersion: v1
kind: Service
metadata: {name: lbnode, namespace: lbnode}
spec: # the nodes find each other through this service
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: lbnode}
  ports: [{name: cluster, port: 7946}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: lbnode, namespace: lbnode}
spec:
  selector: {matchLabels: {app: lbnode}}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  template:
    metadata: {labels: {app: lbnode}}
    spec:
      nodeSelector: {lbnode: "yes"}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      terminationGracePeriodSeconds: 60
      containers:
        - name: lbnode
          image: registry.example.org/lbnode:latest # replace with your image
          env:
            - {name: LBNODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: LBNODE_CLUSTER_ADDR, value: "$(ADDRESS):7946"}
            - {name: LBNODE_PROXY_ADDR, value: "0.0.0.0:80"}
            - {name: LBNODE_PROXY_TLS_ADDR, value: "0.0.0.0:443"}
            - {name: LBNODE_CLUSTER_KEY_FILE, value: /etc/lbnode/cluster.key}
            - {name: LBNODE_BOOTSTRAP_EXPECT, value: "3"}
            - {name: LBNODE_JOIN, value: "lbnode.lbnode.svc.cluster.local:7946"}
          readinessProbe: {httpGet: {host: 127.0.0.1, port: 9080, path: /readyz}}
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL], add: [NET_BIND_SERVICE, DAC_OVERRIDE]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/lbnode}
            - {name: key, mountPath: /etc/lbnode, readOnly: true}
      volumes:
        - {name: data, hostPath: {path: /var/lib/lbnode, type: DirectoryOrCreate}}
        - {name: key, secret: {secretName: lbnode, defaultMode: 0400}}
