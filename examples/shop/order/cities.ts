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
    const random = await Promise.all(Array.from({ length: SUGGESTIONS }, () => this.#random()))
    const cities = new Map([...featured, ...random.filter((entry) => entry !== undefined)])
    return Array.from(cities, ([key, city]) => ({ key, ...city }))
  }

  async #random(): Promise<[string, City] | undefined> {
    const [, inCountry] = (await this.#firstFrom(randomLetter() + randomLetter())) ?? []
    return inCountry && this.#firstFrom(`${inCountry.country}/${randomLetter()}`)
  }

  /** Other programs also use the default keyspace, so a row that is not a city is ignored. */
  async #firstFrom(from: string): Promise<[string, City] | undefined> {
    const [row] = await Array.fromAsync(this.#imported.list({ from, limit: 1, onUnreadable() {} }))
    const { data } = City.safeParse(row?.value)
    return row && data && [row.key, data]
  }
}
