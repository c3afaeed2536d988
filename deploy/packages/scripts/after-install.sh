#!/bin/sh
# Never starts or restarts the broker. A new broker needs its settings first, and unattended upgrades would stop all
# brokers of a cluster within a minute.
set -e

[ -d /var/lib/klamm ] || install --directory --owner klamm --group klamm --mode 0700 /var/lib/klamm

if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
    if systemctl --quiet is-active klamm.service 'klamm@*.service'; then
        echo "The broker still runs the previous version. Restart one broker at a time:"
        echo "  klamm cluster health --before-stop self --wait 10m && systemctl restart klamm"
        echo "A single broker is unavailable meanwhile, and needs only the second command."
        exit 0
    fi
fi
echo "Check /etc/klamm/server.properties, then start the broker:"
echo "  systemctl enable --now klamm"
