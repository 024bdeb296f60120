import { types } from 'node:util'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../limits.ts'

/** The sort key of a field. Null stands for a field that is missing or cannot be ordered. */
type SortValue = boolean | number | string | null

/** The position of an entry in a sort order. The key breaks ties, so positions are unique. */
export interface Position {
  readonly values: readonly SortValue[]
  readonly key: string
}

/** The field at a path such as `['address', 'city']`; undefined when the value has none. */
export function fieldOf(value: unknown, path: readonly string[]): unknown {
  let found = value
  for (const name of path) {
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return undefined
    found = (found as Record<string, unknown>)[name]
  }
  return found
}

/** The sort order of a query. It also encodes and decodes page tokens. */
export class Order {
  readonly #fields: readonly { readonly path: readonly string[]; readonly sign: number }[]
  readonly #sort: string

  /** `sort` has the form `price:desc,name`. Throws `invalid` otherwise. */
  constructor(sort: string | undefined) {
    const refuse = (): never =>
      refuseArgument(`sort is ${described(sort)}`, 'name fields, as in createdAt:desc or price,name')
    if (sort !== undefined && typeof sort !== 'string') refuse()
    this.#sort = sort ?? ''
    this.#fields = (sort?.split(',') ?? []).map((part) => {
      const [, field, direction] = /^([^\s:-][^\s:]*)(?::(asc|desc))?$/.exec(part.trim()) ?? refuse()
      return { path: field!.split('.'), sign: direction === 'desc' ? -1 : 1 }
    })
  }

  positionOf(key: string, value: unknown): Position {
    return { key, values: this.#fields.map(({ path }) => sortValueOf(fieldOf(value, path))) }
  }

  /** Compares two entries in this sort order. Entries that lack a sort field come last in both directions. */
  compare(left: Position, right: Position): number {
    for (const [i, { sign }] of this.#fields.entries()) {
      const [a = null, b = null] = [left.values[i], right.values[i]]
      if (a === b) continue
      if (a === null || b === null) return a === null ? 1 : -1
      return (typeof a === typeof b ? a < b : typeof a < typeof b) ? -sign : sign
    }
    return left.key === right.key ? 0 : left.key < right.key ? -1 : 1
  }

  tokenOf({ key, values }: Position): string {
    return Buffer.from(JSON.stringify([this.#sort, key, ...values])).toString('base64url')
  }

  /** Decodes a page token. Throws `invalid` unless it came from a query with the same order. */
  positionIn(token: string): Position {
    const [sort, key, ...values] = parseToken(token)
    if (sort === this.#sort && typeof key === 'string' && values.length === this.#fields.length)
      return { key, values: values.map(sortValueOf) }
    return refuseArgument(`after is ${described(token)}`, 'pass the `next` of a query with the same sort')
  }
}

function parseToken(token: string): readonly unknown[] {
  try {
    return [...JSON.parse(Buffer.from(token, 'base64url').toString())]
  } catch {
    // A token that cannot be parsed gives an empty array, which the caller rejects as an invalid token.
    return []
  }
}

function sortValueOf(field: unknown): SortValue {
  if (typeof field === 'string' || typeof field === 'boolean') return field
  const isNumeric = typeof field === 'number' || typeof field === 'bigint' || types.isDate(field)
  return isNumeric && Number.isFinite(Number(field)) ? Number(field) : null
}
