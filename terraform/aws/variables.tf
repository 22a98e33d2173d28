variable "cluster" {
  description = "Name of the zone; everything that is made carries it as a tag."
  type        = string
}

variable "settings" {
  description = "`platform` of cluster.yaml, as it is described there, with its defaults."
  type        = any
}

variable "nodes" {
  description = "Nodes by name; the image's digest is its AMI's id. An empty map removes them all, and what they shared."
  type = map(object({
    address      = string
    image        = string
    image_digest = string
    generation   = string
    subnet_id    = string
  }))
}

variable "ssh_port" {
  description = "Port of sshd on the nodes."
  type        = number
  default     = 22
}

variable "oned_port" {
  description = "Port of oned's XML-RPC."
  type        = number
  default     = 2633
}

variable "grpc_port" {
  description = "Port of oned's gRPC, from OpenNebula 7.2 on."
  type        = number
  default     = 2634
}

variable "monitor_port" {
  description = "Port of monitord, tcp and udp."
  type        = number
  default     = 4124
}

variable "ports" {
  description = "TCP ports of the operator's own services, which clients may reach."
  type        = list(number)
  default     = []
}

variable "packages" {
  description = "OpenNebula packages in the image; their services are opened to clients."
  type        = list(string)
}

variable "reaches" {
  description = "Ranges that the nodes may reach besides each other, on port 443; anything if null."
  type        = list(string)
  default     = null
}

variable "authorized_keys" {
  description = "Public keys that may log in to a new node (an authorized_keys file)."
  type        = string
}
