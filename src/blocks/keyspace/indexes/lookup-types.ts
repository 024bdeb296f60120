import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import type { Catalog } from './catalog.ts'
import type { IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { restOf, slotOf } from './index-layout.ts'
import { type Bounds, type IndexRange, isWithin } from './index-range.ts'
import type { IndexSet } from './index-set.ts'
import { type Binary, encodeIndexValue, partOffsets, typeAt, VALUES_FROM, VALUES_TO } from './index-value.ts'
import { type Hit, IndexRead } from './read-index.ts'

const OPTIONS = ['from', 'to', 'equals', 'prefix'] as const

/** A value of a lookup, or one element of a compound value. */
interface Part {
  readonly description: string
  readonly offset: number
  /** The index values that are compared with this part, because their earlier elements are equal. */
  readonly compared: Bounds
  readonly ofSameType: Bounds
  /** The type of a compared value, if it differs. */
  otherType?: string
}

/**
 * Detects a lookup with a type that no compared index value has. Values sort by type first, so such a bound would select
 * all rows or none, and `equals` would miss the row that the caller means. Both are refused.
 */
export class LookupTypes {
  readonly #set: IndexSet
  readonly #index: DeclaredIndex
  readonly #parts: readonly Part[]

  constructor(set: IndexSet, index: DeclaredIndex, range: IndexRange) {
    this.#set = set
    this.#index = index
    this.#parts = OPTIONS.flatMap((option) => partsOf(index.name, option, range[option]))
  }

  /** Checks the lookup against a complete index. It reads only if neither `hits` nor an earlier lookup shows the type. */
  async checkIndex(hits: readonly Hit[], catalog: Catalog, call: IndexCall): Promise<void> {
    const { space } = this.#set
    const at = (position: Binary): Uint8Array => space.layout.entry(slotOf(this.#index.name, position))
    for (const hit of hits) this.observe(hit)
    for (const { compared, ofSameType, description } of this.#unchecked()) {
      const range = { from: at(compared.from), to: at(compared.to) }
      if (range.to.length > limits.keyBytesMax) continue
      const [entry] = await call.range(range, { limit: 1 })
      if (entry === undefined) continue
      if (isWithin(ofSameType, restOf(entry.key, at('')))) {
        this.#set.checkedLookups.add(description)
        continue
      }
      // Entries may be stale, so only rows prove a mismatch. An unreadable row proves nothing.
      for (const bounds of [compared, ofSameType]) {
        const read = new IndexRead(space, this.#index, catalog, call)
        for (const hit of await read.run({ bounds, count: 1, onUnreadable: () => {} })) this.observe(hit)
      }
    }
    this.report()
  }

  observe({ position }: Hit): void {
    for (const part of this.#unchecked()) {
      if (isWithin(part.ofSameType, position)) this.#set.checkedLookups.add(part.description)
      else if (isWithin(part.compared, position)) part.otherType = typeAt(position, part.offset).name
    }
  }

  /** Refuses the lookup if the observed rows have only other types. */
  report(): void {
    const { where } = this.#set.space
    for (const { description, otherType } of this.#unchecked()) {
      if (otherType === undefined) continue
      const found = `${where}: ${description}, but the index has no such value to compare it with`
      refuseArgument(found, `pass ${otherType}, as \`by\` returns`)
    }
  }

  #unchecked(): Part[] {
    return this.#parts.filter(({ description }) => !this.#set.checkedLookups.has(description))
  }
}

function partsOf(index: string, option: (typeof OPTIONS)[number], value: unknown): Part[] {
  if (value === undefined) return []
  const subject = `\`${option}\` for the index ${index}`
  const encoded = encodeIndexValue(value, subject)
  return partOffsets(encoded).map((offset, element) => {
    const start = encoded.slice(0, offset)
    const { name, from, to } = typeAt(encoded, offset)
    return {
      description: `${element === 0 ? '' : `element ${element} of `}${subject} is ${name}`,
      offset,
      compared: { from: start + VALUES_FROM, to: start + VALUES_TO, reverse: false },
      ofSameType: { from: start + from, to: start + to, reverse: false },
    }
  })
}
