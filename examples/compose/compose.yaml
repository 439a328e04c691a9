# Three nodes on one host, for trying out a cluster. See ../README.md.
x-node: &node
  image: lbnode:${LBNODE_VERSION:-latest}
  pull_policy: never # load the image with docker load
  user: "0" # needed to read the key file
  restart: unless-stopped
  stop_grace_period: 60s
x-settings: &settings
  LBNODE_PROXY_ADDR: 0.0.0.0:8080
  LBNODE_PROXY_TLS_ADDR: 0.0.0.0:8443
  LBNODE_CLUSTER_KEY_FILE: /run/cluster.key
  LBNODE_BOOTSTRAP_EXPECT: "3"
  LBNODE_JOIN: 10.89.77.11:7946,10.89.77.12:7946,10.89.77.13:7946

services:
  node1:
    <<: *node
    environment: {<<: *settings, LBNODE_NAME: node1, LBNODE_CLUSTER_ADDR: "10.89.77.11:7946"}
    networks: {lbnode: {ipv4_address: 10.89.77.11}}
    ports: ["8081:8080", "8441:8443"]
    volumes: ["node1:/var/lib/lbnode", "./cluster.key:/run/cluster.key:ro"]
  node2:
    <<: *node
    environment: {<<: *settings, LBNODE_NAME: node2, LBNODE_CLUSTER_ADDR: "10.89.77.12:7946"}
    networks: {lbnode: {ipv4_address: 10.89.77.12}}
    ports: ["8082:8080", "8442:8443"]
    volumes: ["node2:/var/lib/lbnode", "./cluster.key:/run/cluster.key:ro"]
  node3:
    <<: *node
    environment: {<<: *settings, LBNODE_NAME: node3, LBNODE_CLUSTER_ADDR: "10.89.77.13:7946"}
    networks: {lbnode: {ipv4_address: 10.89.77.13}}
    ports: ["8083:8080", "8443:8443"]
    volumes: ["node3:/var/lib/lbnode", "./cluster.key:/run/cluster.key:ro"]

networks:
  lbnode:
    ipam: {config: [{subnet: 10.89.77.0/24}]}
volumes: {node1: {}, node2: {}, node3: {}}
