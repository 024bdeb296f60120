import { expect } from 'vitest'

const LINES_PER_CHUNK = 250
const SHOWN_MAX = 5

/** The keys whose number ends in one of these digits. Each tenth is spread over all nodes and partitions. */
export type Tenths = readonly number[]
export const ALL: Tenths = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]

export interface Feature {
  readonly key: string
  readonly value: unknown
  /** Undefined if the reader cannot see TTLs. */
  readonly hasTtl?: boolean
}

interface Load {
  readonly number: number
  readonly hasTtl: boolean
}

/** Padded, so that key order is numeric order. */
const keyOf = (index: number): string => `user-${String(index).padStart(8, '0')}`

/** About 200 bytes, which differ for each key and load. */
const jsonOf = (index: number, { number }: Load): string =>
  `{"id":"${keyOf(index)}","load":${number},"vector":[${`${index * 31 + number},`.repeat(18)}0]}`

/** Generates the records of a feature store, and knows what each key must hold. */
export class Features {
  readonly #keyCount: number
  /** The latest load of each tenth that exists. */
  readonly #loads = new Map<number, Load>()
  #loadCount = 0

  constructor(keyCount: number) {
    this.#keyCount = keyCount
  }

  get liveCount(): number {
    return (this.#keyCount / 10) * this.#loads.size
  }

  /** Yields new values as JSON lines, and awaits `interrupt` after a third of them. */
  async *load(tenths: Tenths, hasTtl: boolean, interrupt?: () => Promise<unknown>): AsyncGenerator<Buffer> {
    const load = { number: ++this.#loadCount, hasTtl }
    for (const tenth of tenths) this.#loads.set(tenth, load)
    const lines: string[] = []
    for (let index = 0; index < this.#keyCount; index++) {
      if (index === Math.floor(this.#keyCount / 3)) await interrupt?.()
      if (tenths.includes(index % 10)) lines.push(`${jsonOf(index, load)}\n`)
      if (lines.length === LINES_PER_CHUNK) yield Buffer.from(lines.splice(0).join(''))
    }
    yield Buffer.from(lines.join(''))
  }

  expire(tenths: Tenths): void {
    for (const tenth of tenths) this.#loads.delete(tenth)
  }

  /** Checks that `found` has exactly the live keys, in order, each with its latest value. */
  async audit(found: AsyncIterable<Feature>): Promise<void> {
    const wrong: Feature[] = []
    let count = 0
    let previousKey = ''
    for await (const feature of found) {
      if ((feature.key <= previousKey || !this.#isLatest(feature)) && wrong.length < SHOWN_MAX)
        wrong.push(feature)
      previousKey = feature.key
      count++
    }
    expect({ count, wrong }).toEqual({ count: this.liveCount, wrong: [] })
  }

  #isLatest({ key, value, hasTtl }: Feature): boolean {
    const index = Number(key.slice('user-'.length))
    const load = this.#loads.get(index % 10)
    if (load === undefined || hasTtl === !load.hasTtl) return false
    return JSON.stringify(value) === jsonOf(index, load)
  }
}
