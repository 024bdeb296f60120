import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Client } from './client.ts'
import type { RunCall } from './run-call.ts'

/**
 * After the cluster has reported a protocol version that is too low for a feature, the client waits this long before it
 * asks again. It is short, because a new or freshly upgraded cluster soon raises its version.
 */
const RETRY_INTERVAL_MS = 1_000

/**
 * Tracks the cluster's protocol version. A node closes the connection on an unknown request, so newer request
 * kinds are sent only when every member supports them. The version never decreases, so a sufficient version
 * is cached.
 */
export class ClusterProtocol {
  readonly #runtime: Runtime
  readonly #client: Client
  readonly #run: RunCall
  #inUse = 0
  #retryAtMs = Number.NEGATIVE_INFINITY

  constructor(runtime: Runtime, client: Client, run: RunCall) {
    this.#runtime = runtime
    this.#client = client
    this.#run = run
  }

  /** Whether the cluster is already known to use at least this protocol version. Sends no request. */
  hasReached(version: number): boolean {
    return this.#inUse >= version
  }

  /**
   * Whether the cluster uses at least this protocol version. Unlike `reaches`, it asks a node again even if a recent
   * response reported a lower version.
   */
  reachesNow(version: number, options: CallOptions): Promise<boolean> {
    this.#retryAtMs = Number.NEGATIVE_INFINITY
    return this.reaches(version, options)
  }

  async reaches(version: number, { signal, timeoutMs }: CallOptions): Promise<boolean> {
    if (this.#inUse >= version) return true
    if (this.#runtime.clock.monotonicMs() < this.#retryAtMs) return false
    const found = await this.#run<number>({ signal, timeoutMs }, false, (leftMs, done) =>
      this.#client.protocolVersion(leftMs, done),
    )
    this.#inUse = Math.max(this.#inUse, found)
    this.#retryAtMs = this.#runtime.clock.monotonicMs() + RETRY_INTERVAL_MS
    return this.#inUse >= version
  }
}
