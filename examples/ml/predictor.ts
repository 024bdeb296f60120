import type { Cache, Dure, Keyspace } from 'dure'
import type { Customer, Features } from './dataset.ts'
import { NotFound } from './errors.ts'
import type { Model } from './model.ts'
import { Registry } from './registry.ts'
import { loadModel, MODEL } from './training.ts'

const FEATURES_TTL_MS = 24 * 3_600_000

/** The customer comes first, so that the inputs of all models share the customer's partition on Cassandra. */
const featuresKey = (customer: string): string => `${customer}/${MODEL}`

/** The feature store is leaderless, and one replica is enough: stale features are better than none. */
export const FEATURE_QUORUMS = { copies: 3, write: 1, read: 1 } as const

/** Serves predictions from any node that is running. Only `open` and `reload` need a majority. */
export class Predictor {
  /** How often this server has run the model. */
  computations = 0
  readonly #dure: Dure
  readonly #features: Keyspace<Features>
  readonly #cache: Cache<number>
  #live: { readonly version: number; readonly model: Model } | undefined

  private constructor(dure: Dure, features: Keyspace<Features>) {
    this.#dure = dure
    this.#features = features
    // `localMs` also keeps results in this process, so that there are hits while the store is unavailable.
    this.#cache = dure.cache('predictions', {
      ttlMs: 600_000,
      localMs: 60_000,
      sizeBytesMax: 10_000_000,
      storeTimeoutMs: 2_000,
    })
  }

  /** Keeps the features in `dure`, unless `features` is a keyspace of another store. */
  static async open(dure: Dure, features?: Keyspace<Features>): Promise<Predictor> {
    if (features !== undefined) return new Predictor(dure, features)
    await dure.createKeyspace('features', FEATURE_QUORUMS)
    return new Predictor(dure, dure.keyspace('features'))
  }

  /** Stores features, which expire unless they are refreshed. A batch job can afford to wait for all three replicas. */
  async putFeatures(
    customers: readonly Omit<Customer, 'hasLeft'>[],
    { acknowledge }: { readonly acknowledge?: number } = {},
  ): Promise<void> {
    const options = { acknowledge, ttlMs: FEATURES_TTL_MS }
    await Promise.all(
      customers.map(({ id, features }) => this.#features.put(featuresKey(id), features, options)),
    )
  }

  /** Loads the promoted model, and returns its version. If this fails, the previous model stays in use. */
  async reload(): Promise<number> {
    const { version, weights } = await new Registry(this.#dure).live(MODEL)
    this.#live = { version, model: await loadModel(this.#dure.blobs('weights'), weights) }
    return version
  }

  /** Returns the probability that each customer leaves, or null for one without features. */
  async predict(ids: readonly string[]): Promise<(number | null)[]> {
    if (this.#live === undefined) throw new NotFound('no model is loaded: promote one, and reload')
    const { version, model } = this.#live
    const entries = await this.#features.getMany(ids.map(featuresKey))
    const predictions = entries.map(({ value: features }) => {
      if (features === undefined) return null
      // The key has all that the result depends on, so neither a promotion nor new features need an invalidation.
      return this.#cache.getOrCompute(`${version}/${features.join()}`, () => {
        this.computations++
        return Number(model.predict(features).toFixed(2))
      })
    })
    return Promise.all(predictions)
  }
}
