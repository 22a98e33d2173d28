# shellcheck shell=bash
# Undo pause.sh; idempotent.
systemctl kill --signal CONT opennebula-scheduler.service 2>/dev/null || true
systemctl stop onebaton-resume.timer 2>/dev/null || true
