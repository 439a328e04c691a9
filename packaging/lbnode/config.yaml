# This node's settings. Every lbnode flag is also a key here; see man lbnode or docs/settings.md.
proxy-addr: [0.0.0.0:80]
proxy-tls-addr: [0.0.0.0:443]

# For a cluster of several hosts, set this host's address and list all hosts before the first start. All hosts need the same
# cluster.key. A node that has already started its own cluster cannot join another.
#cluster-addr: 10.77.0.1:7946
#bootstrap-expect: 3
#join: [10.77.0.1:7946, 10.77.0.2:7946, 10.77.0.3:7946]
