# shellcheck shell=bash disable=SC2029,SC2154
# Functions that manage a packaged cluster over SSH as root. Set hosts to the nodes' DNS names, and
# source this file in Bash. They use etc, your copy of /etc/limitd, in the current directory.
# Each stops at the first failure, so that a mistake cannot take down a second node.

# connect points limitd and redis-cli at the cluster. If you have no etc, it copies it from a node.
connect() {
  local h copy password
  for h in $hosts; do
    [ ! -e etc ] || break
    copy=$(mktemp -d etc.XXXXXX) || return
    if ssh "root@$h" 'tar -c -C /etc/limitd .' | tar -x -C "$copy" --no-same-owner && [ -e "$copy/passwords" ]; then
      chmod 700 "$copy"
      mv "$copy" etc
    else
      rm -r "$copy"
    fi
  done
  password=$(head -n 1 etc/passwords) || return # during a rotation, every node knows the first
  export LIMITD_ADDR=${hosts// /:6380,}:6380 LIMITD_CACERT=ca.crt LIMITD_PASSWORD=$password REDISCLI_AUTH=$password
}

# push HOST copies etc to one machine.
push() {
  tar -c -C etc . | ssh "root@$1" 'cd /etc/limitd && tar -x --no-same-owner && chgrp -R limitd . && chmod -R g+rX .'
}

# deploy HOST installs limitd.deb and etc on a machine, and starts its node.
deploy() {
  ssh "root@$1" 'cat > limitd.deb && dpkg -i limitd.deb' <limitd.deb &&
    push "$1" && ssh "root@$1" systemctl enable --now limitd
}

check_command='(set -a && . /etc/limitd/limitd.env && runuser -u limitd -- limitd serve --check)'

# check HOST checks the configuration that a node would start with.
check() {
  ssh "root@$1" "$check_command"
}

# push_all copies etc to each machine and checks it there, so that a bad file reaches only the first.
push_all() {
  local h
  for h in $hosts; do push "$h" && check "$h" || return; done
}

# on_all COMMAND runs a command on every machine.
on_all() {
  local h
  for h in $hosts; do ssh "root@$h" "$1" || return; done
}

check_all() {
  local h
  for h in $hosts; do check "$h" || return; done
}

# reload copies etc to every machine, checks it, and has the nodes load it.
reload() {
  push_all && on_all 'systemctl reload limitd' && return
  echo 'Some nodes still use their old files. Remove the cause, and run reload again.' >&2
  return 1
}

# one_by_one COMMAND runs a command on each machine, and waits for a healthy cluster before and after each.
one_by_one() {
  local h
  check_all && limitd cluster wait || return
  for h in $hosts; do ssh "root@$h" "$1" && limitd cluster wait || return; done
}

# upgrade copies limitd.deb to every machine, and then installs it and restarts the nodes one by one.
# A node whose configuration the new release refuses keeps running.
upgrade() {
  local h
  for h in $hosts; do ssh "root@$h" 'cat > limitd.deb' <limitd.deb || return; done
  one_by_one "dpkg -i --force-confold limitd.deb && $check_command && systemctl restart limitd"
}

# begin_rotation FILE writes a secret to new.FILE, and has the nodes accept it beside those in etc/FILE.
# If you repeat it, the secret stays the same, because clients may already have it.
begin_rotation() {
  local old
  old=$(cat "etc/${1:?name a file in etc}") && limitd cluster wait || return
  [ -s "new.$1" ] || limitd secret new >"new.$1" || return
  grep -qxFf "new.$1" "etc/$1" || printf '%s\n' "$old" "$(cat "new.$1")" >"etc/$1" || return
  reload
}

# finish_rotation FILE has the nodes accept only the secret in new.FILE.
finish_rotation() {
  limitd cluster wait && mv "new.${1:?name a file in etc}" "etc/$1" && connect && reload && limitd cluster wait
}

newcert() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"
}

# issue writes a certificate for all hosts into etc. It is signed with ca.crt and ca.key, and lasts a year.
issue() {
  newcert -CA ca.crt -CAkey ca.key -days 365 -subj /CN=limitd -keyout tls.key.new -out tls.crt.new \
    -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth \
    -addext "subjectAltName=DNS:${hosts// /,DNS:}" &&
    mv tls.key.new etc/tls.key && mv tls.crt.new etc/tls.crt
}
