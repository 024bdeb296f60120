import { setTimeout as sleep } from 'node:timers/promises'
import type { AnyKeyspaceSettings } from '../../blocks/keyspace/create-keyspace.ts'
import { encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore, ReadLevel } from '../../ports/key-value/key-value-store.ts'
import { OwnWrites } from '../../ports/key-value/read-session.ts'

/**
 * The kind of call to measure: a write, a read at the keyspace's default consistency (`read`), or a read at a given
 * consistency level.
 */
export type ProbeCall = 'write' | 'read' | ReadLevel

/** A client that is pinned to one node. */
export interface NodeClient {
  readonly node: number
  readonly store: KeyValueStore
}

export interface Sample {
  readonly node: number
  /** Undefined if the call failed or timed out. */
  readonly latencyMs: number | undefined
  /** Whether the read was stale: it missed a write that was acknowledged earlier. */
  readonly isOld: boolean
}

export const RESPONSE_MS_MAX = 1_000
/** Calls start at this interval without waiting for each other, which avoids coordinated omission. */
const DISTANCE_MS = 5

interface ProbedKey {
  readonly key: Uint8Array
  readonly session: OwnWrites
  acknowledged: number
}

/**
 * Makes the calls that `dure pacelc` measures. It uses a test keyspace (`twin`), which has the settings of the user's
 * keyspace but none of its keys.
 */
export class Probe {
  readonly twin: string
  readonly #merges: boolean
  readonly #clients: readonly NodeClient[]
  /** For each round, the key that each client writes. */
  readonly #rounds: readonly (readonly ProbedKey[])[]
  readonly #signal: AbortSignal

  constructor(
    settings: AnyKeyspaceSettings | undefined,
    clients: readonly NodeClient[],
    rounds: number,
    signal: AbortSignal,
  ) {
    this.twin = `pacelc-${checksum(utf8(JSON.stringify(settings ?? null))).toString(36)}`
    this.#merges = settings?.copy === 'quorum' && settings.type !== undefined
    this.#clients = clients
    this.#signal = signal
    this.#rounds = Array.from({ length: rounds }, (_, round) =>
      clients.map(({ node }) => ({
        key: encodeKey(this.twin, `${node}-${round}`),
        session: new OwnWrites(),
        acknowledged: 0,
      })),
    )
  }

  async run(call: ProbeCall): Promise<Sample[]> {
    const samples: Promise<Sample>[] = []
    for (const [round, keys] of this.#rounds.entries()) {
      for (const [i, client] of this.#clients.entries()) {
        // For writes and read-your-writes reads, each client uses its own key. Other reads rotate through the keys of
        // all clients.
        const writer = call === 'write' || call === 'read-your-writes' ? i : (i + round) % keys.length
        samples.push(this.#sample(client, call, keys[writer]!))
        await sleep(DISTANCE_MS, undefined, { signal: this.#signal })
      }
    }
    return Promise.all(samples)
  }

  async #sample({ node, store }: NodeClient, call: ProbeCall, probed: ProbedKey): Promise<Sample> {
    const beganMs = performance.now()
    try {
      const { version } = await this.#call(store, call, probed)
      if (call === 'write') probed.acknowledged = version
      return { node, latencyMs: performance.now() - beganMs, isOld: version < probed.acknowledged }
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      return { node, latencyMs: undefined, isOld: false }
    }
  }

  #call(
    store: KeyValueStore,
    call: ProbeCall,
    { key, session }: ProbedKey,
  ): Promise<{ readonly version: number }> {
    const timeoutMs = RESPONSE_MS_MAX
    if (call === 'read') return store.get(key, { timeoutMs })
    if (call === 'read-your-writes') return store.get(key, { timeoutMs, consistency: call, session })
    if (call !== 'write') return store.get(key, { timeoutMs, consistency: call })
    if (this.#merges) return store.update!(key, [['add', 1]], { timeoutMs, session })
    return store.put(key, utf8('1'), { timeoutMs, session })
  }
}
