import type { Client } from 'pg'
import { listenerLockSql } from '../schema/offers.ts'

const sessions = new WeakMap<Client, ListeningSession>()

/**
 * A connection for notifications, which many stores may share. A store polls until it listens, so stores that start
 * together must not take turns: they share one check of the connection, and one request for their channels.
 */
export class ListeningSession {
  readonly #client: Client
  #isUsable: Promise<boolean> | undefined
  /** The channels of the request that has not been sent yet. */
  readonly #channels: string[] = []
  #lastRequest: Promise<unknown> = Promise.resolve()
  #ending: Promise<void> | undefined

  private constructor(client: Client) {
    this.#client = client
  }

  static of(client: Client): ListeningSession {
    if (!sessions.has(client)) sessions.set(client, new ListeningSession(client))
    return sessions.get(client)!
  }

  /** Returns false if the first caller's `check` has. After an error, the caller must end the session. */
  async listen(channel: string, check: () => Promise<boolean>): Promise<boolean> {
    this.#isUsable ??= check()
    if (!(await this.#isUsable)) return false
    const send = (): Promise<unknown> =>
      this.#client.query(this.#channels.splice(0).map(listenSql).join('; '))
    if (this.#channels.push(channel) === 1) this.#lastRequest = this.#lastRequest.then(send, send)
    await this.#lastRequest
    return true
  }

  /** Closes the connection. Errors are ignored, because they only mean that it is already broken. */
  end(): Promise<void> {
    this.#ending ??= this.#client.end().catch(() => undefined)
    return this.#ending
  }
}

const listenSql = (channel: string): string =>
  `listen ${channel}; select pg_advisory_lock_shared(${listenerLockSql(`'${channel}'`)})`
