# Three members on one machine, without TLS or authentication.  After "make image":
#
#	docker compose -f contrib/compose/compose.yaml up --wait
#	docker compose -f contrib/compose/compose.yaml exec rusd1 rusdctl endpoint status --cluster -w table
#
# A member whose volume is deleted rejoins by itself.
name: rusd

x-member: &member
  image: ${RUSD_IMAGE:-localhost/rusd/etcd:3.7.1-rusd.0.22.0}
  user: "2379:2379"
  restart: unless-stopped
  stop_grace_period: 1m
  healthcheck:
    test: [CMD, rusdctl, endpoint, health]
    interval: 10s
    timeout: 6s
    start_period: 1m

x-cluster: &cluster
  ETCD_DATA_DIR: /var/lib/etcd/data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: rusd1=http://rusd1:2380,rusd2=http://rusd2:2380,rusd3=http://rusd3:2380
  ETCD_INITIAL_CLUSTER_STATE: auto

services:
  rusd1:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: rusd1
      ETCD_ADVERTISE_CLIENT_URLS: http://rusd1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://rusd1:2380
    ports: ["127.0.0.1:23791:2379"]
    volumes: ["rusd1:/var/lib/etcd"]

  rusd2:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: rusd2
      ETCD_ADVERTISE_CLIENT_URLS: http://rusd2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://rusd2:2380
    ports: ["127.0.0.1:23792:2379"]
    volumes: ["rusd2:/var/lib/etcd"]

  rusd3:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: rusd3
      ETCD_ADVERTISE_CLIENT_URLS: http://rusd3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://rusd3:2380
    ports: ["127.0.0.1:23793:2379"]
    volumes: ["rusd3:/var/lib/etcd"]

volumes:
  rusd1:
  rusd2:
  rusd3:
