# A module that fulfils the contract in docs/platforms.md. terraform_data.machine is a placeholder:
# replace it with your provider's virtual machine, and pass it the values of `input`.

variable "cluster" {
  description = "The zone's name. Label every resource with it."
  type        = string
}

variable "settings" {
  description = "platform.settings of cluster.yaml."
  type        = object({ hosts = list(string) })
}

variable "nodes" {
  description = "Exactly the nodes that must exist, by name."
  type = map(object({
    address      = string # with its prefix, e.g. 10.0.0.11/24
    image        = string # path of the qcow2 disk
    image_digest = string
    generation   = string
    place        = number # 0, 1, 2: nodes of a generation belong on different hosts
    user_data    = string # for cloud-init; pass it on unchanged
    network_data = string # for cloud-init; pass it on unchanged
  }))
}

resource "terraform_data" "machine" {
  # The key must be the node's name: onebaton replaces a node's resources by that key.
  for_each = var.nodes

  input = {
    name         = each.key
    host         = element(var.settings.hosts, each.value.place)
    disk         = each.value.image
    user_data    = each.value.user_data
    network_data = each.value.network_data
    labels       = { zone = var.cluster }
  }

  provisioner "local-exec" {
    command = "echo 'Replace terraform_data.machine in main.tf with a real machine.' >&2; exit 1"
  }

  lifecycle {
    ignore_changes = all # onebaton replaces a running node, and never changes it
  }
}

output "nodes" {
  description = "Each node as given, with an instance id that changes on replacement."
  value = {
    for name, node in var.nodes : name =>
    merge(node, { instance = terraform_data.machine[name].id })
  }
}
