# This node's settings. Every lbnode flag is also a key here; see man lbnode or docs/settings.md.
proxy-addr: [0.0.0.0:80]
proxy-tls-addr: [0.0.0.0:443]

# `lbctl node invite` and `lbnode join` write the settings for a cluster. To form one by hand instead, give all hosts the same
# cluster.key, and set this host's address and list all hosts before the first start.
#cluster-addr: 10.77.0.1:7946
#bootstrap-expect: 3
#join: [10.77.0.1:7946, 10.77.0.2:7946, 10.77.0.3:7946]
