import { DureError } from '../../../foundation/errors.ts'
import type { KeyRange, WatchOptions } from '../../../ports/key-value/key-value-store.ts'
import { Call, Calls } from '../../core/call.ts'
import type { Connection } from '../connection/connection.ts'
import type { Connections } from '../connection/connections.ts'
import { type CallResult, classifyResult, grpc } from '../connection/grpc-status.ts'
import { historyNumber } from '../connection/identity.ts'
import type { Keys } from '../keys.ts'
import { RequestRejected, type Rpc } from '../rpc.ts'
import { decodeServerVersion, encodeStatus } from '../wire/control-messages.ts'
import { decodeRange, encodeRange } from '../wire/key-value-messages.ts'
import { compacted, EtcdWatch, type WatchHost, type WatchStart } from './etcd-watch.ts'
import { hasExactProgress } from './exact-progress.ts'
import { positionOf, type WatchPosition } from './watch-position.ts'

/** How long to wait for a health check's response before treating the etcd member as unresponsive. */
const HEALTH_CHECK_TIMEOUT_MS = 1_000
const RANGE = '/etcdserverpb.KV/Range'

/** Opens the watches of one store, and provides their connections. */
export class WatchSource implements WatchHost {
  readonly connections: Connections
  readonly #rpc: Rpc
  readonly #keys: Keys
  readonly #calls = new Calls('no etcd member responded')
  readonly #watches = new Set<EtcdWatch>()
  readonly #exact = new WeakMap<Connection, boolean>()
  readonly #serving = new WeakMap<Connection, Promise<boolean>>()

  constructor(rpc: Rpc, keys: Keys) {
    this.connections = rpc.connections
    this.#rpc = rpc
    this.#keys = keys
  }

  watch(range: KeyRange, options: WatchOptions | undefined): EtcdWatch {
    const from = options?.from
    const position = from === undefined ? undefined : positionOf(from)
    // etcd refuses an empty range, so watch a reserved key instead, whose changes are never delivered.
    const outer = this.#keys.toEtcdRange(range.from, range.to) ?? {
      from: this.#keys.history,
      end: nothingAfter(this.#keys.history),
    }
    const watch = new EtcdWatch({
      source: this,
      keys: this.#keys,
      range: outer,
      signal: options?.signal,
      begin: position === undefined ? this.#now(options) : Promise.resolve(position),
    })
    this.#watches.add(watch)
    return watch
  }

  /** Returns the watch position at etcd's current revision. */
  async now(call: Call): Promise<WatchPosition> {
    const message = encodeRange({ key: this.#keys.history, keysOnly: true })
    const { header } = decodeRange(await this.#rpc.request(call, RANGE, message))
    this.connections.checkHeader(header)
    return { history: historyNumber(this.connections.identity!), revision: header.revision, key: undefined }
  }

  /**
   * Calls `begin` with a connection on which a watch can resume from `position`. `begin` must open its stream
   * synchronously. Rejects with `compacted` if the position comes from another cluster, or from data that has since
   * been wiped or lost.
   */
  async connect(position: WatchPosition, begin: (start: WatchStart) => void): Promise<void> {
    const asked = await this.connections.connect()
    if (position.history !== historyNumber(this.connections.identity!)) throw compacted()
    const isExact = await this.#calls.run(undefined, async (call) => {
      // Check that the cluster has reached the cursor's revision. The cursor may come from writes that were lost since,
      // and etcd would silently wait for that revision instead of failing.
      if (position.revision > this.connections.revision) {
        const now = await this.now(call)
        if (position.revision > now.revision) throw compacted()
      }
      let isProgressExact = this.#exact.get(asked)
      if (isProgressExact === undefined) {
        isProgressExact = await this.#isProgressExact(call)
        this.#exact.set(asked, isProgressExact)
      }
      return isProgressExact
    })
    await this.connections.withRoomForStream((connection) => {
      // Whether progress notifications can be trusted (`isExact`) depends on the etcd version. Trust them only if this
      // connection is to the member whose version was checked.
      const isProgressExact = isExact && connection.endpoint === asked.endpoint
      begin({ connection, token: this.connections.token, isProgressExact })
    })
  }

  /** Whether a member responds to a linearizable read. Concurrent callers share one request. */
  isServing(connection: Connection): Promise<boolean> {
    return this.#serving.getOrInsertComputed(connection, () =>
      this.#checkServing(connection).finally(() => this.#serving.delete(connection)),
    )
  }

  forget(watch: EtcdWatch): void {
    this.#watches.delete(watch)
  }

  async close(): Promise<void> {
    for (const watch of [...this.#watches]) watch.storeClosed()
    await this.#calls.close(0)
  }

  #now(options: WatchOptions | undefined): Promise<WatchPosition> {
    const { signal } = options ?? {}
    return this.#calls.run(signal === undefined ? {} : { signal }, (call) => this.now(call))
  }

  async #checkServing(connection: Connection): Promise<boolean> {
    const message = encodeRange({ key: this.#keys.history, keysOnly: true })
    const ended = await new Call(HEALTH_CHECK_TIMEOUT_MS).wait<CallResult>(
      HEALTH_CHECK_TIMEOUT_MS,
      (resolve) => connection.call(RANGE, message, HEALTH_CHECK_TIMEOUT_MS, this.connections.token, resolve),
    )
    const verdict = ended === undefined ? 'unknown' : classifyResult(ended)
    // Count an authentication or permission error as healthy: the member has responded, and these errors do not affect
    // a running watch.
    return verdict !== 'unknown' && verdict !== 'refused'
  }

  async #isProgressExact(call: Call): Promise<boolean> {
    let version: string
    try {
      version = decodeServerVersion(
        await this.#rpc.request(call, '/etcdserverpb.Maintenance/Status', encodeStatus()),
      )
    } catch (error) {
      // "Permission denied" implies etcd 3.5.28, 3.6.0 or later, because only those versions require the root role for
      // a status request. In all of them, progress notifications can be trusted.
      if (error instanceof RequestRejected && error.ended.status === grpc.permissionDenied) return true
      if (error instanceof DureError && !error.retryable) return false
      throw error
    }
    return hasExactProgress(version)
  }
}

/** Returns the exclusive end of a range that contains only `key`. */
function nothingAfter(key: Uint8Array): Uint8Array {
  const end = new Uint8Array(key.length + 1)
  end.set(key)
  return end
}
