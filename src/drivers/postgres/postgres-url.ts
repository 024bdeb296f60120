import { type ConnectionOptions, parse } from 'pg-connection-string'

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

/** libpq refuses a URL with any parameter that it does not know, such as those of `pg` and Prisma. */
const LIBPQ_PARAMETER =
  /^(host|hostaddr|port|dbname|user|passfile|options|channel_binding|ssl\w+|gss\w+|keepalives\w*)=/

/** Prepares a single-host URL for a program such as `psql`. The password is separate, because other users can read a command line. */
export function forLibpq(url: string): { readonly url: string; readonly password: string | undefined } {
  const [, start = '', , , query = ''] = PARTS.exec(url) ?? []
  const inUserInfo = /\/\/[^:]*:(.*)@$/s.exec(start)?.[1]
  const kept = query.split('&').filter((pair) => LIBPQ_PARAMETER.test(pair))
  return {
    url: `${withoutSecrets(url)}${kept.length === 0 ? '' : `?${kept.join('&')}`}`.replace(
      'sslmode=no-verify',
      'sslmode=require',
    ),
    password: parameterOf(url, 'password') ?? (inUserInfo && decodeURIComponent(inUserInfo)),
  }
}

export const parameterOf = (url: string, name: string): string | undefined =>
  new URLSearchParams(PARTS.exec(url)?.[4]).getAll(name).at(-1) || undefined

/** Whether every host of the URL can be parsed. It reads no certificate files. */
export const isWellFormed = (url: string): boolean =>
  isPostgresUrl(url) && splitHosts(url).every((each) => URL.canParse(each.replace('@/', '@localhost/')))

/**
 * Parses a single-host URL into pg client settings, interpreting `sslmode` as libpq does. It reads any certificate
 * files that the URL names.
 */
export function clientSettingsOf(url: string, sslmode: string | undefined): ConnectionOptions {
  const sslrootcert = parameterOf(url, 'sslrootcert') === 'system' && { sslrootcert: undefined }
  return parse(withParameters(url, { sslmode, uselibpqcompat: undefined, ...sslrootcert }), {
    useLibpqCompat: true,
  })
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
