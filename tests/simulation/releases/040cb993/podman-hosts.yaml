zone:
  name: z
  size: 3
  vip:
    address: 10.0.0.100/24
  credentials:
    password:
      file: secrets/oneadmin
image:
  version: 6.10.5
  repository:
    url: packages
platform:
  kind: podman
  hosts: [host1, host2, host3]
  ssh: {user: deploy}
  bridge: br0
  vlan: 20
  mtu: 1500
  volumes: [/srv/datastores:/var/lib/one/datastores]
network:
  subnet: 10.0.0.0/24
  generations:
    a: [10.0.0.11, 10.0.0.12, 10.0.0.13, 10.0.0.14, 10.0.0.15, 10.0.0.16, 10.0.0.17, 10.0.0.18, 10.0.0.19]
    b: [10.0.0.21, 10.0.0.22, 10.0.0.23, 10.0.0.24, 10.0.0.25, 10.0.0.26, 10.0.0.27, 10.0.0.28, 10.0.0.29]
ssh:
  key: secrets/key
rollout:
  strategy: surge
  probe:
    enabled: false
