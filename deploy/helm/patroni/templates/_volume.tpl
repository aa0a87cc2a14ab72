{{/*
The script of the init container `data-directory`.

PostgreSQL requires that it owns the data directory itself. For the files in it, the group access that Kubernetes grants to a new fsGroup is
enough. After a change of the UID, the entries therefore move to a new directory, which needs neither root nor a copy. The next start
completes an interrupted move, and `data` does not exist in the meantime.
*/}}
{{- define "patroni.prepareDataDirectory" -}}
root=/home/postgres/pgdata/pgroot
mkdir -p $root
for directory in $root $root/data; do
  [ ! -d $directory ] || { [ -r $directory ] && [ -w $directory ] && [ -x $directory ]; } || {
    echo "cannot use \"$directory\": it is owned by UID $(stat -c %u $directory), and the pod runs as UID $(id -u)"
    echo 'HINT: Restore the previous user, or also change the value "group". Kubernetes then grants access, if the volume supports fsGroup.'
    exit 1
  }
done
cd $root
[ ! -d data ] || [ -O data ] || mv -T data data.previous-owner
if [ -d data.previous-owner ]; then
  echo "taking over the data directory from UID $(stat -c %u data.previous-owner)"
  mkdir -p data.new-owner
  find data.previous-owner -mindepth 1 -maxdepth 1 -exec mv -t data.new-owner {} +
  rmdir data.previous-owner
fi
if [ -d data.new-owner ]; then
  mv -T data.new-owner data
  sync .
  [ -O data ] || { echo 'the UID has changed again, so the container restarts'; exit 1; }
fi
[ ! -d data ] || chmod 0700 data
{{- end -}}
