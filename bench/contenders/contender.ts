/**
 * A cluster of three nodes on this machine: what every benchmark is run against.
 *
 * ```ts
 * await contender.start()
 * const client = await connect(contender.target)
 * await client.put(key, value)
 * await contender.stop()
 * ```
 */
export interface Contender {
  readonly name: 'etcd' | 'dure'
  /** Where a load generator in another process connects. */
  readonly target: Target
  /** Process ids of the nodes that run now. */
  readonly pids: readonly number[]
  /** Starts the nodes; returns once they have a leader. */
  start(): Promise<void>
  /** Waits for a leader, and returns its node number and term. */
  leader(): Promise<Leader>
  /** `kill -9`; returns at once, without waiting for anything. */
  kill(node: number): void
  /** Starts a node that was killed, on its old directory. */
  restart(node: number): Promise<void>
  /** Resolves once the node has applied everything that the leader has committed so far. */
  caughtUp(node: number): Promise<void>
  /** Does one linearizable read on this node, and returns whether the key exists. Rejects if the node does not respond. */
  readFrom(node: number, key: Uint8Array): Promise<boolean>
  /** The size of the node's write-ahead log, if the store reports it. */
  logBytes(node: number): Promise<number | undefined>
  /** Connects a client that survives the failure of its node. */
  connectRetrying(): Promise<RetryingClient>
  stop(): Promise<void>
}

/** Retries a write on any node until it is acknowledged. */
export interface RetryingClient {
  put(key: Uint8Array, value: Uint8Array, timeoutMs: number): Promise<void>
  close(): Promise<void>
}

export interface Leader {
  /** Zero-based. */
  readonly node: number
  readonly term: number
}

/** What a client needs to know: plain data, sent to the load generator's process. */
export interface Target {
  readonly name: Contender['name']
  /** `host:port` for clients, by node. */
  readonly addresses: readonly string[]
  /** The number of connections to open, if the client supports a choice. */
  readonly connections: number
  /** The directory with the client certificates. Without it, connections are not encrypted. */
  readonly certificates?: string | undefined
}

/** A connection to a contender's leader. Every call rejects when it was not acknowledged. */
export interface ContenderClient {
  /** Durable on a majority when it resolves. */
  put(key: Uint8Array, value: Uint8Array): Promise<unknown>
  /** A linearizable read: true when the key exists. */
  get(key: Uint8Array): Promise<boolean>
  /**
   * Starts the given number of watchers on this prefix, and resolves once all are ready. `changed` then receives the
   * value of every change, once per watcher.
   */
  watch(prefix: Uint8Array, watchers: number, changed: (value: Uint8Array) => void): Promise<void>
  grantLease(ttlMs: number): Promise<LeaseHandle>
  /** Resolves once the lease is renewed. Rejects if it does not exist. */
  keepAlive(lease: LeaseHandle): Promise<void>
  close(): Promise<void>
}

/** A contender's identifier for a lease. */
export type LeaseHandle = number | string
