import { checkServers } from '../../app/stores/stores-options.ts'
import { DureError } from '../../foundation/errors.ts'
import type { GlobalOptions } from '../options.ts'

/** The options `servers` and `schema` of the application's `openStores`. */
export interface StoreServers {
  readonly servers: Readonly<Record<string, string>>
  readonly schema: string
}

/** Whether `--server` or `DURE_POSTGRES_SERVERS` names any server. */
export const hasServers = (env: NodeJS.ProcessEnv, { server }: GlobalOptions): boolean =>
  server !== undefined || Boolean(env.DURE_POSTGRES_SERVERS?.trim())

/** Reads `--server`, or else `DURE_POSTGRES_SERVERS`. The errors omit the URLs, which may contain passwords. */
export function serversOf(env: NodeJS.ProcessEnv, options: GlobalOptions, command: string): StoreServers {
  if (!hasServers(env, options)) {
    const advice =
      'pass --server NAME=URL for each, or set DURE_POSTGRES_SERVERS="a=postgres://… b=postgres://…"'
    throw new DureError('invalid', `${command} needs the servers of openStores: ${advice}`)
  }
  const source = options.server === undefined ? 'DURE_POSTGRES_SERVERS' : '--server'
  const entries = options.server ?? env.DURE_POSTGRES_SERVERS!.trim().split(/\s+/)
  const urls = new Map<string, string>()
  for (const [index, entry] of entries.entries()) {
    const [, name, url] = /^([a-z0-9][\w.-]{0,62})=(postgres(?:ql)?:\/\/.*)$/is.exec(entry) ?? []
    if (name === undefined || url === undefined) {
      const advice = 'use the name that the server has in openStores, as in a=postgres://app@127.0.0.1/shop'
      throw new DureError('invalid', `entry ${index + 1} of ${source} is not NAME=postgres://…: ${advice}`)
    }
    if (urls.has(name)) {
      const advice = 'name it once, and list its standbys as further hosts of one URL'
      throw new DureError('invalid', `${source} names the server ${name} twice: ${advice}`)
    }
    urls.set(name, url)
  }
  const found = { servers: Object.fromEntries(urls), schema: env.DURE_POSTGRES_SCHEMA || 'dure' }
  checkServers(found.servers, found.schema)
  return found
}
