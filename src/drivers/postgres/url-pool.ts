import type pg from 'pg'
import type { Client, ClientConfig, Pool, PoolClient, PoolConfig } from 'pg'
import { codeOf, messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import {
  continueIfNoTls,
  explainCertificateError,
  isTlsUnusable,
  limitSilence,
  requireChannelBinding,
} from './handshake.ts'
import { clientSettingsOf, serverNameOf, splitHosts } from './postgres-url.ts'
import { isTransientServerError } from './server-errors.ts'
import { type TlsMode, tlsModeOf, tlsOptionsOf } from './tls-mode.ts'
import { settingOf } from './url-parameters.ts'

/** The type of the `pg` module. */
export type Driver = typeof pg

export interface UrlPool {
  readonly pool: Pool
  /** Opens a connection outside the pool, with a listener for its errors. The caller ends it. */
  connect(settings?: ClientConfig): Promise<Client>
}

/** A combination of a host and a TLS setting with which to connect. */
interface Route {
  readonly url: string
  readonly tlsMode: TlsMode
  /** The index of this entry in the list of hosts to try. With `prefer-standby`, that list has each host twice. */
  readonly host: number
  /** The `target_session_attrs` that the server must match. */
  readonly wanted: string | undefined
}

type Callback = (error?: Error, client?: PoolClient, release?: unknown) => void

/**
 * How long a server that has answered may take to open a connection. A new attempt would start again, so with a short
 * limit the clients that reconnect after a failover keep their server too busy to admit any.
 */
const HANDSHAKE_MS = 20_000

const SESSION_CHECKS: Readonly<Record<string, string>> = {
  'read-write': `current_setting('transaction_read_only') = 'off'`,
  'read-only': `current_setting('transaction_read_only') = 'on'`,
  primary: 'not pg_is_in_recovery()',
  standby: 'pg_is_in_recovery()',
}

/**
 * Creates a pg pool that supports libpq's URL features: several hosts, `target_session_attrs`, `connect_timeout`,
 * `sslmode` and `channel_binding`. It does not connect yet. A server that is silent for `connectMs` counts as
 * unreachable, unless the URL or the settings limit the whole attempt. The URL must have passed `checkPostgresUrl`.
 */
export function urlPool(driver: Driver, url: string, settings: PoolConfig, connectMs: number): UrlPool {
  // As in pg, `pg.defaults.ssl` applies if nothing else decides.
  const sslSetting = settings.ssl ?? ((tlsModeOf(url) === 'prefer' && driver.defaults.ssl) || undefined)
  const routes = new Routes(url, tlsModeOf(url, sslSetting))
  const channelBinding = settingOf(url, 'channel_binding')
  const attemptMs = 1_000 * Number(settingOf(url, 'connect_timeout')) || settings.connectionTimeoutMillis
  const common = {
    connectionTimeoutMillis: attemptMs || HANDSHAKE_MS,
    ...(channelBinding !== undefined && { enableChannelBinding: channelBinding !== 'disable' }),
  }
  const reportsStatus = 'getTransactionStatus' in driver.Client.prototype

  class UrlClient extends driver.Client {
    readonly #route: Route
    /** Why a certificate file could not be read. The pool cannot handle an error of the constructor. */
    readonly #fileError: unknown
    #status: string | null = null

    constructor(own: ClientConfig, overrides?: ClientConfig) {
      const route = routes.current
      let ssl: ClientConfig['ssl']
      let fileError: unknown
      try {
        ssl = tlsOptionsOf(route.url, route.tlsMode, sslSetting)
      } catch (cause) {
        fileError = new DureError(
          'invalid',
          `cannot read a certificate file for PostgreSQL: ${messageOf(cause)}`,
          { cause },
        )
      }
      super({ ...own, password: own.password, ...clientSettingsOf(route.url), ...common, ssl, ...overrides })
      this.#route = route
      this.#fileError = fileError
      if (!reportsStatus) this.connection?.on('readyForQuery', ({ status }) => (this.#status = status))
    }

    /**
     * Returns the transaction status. Older versions of pg lack this method, so for them the status is tracked here.
     */
    override getTransactionStatus(): never {
      return (reportsStatus ? super.getTransactionStatus() : this.#status) as never
    }

    override connect(given?: unknown): never {
      const callback = given as Callback | undefined
      const connected = this.#connect()
      if (callback !== undefined) connected.then(() => callback(), callback)
      return connected as never
    }

    async #connect(): Promise<void> {
      const { wanted = 'any', url, tlsMode } = this.#route
      // Add an error listener, because an error before the pool adds its own would crash the process. The next
      // statement fails instead.
      this.on('error', () => undefined)
      try {
        if (this.#fileError !== undefined) throw this.#fileError
        const checkBinding = channelBinding === 'require' ? requireChannelBinding(this) : undefined
        const connected = super.connect()
        using _ = limitSilence(this, attemptMs || connectMs)
        if (tlsMode === 'prefer') continueIfNoTls(this)
        await connected
        checkBinding?.()
        const check = SESSION_CHECKS[wanted]
        if (check !== undefined && (await this.query(`select where ${check}`)).rows.length === 0) {
          const message = `${serverNameOf(url)} does not match target_session_attrs=${wanted}`
          throw Object.assign(new Error(message), { code: '08004' })
        }
      } catch (error) {
        this.connection?.stream.destroy()
        routes.failed(this.#route, error)
        explainCertificateError(error)
        throw error
      }
    }
  }

  class RetryingPool extends driver.Pool {
    override connect(given?: unknown): never {
      const callback = given as Callback | undefined
      // Connects, and retries with the next host or TLS setting after a failure. It uses callbacks, because nearly
      // every call finds an open connection and should not allocate a promise.
      const attempt = (left: number, done: Callback): void =>
        super.connect((error, client, release) =>
          error && left > 1 && routes.hasAlternative(error)
            ? attempt(left - 1, done)
            : done(error, client, release),
        )
      if (callback !== undefined) return attempt(routes.count, callback) as never
      return new Promise((resolve, reject) =>
        attempt(routes.count, (error, client) => (error ? reject(error) : resolve(client))),
      ) as never
    }
  }

  const Client = UrlClient as unknown as NonNullable<PoolConfig['Client']>
  const pool = new RetryingPool({ allowExitOnIdle: true, ...settings, Client })
  // A broken idle connection is replaced. Without a listener, its error would end the process.
  pool.on('error', () => undefined)
  return {
    pool,
    async connect(overrides) {
      for (let left = routes.count; ; left--) {
        const client = new UrlClient(settings, overrides)
        try {
          await client.connect()
          return client
        } catch (error) {
          if (left === 1 || !routes.hasAlternative(error)) throw error
        }
      }
    },
  }
}

/**
 * Chooses the host and TLS setting (the route) for the next connection. A route stays in use until a connection on it
 * fails.
 */
class Routes {
  readonly #all: readonly Route[]
  readonly #retryable = new WeakSet<object>()
  current: Route

  constructor(url: string, tlsMode: TlsMode) {
    const urls = splitHosts(url)
    // With a single host, `target_session_attrs` is ignored.
    const attrs = urls.length > 1 ? settingOf(url, 'target_session_attrs') : undefined
    const passes = attrs === 'prefer-standby' ? ['standby', 'any'] : [attrs]
    const tlsModes: readonly TlsMode[] = tlsMode === 'prefer' ? ['prefer', 'disable'] : [tlsMode]
    this.#all = passes
      .flatMap((wanted) => urls.map((url) => ({ url, wanted })))
      .flatMap((entry, host) => tlsModes.map((tlsMode) => ({ ...entry, tlsMode, host })))
    this.current = this.#all[0]!
  }

  get count(): number {
    return this.#all.length
  }

  hasAlternative(error: unknown): boolean {
    return this.#retryable.has(error as object)
  }

  failed(route: Route, error: unknown): void {
    const later = this.#all.slice(this.#all.indexOf(route) + 1)
    // A server that allowed only clear text may have come to demand TLS.
    const needsOtherMode = route.tlsMode === 'disable' ? codeOf(error) === '28000' : isTlsUnusable(error)
    const otherMode = needsOtherMode
      ? this.#all.find((each) => each.host === route.host && each !== route)
      : undefined
    const nextHost = later.find(({ host }) => host !== route.host) ?? this.#all[0]!
    // Try the next host only if this one is unreachable. As in libpq, a server that rejects the user ends the attempts.
    const isUnreachable = isTransientServerError(error) || (error as { code?: unknown }).code === 'ENOTFOUND'
    if (otherMode !== undefined || (isUnreachable && nextHost.host !== route.host))
      this.#retryable.add(error as object)
    const firstStep = this.#all.find(({ host }) => host === route.host)!
    // Several connections may fail together, so only the first failure switches to the next host or TLS setting.
    if (this.current === route) this.current = otherMode ?? (isUnreachable ? nextHost : firstStep)
  }
}
