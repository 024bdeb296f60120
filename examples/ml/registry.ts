import type { Dure, Keyspace } from 'dure'
import { NotFound } from './errors.ts'

interface Model {
  /** The blob key of each version's weights, starting with version 1. */
  readonly versions: readonly string[]
  /** The version in production. */
  readonly live?: number
}

/** Strongly consistent: version numbers are unique, and no read returns the previous version after a promotion. */
export class Registry {
  readonly #dure: Dure
  readonly #models: Keyspace<Model>

  constructor(dure: Dure) {
    this.#dure = dure
    this.#models = dure.keyspace('models')
  }

  /** Returns the version number. The same weights get the same number, so a retry is safe. */
  register(name: string, weights: string): Promise<number> {
    return this.#dure.transact(async (tx) => {
      const model: Model = (await tx.get(this.#models, name)).value ?? { versions: [] }
      if (model.versions.includes(weights)) return model.versions.indexOf(weights) + 1
      tx.put(this.#models, name, { ...model, versions: [...model.versions, weights] })
      return model.versions.length + 1
    })
  }

  /** Returns the version with these weights, or null if they are not registered. */
  async find(name: string, weights: string): Promise<number | null> {
    const { value: model } = await this.#models.get(name)
    return model?.versions.includes(weights) ? model.versions.indexOf(weights) + 1 : null
  }

  promote(name: string, version: number): Promise<void> {
    return this.#dure.transact(async (tx) => {
      const { value: model } = await tx.get(this.#models, name)
      if (model?.versions[version - 1] === undefined) throw new NotFound(`${name} has no version ${version}`)
      tx.put(this.#models, name, { ...model, live: version })
    })
  }

  async live(name: string): Promise<{ version: number; weights: string }> {
    const { value: model } = await this.#models.get(name)
    if (model?.live === undefined) throw new NotFound(`no version of ${name} is in production: promote one`)
    return { version: model.live, weights: model.versions[model.live - 1]! }
  }
}
