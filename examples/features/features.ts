import type { Dure, Keyspace } from '../../src/entries/index.ts' // 'dure' in a project of your own

/** The model's inputs for one user. */
export interface Features {
  readonly clicks: number
  readonly score: number
  /** When they were computed. */
  readonly atMs: number
}

export interface Found {
  readonly features: ReadonlyMap<string, Features>
  /** The age of the oldest features. */
  readonly ageMs: number
}

/** The number of concurrent writes. */
const AT_ONCE = 500

/** Features for online inference. Any running node serves reads and writes. */
export class FeatureStore {
  readonly #keyspace: Keyspace<Features>

  private constructor(keyspace: Keyspace<Features>) {
    this.#keyspace = keyspace
  }

  static async open(dure: Dure): Promise<FeatureStore> {
    await dure.createKeyspace('features', { copies: 3, write: 1, read: 1 })
    return new FeatureStore(dure.keyspace<Features>('features'))
  }

  /** Stores the output of a batch job. */
  async load(batch: Iterable<readonly [user: string, features: Features]>): Promise<number> {
    let count = 0
    const left = batch[Symbol.iterator]()
    const write = async (): Promise<void> => {
      for (let next = left.next(); !next.done; next = left.next()) {
        const [user, features] = next.value
        await this.#keyspace.put(user, features)
        count++
      }
    }
    await Promise.all(Array.from({ length: AT_ONCE }, write))
    return count
  }

  /** Reads the features for one prediction concurrently. Users without features are omitted. */
  async get(users: readonly string[], nowMs: number): Promise<Found> {
    const entries = await Promise.all(users.map((user) => this.#keyspace.get(user)))
    const features = new Map<string, Features>()
    for (const [i, { value }] of entries.entries()) if (value !== undefined) features.set(users[i]!, value)
    const oldestMs = Math.min(nowMs, ...[...features.values()].map(({ atMs }) => atMs))
    return { features, ageMs: nowMs - oldestMs }
  }
}
