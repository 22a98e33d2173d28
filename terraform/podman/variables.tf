variable "cluster" {
  description = "Name of the zone; every container and the network carry it as a label."
  type        = string
}

variable "nodes" {
  description = "Nodes by name. An empty map removes them all, and the network with them."
  type = map(object({
    address      = string
    image        = string
    image_digest = string
    generation   = string
  }))
}

variable "network" {
  description = "Name of the podman network that the module makes."
  type        = string
}

variable "subnet" {
  description = "Subnet of that network; its first address is the gateway, which this machine holds."
  type        = string
}

variable "internal" {
  description = "Give that network no way out: only this machine reaches the nodes, and they reach nobody else."
  type        = bool
  default     = false
}

variable "memory_mib" {
  description = "Memory limit of each new node; 0 on a host that cannot limit memory."
  type        = number
  default     = 0
}

variable "volumes" {
  description = "Directories of this machine that each new node gets, as DIRECTORY:MOUNT_POINT."
  type        = list(string)
  default     = []
}

variable "authorized_keys" {
  description = "Public keys that may log in to a new node (an authorized_keys file)."
  type        = string
}

variable "archive" {
  description = "Further files that each new node has at its first boot: a tar archive, in base64."
  type        = string
  default     = ""
}

variable "hosts" {
  description = "The host of each node, by its name. Without any, the nodes run on this machine."
  type        = map(string)
  default     = {}
}

variable "machines" {
  description = "What each new node needs on its host, by its name."
  type = map(object({
    program = string       # of its systemd unit
    runtime = string       # that program's directory
    options = list(string) # of podman create
  }))
  default = {}
}
