# Each node is an EC2 instance with its own network interface, which keeps its private address. A
# running node is never modified: a changed specification replaces it, and sizes, key pair and user
# data apply only to new nodes.

terraform {
  required_version = ">= 1.5"

  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "~> 5.100"
    }
  }
}

provider "aws" {
  region = var.settings.region

  dynamic "endpoints" {
    for_each = var.settings.endpoint_url == null ? [] : [var.settings.endpoint_url]

    content {
      ec2 = endpoints.value
      iam = endpoints.value
      sts = endpoints.value
    }
  }
}

locals {
  any  = length(var.nodes) > 0
  name = "onebaton-${var.cluster}"
  tags = merge(var.settings.tags, { "onebaton:cluster" = var.cluster })

  # A node's specification, tagged on all its resources: the tags survive a lost state.
  node_tags = {
    for name, node in var.nodes : name => merge(local.tags, {
      "Name"                  = name
      "onebaton:node"         = name
      "onebaton:address"      = node.address
      "onebaton:image"        = node.image
      "onebaton:image-digest" = node.image_digest
      "onebaton:generation"   = node.generation
    })
  }
}

# A node's specification. It is a separate resource, so that a change replaces the node, while
# importing a running node after the state was lost does not.
resource "terraform_data" "specification" {
  for_each = var.nodes

  input = each.value
}

resource "terraform_data" "place" {
  for_each = var.nodes

  input = { address = each.value.address, subnet_id = each.value.subnet_id }
}

resource "aws_network_interface" "node" {
  for_each = var.nodes

  description     = "${local.name}: ${each.key}"
  subnet_id       = each.value.subnet_id
  private_ips     = [each.value.address]
  security_groups = [aws_security_group.nodes[0].id]
  tags            = local.node_tags[each.key]

  lifecycle {
    replace_triggered_by = [terraform_data.place[each.key]]
    # The leader's interface also holds the zone's address, which moves outside Terraform.
    ignore_changes = [private_ips, private_ips_count, private_ip_list]
  }
}

resource "aws_instance" "node" {
  for_each = var.nodes

  ami                  = each.value.image_digest
  instance_type        = var.settings.instance_type
  key_name             = var.settings.key_pair
  iam_instance_profile = local.instance_profile

  network_interface {
    device_index         = 0
    network_interface_id = aws_network_interface.node[each.key].id
  }

  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  root_block_device {
    volume_type = "gp3"
    volume_size = var.settings.volumes.root_gib
    encrypted   = true
    kms_key_id  = var.settings.volumes.kms_key_id
  }

  # MariaDB's disk, formatted by the node if blank. It is deleted with the node, because every new
  # node is seeded.
  ebs_block_device {
    device_name           = "/dev/sdf"
    volume_type           = "gp3"
    volume_size           = var.settings.volumes.data_gib
    encrypted             = true
    kms_key_id            = var.settings.volumes.kms_key_id
    delete_on_termination = true
  }

  # Facts for the first boot and no script: cloud-init writes these two files.
  user_data = join("\n", [
    "#cloud-config",
    jsonencode({
      write_files = [
        {
          path        = "/etc/onebaton/first-boot.env"
          permissions = "0644"
          content     = "NODE_NAME=${each.key}\n"
        },
        {
          path        = "/etc/onebaton/authorized_keys"
          permissions = "0644"
          content     = "${var.authorized_keys}\n"
        },
      ]
    }),
    "",
  ])

  tags        = local.node_tags[each.key]
  volume_tags = local.node_tags[each.key]

  lifecycle {
    replace_triggered_by = [
      terraform_data.specification[each.key],
      aws_network_interface.node[each.key].id,
    ]
    ignore_changes = all
  }
}
