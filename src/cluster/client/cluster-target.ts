import { DureError } from '../../foundation/errors.ts'
import { countSessions } from '../../ports/key-value/count-sessions.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { type MigrationTarget, STORE_FORMAT, type StoredFormat } from '../../ports/key-value/store-format.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { encodeCommand } from '../wire/command/codec.ts'
import type { Request, Response } from '../wire/envelope/envelope.ts'
import type { NodeStatus } from '../wire/node-status.ts'
import { Call, unexpected } from './call.ts'
import { knowsFormats } from './knows-formats.ts'
import { storeFormatIn } from './store-format-in.ts'
import type { Transport } from './transport.ts'

const TIMEOUT_MS = 10_000
const POLL_MS = 20

export interface ClusterTargetParts {
  readonly runtime: Runtime
  readonly transport: Transport
  /** A client of the same cluster that works on every format. */
  readonly store: KeyValueStore
  /** Called while the cluster's protocol version is too old for a migration. Throws if waiting cannot help. */
  readonly checkMembers?: (status: NodeStatus) => Promise<void>
}

/** Migrates a cluster, or the single node of a directory. The format is state of the system group. */
export class ClusterTarget implements MigrationTarget {
  readonly #parts: ClusterTargetParts

  constructor(parts: ClusterTargetParts) {
    this.#parts = parts
  }

  /** Throws if the cluster could not be migrated because a member is not upgraded. */
  async readFormat(call: CallOptions): Promise<StoredFormat> {
    const { runtime, checkMembers } = this.#parts
    const deadlineMs = runtime.clock.monotonicMs() + (call.timeoutMs ?? TIMEOUT_MS)
    let status = await this.#status(call)
    if (!knowsFormats(status.protocol_version)) await checkMembers?.(status)
    // The node that reports the format must have applied all that was committed before this call.
    const cursor = await this.#send({ kind: 'cursor' }, call)
    if (cursor.status !== 'cursor') throw unexpected(cursor)
    while (!knowsFormats(status.protocol_version) || status.applied_index + 1 < cursor.position.index) {
      if (runtime.clock.monotonicMs() > deadlineMs) {
        const message = `node ${status.node_id} has not caught up with its cluster and the newest protocol version in time: see dure status, and try again`
        throw new DureError('timeout', message, { retryable: true })
      }
      await new Promise<void>((resolve) => runtime.timer(POLL_MS, resolve))
      status = await this.#status(call)
    }
    return storeFormatIn(status)
  }

  countSessions(call: CallOptions): Promise<number> {
    return countSessions(this.#parts.store, call)
  }

  async beginMigration(call: CallOptions): Promise<KeyValueStore> {
    // A leader of the previous release would not understand the command.
    await this.readFormat(call)
    await this.#setFormat(true, call)
    return this.#parts.store
  }

  finishMigration(call: CallOptions): Promise<void> {
    return this.#setFormat(false, call)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#parts.store.close()
  }

  async #setFormat(isMigrating: boolean, call: CallOptions): Promise<void> {
    const command = encodeCommand({ kind: 'set-format', logTimeMs: 0, format: STORE_FORMAT, isMigrating })
    const response = await this.#send({ kind: 'command', command }, call)
    if (response.status !== 'command' || response.result.kind !== 'time-advanced') throw unexpected(response)
  }

  async #status(call: CallOptions): Promise<NodeStatus> {
    const response = await this.#send({ kind: 'status' }, call)
    if (response.status !== 'json') throw unexpected(response)
    return JSON.parse(response.json) as NodeStatus
  }

  #send(request: Request, { timeoutMs = TIMEOUT_MS, signal }: CallOptions): Promise<Response> {
    if (signal?.aborted) return Promise.reject(new DureError('aborted', 'the migration was interrupted'))
    const { runtime, transport } = this.#parts
    return new Promise((resolve, reject) => {
      const call = new Call<Response>(
        { runtime, transport, isClosed: false },
        timeoutMs,
        (error, response) => (response === undefined ? reject(error) : resolve(response)),
      )
      // Each attempt gets its own copy of a command, because a leader in this process stamps it in place.
      call.send(
        () =>
          request.kind === 'command' ? { ...request, command: new Uint8Array(request.command) } : request,
        (response) => call.succeed(response),
      )
    })
  }
}
