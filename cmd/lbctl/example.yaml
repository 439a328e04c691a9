# A configuration for lbnode. Edit it, then:
#
#   lbctl plan -f lb.yaml     shows what would change
#   lbctl apply -f lb.yaml    changes it, all or nothing
#
# Every object needs an id. A field that you leave out gets its default.
# Objects that are not listed stay, unless you give --prune.
# "lbctl example pool" lists the fields of a pool; so for the other kinds.

# A pool is a group of backends, with a way to check them and to pick one.
pools:
  - id: users
    algorithm: least_connections
    health:
      path: /healthz
      interval: 2s

# A backend is a server that gets requests.
backends:
  - id: users-v1
    address: 10.0.1.15:8080
    pool: users
    weight: 3 # three times the share of users-v2
  - id: users-v2
    address: 10.0.1.16:8080
    pool: users

# A route says which requests go to which pool. The most specific one wins,
# whatever their order here.
routes:
  - id: users
    match:
      path: /users # and everything below it
    backend_pool: users
    timeouts:
      total: 30s
  - id: to-www
    match:
      host: example.org
    redirect:
      status: 308
      host: www.example.org
