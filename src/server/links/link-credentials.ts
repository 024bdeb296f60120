import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { RemoteOptions } from '../../cluster/client/remote/connect-remote.ts'
import { userOfToken } from '../../foundation/caller.ts'
import { DureError } from '../../foundation/errors.ts'
import { clientCertificatesIn } from '../../runtime/node/tls.ts'

/**
 * The credentials with which a node authenticates to the cluster `other`: `links/<other>/authority.crt` and
 * `links/<other>/token` under `directory`. They are files rather than rows, so that no role, backup or restored copy
 * exposes them.
 */
export class LinkCredentials {
  readonly #path: string

  constructor(directory: string, other: string) {
    this.#path = join(directory, 'links', other)
  }

  /** A string that changes whenever a credential file is added, replaced or removed. */
  get revision(): string {
    try {
      return readdirSync(this.#path)
        .map((name) => `${name} ${statSync(join(this.#path, name)).mtimeMs}`)
        .join()
    } catch {
      // Ignore an unreadable directory: either the link needs no credentials, or `read` will report the problem.
      return ''
    }
  }

  /**
   * Reads the CA certificate and the token. The result is empty for a cluster without certificates. A token is never
   * sent without TLS. Errors: `invalid`.
   */
  read(): Pick<RemoteOptions, 'tls' | 'token'> {
    if (!existsSync(this.#path)) return {}
    const tls = clientCertificatesIn(this.#path)
    const path = join(this.#path, 'token')
    const advice = 'save there the token that dure user add printed in the other cluster'
    let token: string
    try {
      token = readFileSync(path, 'utf8').trim()
    } catch (cause) {
      throw new DureError('invalid', `cannot read ${path} (${(cause as Error).message}): ${advice}`, {
        cause,
      })
    }
    if (userOfToken(token) === undefined) throw new DureError('invalid', `${path} is not a token: ${advice}`)
    return { tls, token }
  }

  /** Advice to append to the error of a connection that had no credentials. */
  get advice(): string | undefined {
    if (existsSync(this.#path)) return undefined
    return `if that cluster has certificates, put its authority.crt and a token into ${this.#path}`
  }
}
