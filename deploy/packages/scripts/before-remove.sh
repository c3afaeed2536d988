#!/bin/sh
# Stops the brokers if the package is removed. This script also runs during upgrades, with another argument.
set -e

# dpkg passes "remove"; rpm passes the number of versions that stay installed.
case $1 in
    remove | 0) ;;
    *) exit 0 ;;
esac

if command -v systemctl >/dev/null; then
    systemctl --quiet disable klamm.service klamm@.service || true
fi
if [ -d /run/systemd/system ]; then
    systemctl stop klamm.service 'klamm@*.service'
fi
