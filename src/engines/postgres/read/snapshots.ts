import { DureError } from '../../../foundation/errors.ts'
import { ownIo } from '../../../tracing/own-io.ts'
import { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'

const IDLE_CONNECTIONS_MAX = 2
const IDLE_MS = 5_000
const ROLLBACK_MS = 1_000
const BEGIN = 'begin isolation level repeatable read read only'

type Client = Awaited<ReturnType<Connections['connect']>>
type Row = Readonly<Record<string, unknown>>

/** A read-only transaction, all of whose statements see the same commits. */
export interface Snapshot {
  /** Throws `snapshot-expired` if the transaction has ended, for example because the server restarted. */
  query(call: Call, text: string, values?: unknown[]): Promise<readonly Row[]>
  end(): Promise<void>
}

/**
 * Provides the read-only transactions in which ranges longer than one page are scanned, and reuses their connections.
 * These connections are separate from the main pool. Otherwise long scans could use up the pool, and block the reads
 * and commits that their callers make while iterating.
 */
export class Snapshots {
  readonly #connections: Connections
  /** The idle connections, each with the timer that closes it if it is not reused. */
  readonly #idle = new Map<Client, NodeJS.Timeout>()
  #isClosed = false

  constructor(connections: Connections) {
    this.#connections = connections
  }

  async begin(call: Call): Promise<Snapshot> {
    for (;;) {
      const reused = [...this.#idle.keys()].at(-1)
      if (reused !== undefined) this.#take(reused)
      const snapshot = this.#snapshotOn(reused ?? (await this.#connections.connect(call)))
      try {
        await snapshot.query(call, BEGIN)
        return snapshot
      } catch (error) {
        await snapshot.end()
        // If a reused idle connection turns out to be broken, ignore the error and try the next connection.
        if (reused === undefined || (error as DureError).code !== 'snapshot-expired') throw error
      }
    }
  }

  close(): void {
    this.#isClosed = true
    for (const client of this.#idle.keys()) discard(this.#take(client))
  }

  #snapshotOn(client: Client): Snapshot {
    let isReusable = true
    const query: Snapshot['query'] = async (call, text, values) => {
      isReusable = false
      const ended = await call.waitForShared(ownIo(() => client.query<Row>(text, values)))
      if (ended === undefined) throw call.timeoutError()
      if ('error' in ended) {
        const message = 'the server no longer has the snapshot of this range: restart the scan'
        throw new DureError('snapshot-expired', message, { retryable: true, cause: ended.error })
      }
      isReusable = true
      return ended.value.rows
    }
    const end = async (): Promise<void> => {
      // If the rollback fails, closing the connection ends the transaction.
      if (isReusable) await query(new Call(ROLLBACK_MS), 'rollback').catch(() => undefined)
      if (!isReusable || this.#isClosed || this.#idle.size >= IDLE_CONNECTIONS_MAX) return discard(client)
      this.#idle.set(
        client,
        setTimeout(() => discard(this.#take(client)), IDLE_MS),
      )
    }
    return { query, end }
  }

  #take(client: Client): Client {
    clearTimeout(this.#idle.get(client))
    this.#idle.delete(client)
    return client
  }
}

/** Closes a connection. Errors are ignored, because they only mean that it is already broken. */
const discard = (client: Client): void => void client.end().catch(() => undefined)
