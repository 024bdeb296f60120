import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { getCACertificates } from 'node:tls'
import { passwordOf, queryOf, withoutSecrets } from '../../../drivers/postgres/postgres-url.ts'
import { tlsModeOf } from '../../../drivers/postgres/tls-mode.ts'
import { settingOf } from '../../../drivers/postgres/url-parameters.ts'
import { writePrivateFileSync } from '../../../runtime/node/platform/private-files.ts'

/** libpq refuses a URL with any parameter that it does not know, such as those of `pg` and Prisma. */
const LIBPQ_PARAMETER =
  /^(host|port|user|options|channel_binding|ssl(cert|key|negotiation)|gssencmode|keepalives\w*)=/

/** How a program such as `psql` connects. Dispose of it when the program has ended. */
export interface LibpqConnection extends Disposable {
  /** Without the password, because other users can read a command line. */
  readonly url: string
  readonly env: Readonly<Record<string, string | undefined>>
}

/** Translates a single-host URL, so that libpq verifies the server exactly as Dure's own connections do. */
export function libpqConnection(url: string): LibpqConnection {
  const mode = tlsModeOf(url)
  const kept = queryOf(url)
    .split('&')
    .filter((pair) => LIBPQ_PARAMETER.test(pair))
  let root = mode === 'no-verify' ? undefined : settingOf(url, 'sslrootcert')
  let folder: string | undefined
  // libpq has no default authorities, and understands `system` only from version 16.
  if (root === 'system' || (root === undefined && mode === 'verify-full')) {
    folder = mkdtempSync(join(tmpdir(), 'dure-authorities-'))
    root = join(folder, 'root.crt')
    writePrivateFileSync(root, getCACertificates().join('\n'))
  }
  const password = passwordOf(url)
  return {
    url: `${withoutSecrets(url)}?${[...kept, `sslmode=${mode === 'no-verify' ? 'require' : mode}`].join('&')}`,
    env: { PGCONNECT_TIMEOUT: '10', PGSSLROOTCERT: root, ...(password && { PGPASSWORD: password }) },
    [Symbol.dispose]() {
      if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
    },
  }
}
