import { COLLECTION_INTERVAL_MS, collectAll } from '../../blocks/blob/collect.ts'
import { SWEEP_INTERVAL_MS } from '../../blocks/core/sweeps.ts'
import { eraseRemovedStreams } from '../../blocks/event-store/erase-copies.ts'
import { sweepTopics } from '../../blocks/topic/abandoned-topics.ts'
import { retentionRequests, serveRetentionRequest } from '../../blocks/topic/retention-requests.ts'
import { StoredEventLog } from '../../blocks/topic/stored-log/stored-event-log.ts'
import { text } from '../../foundation/bytes.ts'
import type { KeyValueStore, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { Log } from '../log/log.ts'

interface RetentionDependencies {
  readonly store: KeyValueStore
  /**
   * Whether this node is the Raft leader. Only the leader trims topics, although it is harmless if two nodes both do
   * during a change of leader.
   */
  readonly isLeading: () => boolean
  readonly log: Log
}

const POLL_MS = 500
/** The number of topics that are trimmed concurrently, so that a large backlog in one does not delay the others. */
const CONCURRENCY = 8

/**
 * Deletes events that are older than a topic's retention time (`keepMs`), on behalf of publishers that have no
 * permission to delete them, the events of removed streams, and the unused chunks of blobs. It runs only while this node is the Raft leader.
 */
export class RetentionService {
  readonly #dependencies: RetentionDependencies
  readonly #running = new Set<string>()
  readonly #timer = setInterval(() => void this.#poll(), POLL_MS).unref()
  readonly #sweepTimer = setInterval(() => this.#sweep(), SWEEP_INTERVAL_MS).unref()
  readonly #blobTimer = setInterval(() => void this.#collectBlobs(), COLLECTION_INTERVAL_MS).unref()
  #isCollecting = false
  #isPolling = false
  #isClosed = false

  constructor(parts: RetentionDependencies) {
    this.#dependencies = parts
  }

  /**
   * Stops polling for requests to trim topics. If closing the node interrupts a trim, the topic's publisher requests it
   * again.
   */
  close(): void {
    this.#isClosed = true
    clearInterval(this.#timer)
    clearInterval(this.#sweepTimer)
    clearInterval(this.#blobTimer)
  }

  #sweep(): void {
    const { store, isLeading } = this.#dependencies
    if (!isLeading()) return
    for (const sweep of [sweepTopics, eraseRemovedStreams])
      sweep({ store, runtime: nodeTime }).catch((error: unknown) => this.#warn({ error }))
  }

  async #collectBlobs(): Promise<void> {
    const { store, isLeading } = this.#dependencies
    if (this.#isCollecting || !isLeading()) return
    this.#isCollecting = true
    await collectAll({ store, runtime: nodeTime }).catch((error: unknown) => this.#warn({ error }))
    this.#isCollecting = false
  }

  async #poll(): Promise<void> {
    const { store, isLeading } = this.#dependencies
    if (this.#isPolling || !isLeading()) return
    this.#isPolling = true
    try {
      for await (const row of store.range(retentionRequests, { consistency: 'eventual' })) {
        const dependencies = this.#serve(row)
        if (this.#running.size >= CONCURRENCY) await dependencies
      }
    } catch (error) {
      this.#warn({ error })
    } finally {
      this.#isPolling = false
    }
  }

  async #serve(row: StoredRow): Promise<void> {
    const { store } = this.#dependencies
    const request = text(row.key).replaceAll('\0', '/')
    if (this.#isClosed || this.#running.has(request)) return
    this.#running.add(request)
    try {
      await serveRetentionRequest({ store, log: new StoredEventLog(store), runtime: nodeTime }, row)
    } catch (error) {
      this.#warn({ request, error })
    } finally {
      this.#running.delete(request)
    }
  }

  #warn(fields: { readonly request?: string; readonly error: unknown }): void {
    if (!this.#isClosed) this.#dependencies.log.warn('retention-failed', fields)
  }
}
