# A skeleton module for onebaton: replace terraform_data.machine with your platform's
# machine. docs/platforms.md has the contract, and examples.

variable "cluster" {
  description = "The zone's name. Label everything with it."
  type        = string
}

variable "settings" {
  description = "platform.settings of cluster.yaml."
  type        = any
}

variable "nodes" {
  description = "Exactly the nodes that must exist, by name; none removes all."
  type = map(object({
    address      = string # with its prefix, e.g. 10.0.0.11/24
    image        = string # file of the disk, in qcow2
    image_digest = string
    generation   = string
    place        = number # 0, 1, 2: nodes of a generation belong on different hosts
    user_data    = string # for cloud-init, to be passed on unchanged
    network_data = string # for cloud-init, network configuration of version 2
  }))
}

resource "terraform_data" "machine" {
  for_each = var.nodes

  provisioner "local-exec" {
    command = "echo 'main.tf creates no machine yet: add yours' >&2; exit 1"
  }

  lifecycle {
    ignore_changes = all # onebaton replaces a running node, and never changes it
  }
}

output "nodes" {
  value = {
    for name, node in var.nodes : name =>
    merge(node, { instance = terraform_data.machine[name].id })
  }
}
