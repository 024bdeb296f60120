import { readFileSync } from 'node:fs'
import type { ConnectionOptions } from 'node:tls'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { parameterOf } from './postgres-url.ts'
import { modeOfSsl, settingOf } from './url-parameters.ts'

/**
 * An `sslmode` with libpq's meaning, or pg's `no-verify`. So `prefer` and `require` verify only the chain, and only if
 * there is a root certificate.
 */
export type TlsMode = 'disable' | 'prefer' | 'no-verify' | 'require' | 'verify-ca' | 'verify-full'

/** The option `ssl` of a pg pool. */
type SslSetting = boolean | ConnectionOptions | undefined

/**
 * Decides how to protect a URL's connections. By default it is `prefer`, as in libpq. pg and libpq disagree on
 * `require`: pg verifies the certificate and the host name, and so does Dure, unless the URL has `uselibpqcompat=true`.
 */
export function tlsModeOf(url: string, ssl?: SslSetting): TlsMode {
  const inUrl = parameterOf(url, 'sslmode') ?? modeOfSsl(url)
  if (inUrl !== undefined && ssl !== undefined && contradicts(inUrl, ssl))
    refuseArgument(`pool.ssl contradicts the URL’s sslmode=${inUrl}`, 'remove one of them')
  const hasFiles = parameterOf(url, 'sslrootcert') !== undefined || parameterOf(url, 'sslcert') !== undefined
  const implied = ssl || hasFiles ? 'verify-full' : undefined
  const mode = inUrl ?? implied ?? (ssl === false ? 'disable' : settingOf(url, 'sslmode')) ?? 'prefer'
  const root = settingOf(url, 'sslrootcert')
  if (mode === 'disable' || mode === 'no-verify') return mode
  if (root === 'system') return 'verify-full'
  // Direct negotiation cannot fall back, because it does not ask whether the server has TLS.
  const isOptional = !ssl && settingOf(url, 'sslnegotiation') !== 'direct'
  if (isOptional && (mode === 'prefer' || mode === 'allow')) return 'prefer'
  if (mode === 'require' && parameterOf(url, 'uselibpqcompat') === 'true') return mode
  return mode === 'verify-ca' && root !== undefined ? mode : 'verify-full'
}

function contradicts(sslmode: string, ssl: boolean | ConnectionOptions): boolean {
  if (!ssl) return !['disable', 'allow', 'prefer'].includes(sslmode)
  const skipsVerification = ssl !== true && ssl.rejectUnauthorized === false
  return sslmode === 'disable' || (skipsVerification && sslmode.startsWith('verify'))
}

/** The `ssl` of one connection. It reads the certificate files each time, so that they can be renewed. */
export function tlsOptionsOf(url: string, mode: TlsMode, ssl: SslSetting): ConnectionOptions | false {
  if (mode === 'disable') return false
  const read = (name: string): string | undefined => {
    const path = settingOf(url, name)
    return path === undefined || path === 'system' ? undefined : readFileSync(path, 'utf8')
  }
  const own = typeof ssl === 'object' ? ssl : undefined
  const ca = mode === 'no-verify' ? undefined : (own?.ca ?? read('sslrootcert'))
  return {
    ...(mode !== 'verify-full' && {
      rejectUnauthorized: ca !== undefined,
      checkServerIdentity: () => undefined,
    }),
    ...own,
    ca,
    cert: own?.cert ?? read('sslcert'),
    // The spread misses the key, because pg makes it non-enumerable.
    key: own?.key ?? read('sslkey'),
  }
}
