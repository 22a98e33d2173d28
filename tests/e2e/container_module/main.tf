# An operator's module whose machines are containers. It uses only what the contract gives it: the
# disk becomes a container image, and cloud-init reads user_data and network_data.

variable "cluster" { type = string }

variable "settings" {
  type = object({
    subnet      = string
    environment = map(string) # for podman
  })
}

variable "nodes" {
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

locals {
  disks = { for node in var.nodes : trimprefix(node.image_digest, "sha256:") => node.image... }
}

resource "terraform_data" "network" {
  count = length(var.nodes) > 0 ? 1 : 0
  input = merge(var.settings.environment, { CLUSTER = var.cluster, SUBNET = var.settings.subnet })

  provisioner "local-exec" {
    command     = "podman network create --disable-dns --subnet \"$SUBNET\" \"$CLUSTER\""
    environment = self.input
  }

  provisioner "local-exec" {
    when        = destroy
    command     = "podman network rm --force \"$CLUSTER\""
    environment = self.input
  }
}

resource "terraform_data" "image" {
  for_each = local.disks
  input = merge(var.settings.environment, {
    DISK  = each.value[0]
    IMAGE = "localhost/${var.cluster}:${each.key}"
  })

  provisioner "local-exec" {
    command     = "bash scripts/import-disk.sh"
    environment = self.input
  }

  provisioner "local-exec" {
    when        = destroy
    command     = "podman image rm --ignore \"$IMAGE\""
    environment = self.input
  }
}

resource "terraform_data" "machine" {
  for_each   = var.nodes
  depends_on = [terraform_data.network, terraform_data.image]
  input      = merge(var.settings.environment, { NODE = each.key })

  lifecycle {
    ignore_changes = all
  }

  provisioner "local-exec" {
    command = "sh scripts/create.sh"
    environment = merge(self.input, {
      CLUSTER      = var.cluster
      INSTANCE     = self.id
      ADDRESS      = each.value.address
      IMAGE        = "localhost/${var.cluster}:${trimprefix(each.value.image_digest, "sha256:")}"
      USER_DATA    = each.value.user_data
      NETWORK_DATA = each.value.network_data
    })
  }

  provisioner "local-exec" {
    when        = destroy
    command     = "podman rm --force --ignore --volumes --time 0 \"$NODE\""
    environment = self.input
  }
}

output "nodes" {
  value = {
    for name, node in var.nodes : name =>
    merge(node, { instance = terraform_data.machine[name].id })
  }
}
