import type { Dure, Keyspace } from 'dure'
import { z } from 'zod'
import { Refusal } from '../common/refusal.ts'

const City = z.object({ name: z.string(), country: z.string(), lat: z.coerce.number() })
export type City = z.infer<typeof City>

export interface ListedCity extends City {
  readonly key: string
}

/** These can be chosen on any store, even if no cities were imported. */
const featured: ReadonlyMap<string, City> = new Map([
  ['KR/Seoul', { name: 'Seoul', country: 'KR', lat: 37.57 }],
  ['KR/Busan', { name: 'Busan', country: 'KR', lat: 35.1 }],
  ['KE/Nairobi', { name: 'Nairobi', country: 'KE', lat: -1.28 }],
  ['PT/Lisbon', { name: 'Lisbon', country: 'PT', lat: 38.73 }],
  ['NO/Tromsø', { name: 'Tromsø', country: 'NO', lat: 69.65 }],
])

const SUGGESTIONS = 12
const randomLetter = (): string => String.fromCharCode('A'.charCodeAt(0) + Math.floor(Math.random() * 26))

/** The cities that `npm start` imports, under keys such as `KR/Seoul/37.566,126.9784`. */
export class Cities {
  readonly #imported: Keyspace<unknown>

  constructor(dure: Dure) {
    this.#imported = dure.keyspace('default', { consistency: 'eventual' })
  }

  async get(key: string): Promise<City> {
    const { data } = City.safeParse(featured.get(key) ?? (await this.#imported.get(key)).value)
    if (data === undefined)
      throw new Refusal('not-found', `there is no city ${key}: use a key of GET /cities`)
    return data
  }

  /** Returns the featured cities, and a random choice of the imported ones. */
  async suggest(): Promise<ListedCity[]> {
    const found = new Map(featured)
    for (let i = 0; i < SUGGESTIONS; i++) {
      const from = `${randomLetter()}${randomLetter()}/${randomLetter()}`
      // Other programs also use the default keyspace, so rows that are not cities are skipped.
      for await (const { key, value } of this.#imported.list({ from, limit: 1, onUnreadable() {} })) {
        const { data } = City.safeParse(value)
        if (data !== undefined) found.set(key, data)
      }
    }
    return Array.from(found, ([key, city]) => ({ key, ...city }))
  }
}
