# Reads `ss -Htni` of oned's ports, and prints a word for each connection with a call in progress.
# Without a list of servers, everything that this one calls counts as a follower.
/^[A-Z]/ {
  is_client = $4 ~ ":" port "$"
  calls_grpc = $5 ~ ":" grpc_port "$"
  # gRPC uses IPv6 sockets for IPv4 too: [::ffff:192.0.2.1]:2634.
  gsub(/^\[::ffff:|\]?:[0-9]+$/, "", $5)
  is_follower = servers == "" || index(" " servers " ", " " $5 " ")
  is_grpc = $4 ~ ":" grpc_port "$" || calls_grpc && is_follower
  if (is_client && $1 == "SYN-RECV") print "connecting"
}
/rcvmss:/ {
  split("", seen)
  for (i = 1; i <= NF; i++) { split($i, pair, ":"); seen[pair[1]] = pair[2] + 0 }
  if (is_grpc) print "grpc"
  else if (is_client) {
    if (!seen["bytes_received"]) print "connecting"
    else if (!seen["bytes_acked"] || seen["lastrcv"] < seen["lastsnd"]) print "waiting"
  } else if (is_follower && (!seen["bytes_received"] || seen["lastsnd"] < seen["lastrcv"])) print "confirming"
}
