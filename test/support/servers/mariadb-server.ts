import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { hasPrerequisite } from '../prerequisite.ts'

export function requireMariadb(): boolean {
  const directories = (process.env.MARIADB ?? process.env.PATH ?? '').split(delimiter)
  return hasPrerequisite({
    name: 'MariaDB',
    isPresent: directories.some((directory) => existsSync(join(directory, 'mariadb-install-db'))),
    remedy: 'apt-get install mariadb-server-core mariadb-client-core, or name their directory in MARIADB',
    requiredBy: 'DURE_MARIADB',
  })
}
