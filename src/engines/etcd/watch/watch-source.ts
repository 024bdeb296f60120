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

/** Nobody has to wait longer for the answer of a member that serves. */
const HEALTH_CHECK_TIMEOUT_MS = 1_000
const RANGE = '/etcdserverpb.KV/Range'

/** What the watches of one store need of it. */
export class WatchSource implements WatchHost {
  readonly connections: Connections
  readonly #rpc: Rpc
  readonly #keys: Keys
  readonly #calls = new Calls('no member of etcd answered')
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
    // etcd refuses an empty range: such a watch sees nothing, from a key that nobody has to itself.
    const outer = this.#keys.toEtcdRange(range.from, range.to) ?? {
      from: this.#keys.history,
      end: nothingAfter(this.#keys.history),
    }
    const watch = new EtcdWatch({
      ...{ source: this, keys: this.#keys, range: outer, signal: options?.signal },
      begin: position === undefined ? this.#now(options) : Promise.resolve(position),
    })
    this.#watches.add(watch)
    return watch
  }

  /** The place of now. */
  async now(call: Call): Promise<WatchPosition> {
    const message = encodeRange({ key: this.#keys.history, keysOnly: true })
    const { header } = decodeRange(await this.#rpc.request(call, RANGE, message))
    this.connections.checkHeader(header)
    return { history: historyNumber(this.connections.identity!), revision: header.revision, key: undefined }
  }

  /**
   * Runs `begin` where one can watch after a place: it opens its stream before it returns. Rejects with `compacted` for a
   * place of another history.
   */
  async connect(position: WatchPosition, begin: (start: WatchStart) => void): Promise<void> {
    const asked = await this.connections.connect()
    if (position.history !== historyNumber(this.connections.identity!)) throw compacted()
    const isExact = await this.#calls.run(undefined, async (call) => {
      // From a revision that is not there yet, etcd would wait for it: but it may be one of a lost future.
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
      // Another member, which came into use since, may have another version.
      const isProgressExact = isExact && connection.endpoint === asked.endpoint
      begin({ connection, token: this.connections.token, isProgressExact })
    })
  }

  /** Whether a member answers, and with what the cluster agreed on. Asked once for all who ask at a time. */
  isServing(connection: Connection): Promise<boolean> {
    let asked = this.#serving.get(connection)
    if (asked === undefined) {
      asked = this.#checkServing(connection).finally(() => this.#serving.delete(connection))
      this.#serving.set(connection, asked)
    }
    return asked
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
    // Whoever asks for a login, or denies this user the read, is there: that is no matter of a watch that began.
    return verdict !== 'unknown' && verdict !== 'refused'
  }

  async #isProgressExact(call: Call): Promise<boolean> {
    let version: string
    try {
      version = decodeServerVersion(
        await this.#rpc.request(call, '/etcdserverpb.Maintenance/Status', encodeStatus()),
      )
    } catch (error) {
      // Only later versions keep their status from users without the root role: 3.6.0 and 3.5.28 were the first.
      if (error instanceof RequestRejected && error.ended.status === grpc.permissionDenied) return true
      if (error instanceof DureError && !error.retryable) return false
      throw error
    }
    return hasExactProgress(version)
  }
}

/** The end of a range that holds this key alone and, as it is one of ours, nothing for a caller. */
function nothingAfter(key: Uint8Array): Uint8Array {
  const end = new Uint8Array(key.length + 1)
  end.set(key)
  return end
}
