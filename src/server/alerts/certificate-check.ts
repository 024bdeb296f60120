import { X509Certificate } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UNIT_MS } from '../../foundation/text/parse-duration.ts'
import { gauge } from '../../metrics/metric.ts'
import type { TlsSource } from '../../runtime/node/network/tls.ts'
import { warning } from './warning-kinds.ts'
import type { Check } from './warning-monitor.ts'

const NOTICE_MS = 30 * UNIT_MS.d
/** A directory may hold hundreds of certificates, so they are not parsed at each poll. */
const READ_INTERVAL_MS = 30_000
const SAME_COMMAND_MS = 60_000

interface Expiry {
  readonly file: string
  readonly atMs: number
}

interface CertificateCheckOptions {
  readonly node: number
  /** The directory of `--certificates`, or else the data directory. Its `links` holds the credentials of links. */
  readonly directory: string
  readonly tls: TlsSource | undefined
}

/** Warns of the certificate that expires first, among those in use and those in the node's directory. */
export function certificateCheck(options: CertificateCheckOptions): Check {
  let first: Expiry | undefined
  let readAtMs = Number.NEGATIVE_INFINITY
  return async (nowMs) => {
    if (nowMs - readAtMs >= READ_INTERVAL_MS) {
      const all = await readExpiries(options)
      const firstMs = Math.min(...all.map(({ atMs }) => atMs))
      // If one command issued several certificates, report the node's own.
      first = all.find(({ atMs }) => atMs - firstMs < SAME_COMMAND_MS)
      readAtMs = nowMs
    }
    if (first === undefined) return {}
    const leftMs = first.atMs - Date.now()
    const help = 'The time until the first certificate of this node expires.'
    const facts = { node: options.node, subject: first.file, value: leftMs / 1_000 }
    return {
      metrics: [gauge('dure_certificate_remaining_seconds', help, Math.round(facts.value))],
      warnings: leftMs <= NOTICE_MS ? [warning('certificate-expiring', facts)] : [],
    }
  }
}

async function readExpiries({ node, directory, tls }: CertificateCheckOptions): Promise<Expiry[]> {
  // A node keeps using its old certificate if the new files do not match each other.
  const { cert, ca } = tls?.current() ?? {}
  const found = [...expiryOf(`node-${node}.crt`, cert), ...expiryOf('authority.crt', ca)]
  const linked = (await list(join(directory, 'links'))).map((name) => `links/${name}/`)
  for (const folder of tls === undefined ? linked : ['', ...linked]) {
    for (const name of await list(join(directory, folder))) {
      if (!name.endsWith('.crt')) continue
      // A file that cannot be read is not in use, and whatever needs it reports that.
      const content = await readFile(join(directory, folder, name)).catch(() => undefined)
      found.push(...expiryOf(folder + name, content))
    }
  }
  return found
}

const list = (path: string): Promise<string[]> =>
  readdir(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return []
    throw error
  })

/** Skips a file that is not a readable certificate. It cannot be in use, and whatever needs it reports that. */
function expiryOf(file: string, content: string | Buffer | undefined): Expiry[] {
  if (content === undefined) return []
  try {
    return [{ file, atMs: Date.parse(new X509Certificate(content).validTo) }]
  } catch {
    return []
  }
}
