# shellcheck shell=bash
# print_supervision VIPS: print the supervisor's state, problem and latest actions. If the machine
# holds these virtual IPs, also print the leader's services that should run and do not.
print_supervision() {
  local actions='' problem='' units=(onebaton-supervisor.service)
  [ -z "$1" ] || units+=(opennebula-{flow,gate,form,hem}.service)
  systemctl show -p Id,LoadState,ActiveState,UnitFileState "${units[@]}" | awk -v RS= '
    !/LoadState=loaded/ { next }
    /Id=onebaton-supervisor/ { match($0, /ActiveState=[a-z]+/); print "supervisor" substr($0, RSTART + 11, RLENGTH - 11); next }
    (/UnitFileState=enabled/ || /Id=opennebula-hem/) && !/ActiveState=active/ {
      match($0, /Id=[a-z-]+/); down = down " " substr($0, RSTART + 3, RLENGTH - 3)
    }
    END { print "down=" down }'
  { read -r -d '' actions < /run/onebaton-supervisor/actions; } 2>/dev/null || true
  { read -r problem < /run/onebaton-supervisor/problem; } 2>/dev/null || true
  echo "supervisor_problem=$problem"
  echo "actions=${actions//$'\n'/$'\t'}"
}
