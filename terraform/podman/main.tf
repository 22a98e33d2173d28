# One node is one system container. The scripts start podman by the environment variables
# PODMAN (default: podman) and CONTAINERS_CONF: these reach the removal of nodes too, which
# variables of the module would not. scripts/on-host.sh names those for other hosts.

terraform {
  required_version = ">= 1.5"
}

resource "terraform_data" "network" {
  count = length(var.nodes) > 0 && length(var.hosts) == 0 ? 1 : 0

  input            = { cluster = var.cluster, network = var.network }
  triggers_replace = { network = var.network, subnet = var.subnet }

  provisioner "local-exec" {
    interpreter = ["/bin/sh"]
    command     = "scripts/create-network.sh"
    environment = {
      CLUSTER  = var.cluster
      NETWORK  = var.network
      SUBNET   = var.subnet
      GATEWAY  = cidrhost(var.subnet, 1)
      INTERNAL = var.internal
    }
  }

  provisioner "local-exec" {
    when        = destroy
    interpreter = ["/bin/sh"]
    command     = "scripts/remove-network.sh"
    environment = {
      CLUSTER = self.input.cluster
      NETWORK = self.input.network
    }
  }
}

# A node's specification. It is a separate resource, so that a change replaces the node, while
# importing a running container after the state was lost does not.
resource "terraform_data" "specification" {
  for_each = var.nodes

  input = merge(each.value, { network = var.network, subnet = var.subnet })
}

resource "terraform_data" "node" {
  for_each = var.nodes

  input = merge(each.value, { name = each.key }, { for name, host in var.hosts : "host" => host if name == each.key })

  lifecycle {
    replace_triggered_by = [terraform_data.specification[each.key]]
  }

  provisioner "local-exec" {
    interpreter = ["/bin/sh", "scripts/on-host.sh"]
    command     = "scripts/create-node.sh"
    environment = {
      CLUSTER         = var.cluster
      NETWORK         = var.network
      NODE            = each.key
      INSTANCE        = self.id
      ADDRESS         = each.value.address
      GATEWAY         = var.internal ? "${cidrhost(var.subnet, 1)}/${split("/", var.subnet)[1]}" : ""
      IMAGE           = each.value.image
      IMAGE_DIGEST    = each.value.image_digest
      GENERATION      = each.value.generation
      MEMORY_MIB      = var.memory_mib
      VOLUMES         = join("\n", var.volumes)
      AUTHORIZED_KEYS = var.authorized_keys
      ARCHIVE         = var.archive
      HOST            = try(self.input.host, "")
      PROGRAM         = try(var.machines[each.key].program, "")
      RUNTIME         = try(var.machines[each.key].runtime, "")
      OPTIONS         = join("\n", try(var.machines[each.key].options, []))
    }
  }

  # Selects by instance, so a foreign container with the same name stays.
  provisioner "local-exec" {
    when        = destroy
    interpreter = ["/bin/sh", "scripts/on-host.sh"]
    command     = "scripts/remove-node.sh"
    environment = {
      HOST     = try(self.input.host, "")
      INSTANCE = self.id
    }
  }

  depends_on = [terraform_data.network]
}
