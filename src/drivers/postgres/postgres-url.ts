import type { ClientConfig } from 'pg'
import { parse } from 'pg-connection-string'

/**
 * Splits a PostgreSQL URL into scheme with credentials, hosts, path and query. The credentials end at the last `@`
 * before the path, as they do for `pg`.
 */
const PARTS = /^(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)([^/?#]*)([^?#]*)(?:\?([^#]*))?/

export const isPostgresUrl = (url: unknown): url is string => typeof url === 'string' && PARTS.test(url)

/**
 * Splits a libpq URL into one URL for each of its hosts. Hosts are listed as `//a:5432,b:5433/` or as
 * `?host=a,b&port=5432,5433`.
 */
export function splitHosts(url: string): readonly string[] {
  const [, start = '', authority = ''] = PARTS.exec(url) ?? []
  const hosts = parameterOf(url, 'host')?.split(',') ?? []
  const ports = parameterOf(url, 'port')?.split(',') ?? []
  const authorities = authority.split(',')
  if (hosts.length <= 1 && authorities.length === 1) return [url]
  const rest = url.slice(start.length + authority.length)
  return Array.from({ length: hosts.length || authorities.length }, (_, i) =>
    withParameters(`${start}${authorities[i] ?? authorities[0]}${rest}`, {
      host: hosts[i],
      port: ports[i] ?? ports[0],
    }),
  )
}

/** The hosts, ports and database of a URL, without the user and the password. */
export function serverNameOf(url: string): string {
  const [, , authority = '', path = ''] = PARTS.exec(url) ?? []
  const [host, port] = [parameterOf(url, 'host'), parameterOf(url, 'port')]
  return `${host ?? authority}${port === undefined ? '' : `:${port}`}${path}`
}

/** Returns the URL without its password and without its query parameters, which may also contain a password. */
export function withoutSecrets(url: string): string {
  const [, start = '', authority = '', path = ''] = PARTS.exec(url) ?? []
  return `${start.replace(/(\/\/[^:]*):.*@$/s, '$1@')}${authority}${path}`
}

export function passwordOf(url: string): string | undefined {
  const inUserInfo = /\/\/[^:]*:(.*)@$/s.exec(PARTS.exec(url)?.[1] ?? '')?.[1]
  return parameterOf(url, 'password') ?? (inUserInfo && decodeURIComponent(inUserInfo))
}

export const queryOf = (url: string): string => PARTS.exec(url)?.[4] ?? ''

export const parameterOf = (url: string, name: string): string | undefined =>
  new URLSearchParams(queryOf(url)).getAll(name).at(-1) || undefined

/** Whether every host of the URL can be parsed. It reads no certificate files. */
export const isWellFormed = (url: string): boolean =>
  isPostgresUrl(url) && splitHosts(url).every((each) => URL.canParse(each.replace('@/', '@localhost/')))

const WITHOUT_TLS = Object.fromEntries(
  ['ssl', 'sslmode', 'sslrootcert', 'sslcert', 'sslkey'].map((name) => [name, undefined]),
)

/** Parses a single-host URL into the settings of a pg client, except those for TLS. */
export function clientSettingsOf(url: string): ClientConfig {
  const { ssl, keepalives, keepalives_idle, ...settings } = parse(withParameters(url, WITHOUT_TLS))
  return {
    ...(settings as ClientConfig),
    ...(keepalives_idle
      ? { keepAlive: true, keepAliveInitialDelayMillis: 1_000 * Number(keepalives_idle) }
      : {}),
    ...(keepalives ? { keepAlive: Number(keepalives) === 1 } : {}),
  }
}

/** Replaces or removes parameters, and leaves the escaping of all others as it is. */
function withParameters(url: string, changes: Readonly<Record<string, string | undefined>>): string {
  const [, start, authority, path, query = ''] = PARTS.exec(url)!
  const kept = query.split('&').filter((pair) => pair !== '' && !Object.hasOwn(changes, pair.split('=')[0]!))
  const added = Object.entries(changes).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  )
  const pairs = [...kept, ...added]
  return `${start}${authority}${path}${pairs.length === 0 ? '' : `?${pairs.join('&')}`}`
}
