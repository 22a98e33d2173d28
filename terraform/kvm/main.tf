# One node is one virtual machine of libvirt, on one of several hosts. It keeps the contract of
# docs/platforms.md, as any module does. The scripts only use virsh.

terraform {
  required_version = ">= 1.5"
}

variable "cluster" {
  description = "Name of the zone; every machine carries it in its metadata."
  type        = string
}

variable "nodes" {
  description = "Nodes by name; an empty map removes them all."
  type = map(object({
    address      = string
    image        = string
    image_digest = string
    generation   = string
    place        = number
    user_data    = string
    network_data = string
  }))
}

variable "settings" {
  description = "The section platform of cluster.yaml."
  type = object({
    hosts      = list(string)
    bridge     = optional(string)
    network    = string
    pool       = string
    memory_mib = number
    vcpus      = number
    disk_gib   = number
    emulated   = bool
  })
}

resource "terraform_data" "node" {
  for_each = var.nodes

  # A machine stays on the host where it was created.
  input = merge(each.value, {
    name = each.key
    host = var.settings.hosts[each.value.place % length(var.settings.hosts)]
    pool = var.settings.pool
  })

  lifecycle {
    ignore_changes = all
  }

  # Terraform's id is a UUID: it becomes the machine's own.
  provisioner "local-exec" {
    interpreter = ["/bin/sh"]
    command     = "scripts/create-node.sh"
    environment = {
      HOST         = self.input.host
      CLUSTER      = var.cluster
      NODE         = each.key
      INSTANCE     = self.id
      GENERATION   = each.value.generation
      IMAGE        = each.value.image
      USER_DATA    = each.value.user_data
      NETWORK_DATA = each.value.network_data
      POOL         = var.settings.pool
      CONNECTION   = var.settings.bridge == null ? "network" : "bridge"
      SOURCE       = coalesce(var.settings.bridge, var.settings.network)
      MEMORY_MIB   = var.settings.memory_mib
      VCPUS        = var.settings.vcpus
      DISK_GIB     = var.settings.disk_gib
      TYPE         = var.settings.emulated ? "qemu" : "kvm"
      PROCESSOR    = var.settings.emulated ? "maximum" : "host-model"
    }
  }

  provisioner "local-exec" {
    when        = destroy
    interpreter = ["/bin/sh"]
    command     = "scripts/remove-node.sh"
    environment = {
      HOST     = self.input.host
      POOL     = self.input.pool
      NODE     = self.input.name
      INSTANCE = self.id
    }
  }
}

output "nodes" {
  value = {
    for name, node in var.nodes : name =>
    merge(node, terraform_data.node[name].output, { instance = terraform_data.node[name].id })
  }
}
