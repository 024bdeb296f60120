/** Stand-ins for the images of MySQL and Kafka: the real servers, behind the steps of those images' entry points. */
import { chownSync, globSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { baseImage, type Image, USER_ID } from './image.ts'

const MYSQL_ENTRYPOINT = `
set -e
export MYSQL_UNIX_PORT=/tmp/mysql.sock
set -- mysqld --no-defaults --datadir=/var/lib/mysql --mysqlx=OFF "$@"
if [ ! -d /var/lib/mysql/mysql ]; then
  "$@" --initialize-insecure
  "$@" --daemonize --skip-networking
  mysql --user=root --execute="set sql_log_bin = 0; alter user root@localhost identified by '$MYSQL_ROOT_PASSWORD'"
  for file in /docker-entrypoint-initdb.d/*.sql; do
    mysql --user=root --password="$MYSQL_ROOT_PASSWORD" --comments < "$file"
  done
  mysqladmin --user=root --password="$MYSQL_ROOT_PASSWORD" shutdown
fi
exec "$@"`

const KAFKA_ENTRYPOINT = `
set -e
env | awk -F= '/^KAFKA_/ { name = tolower(substr($1, 7)); gsub("_", ".", name); print name "=" $2 }' > /tmp/settings
java -cp '/opt/kafka/*' kafka.tools.StorageTool format -t ZHVyZS10ZXN0LWJyb2tlcg -c /tmp/settings --ignore-formatted
exec java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '/opt/kafka/*' kafka.Kafka /tmp/settings`

function serverImage(image: Image, entrypoint: string, dataDirectory: string): Image {
  mkdirSync(join(image.root, dataDirectory), { recursive: true })
  chownSync(join(image.root, dataDirectory), USER_ID, 0)
  return { ...image, uid: USER_ID, entrypoint: ['bash', '-c', entrypoint, 'entrypoint'] }
}

/** `tools` is the directory of the programs that `.ci/install-servers compose` installs. */
export function mysqlImage(parent: string, tools: string): Image {
  const image = baseImage(parent, ['--ro-bind', join(tools, '..'), '/opt/tools'])
  // Each container has its own files here.
  const mounts = [...image.mounts, '--tmpfs', '/docker-entrypoint-initdb.d']
  return serverImage({ ...image, mounts }, MYSQL_ENTRYPOINT, '/var/lib/mysql')
}

export function kafkaImage(parent: string, home: string): Image {
  // Debian keeps Java's settings in /etc.
  const settings = globSync('/etc/java-*').flatMap((path) => ['--ro-bind', path, path])
  const image = baseImage(parent, ['--ro-bind', join(home, 'libs'), '/opt/kafka', ...settings])
  return serverImage(image, KAFKA_ENTRYPOINT, '/var/lib/kafka/data')
}
