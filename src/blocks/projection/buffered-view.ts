import { compareBytes, text } from '../../foundation/bytes.ts'
import { checkNames, FILTER } from '../../foundation/check-names.ts'
import { internal } from '../../foundation/internal.ts'
import { checkValueSize } from '../../ports/key-value/limits.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { Entry } from '../keyspace/entry.ts'
import type { Keyspace } from '../keyspace/keyspace.ts'
import type { ListedEntry } from '../keyspace/list-options.ts'
import type { KeyspacePart } from '../transaction/tx.ts'

/** A key of the store and its JSON value, or null for a deletion. */
export type Write = readonly [key: string, value: string | null]

/**
 * A `View` without the size limits of a transaction. Its reads need no validation, because the rows change only
 * together with the checkpoint, which the commit compares.
 */
export class BufferedView<Row> {
  readonly #rows: Keyspace<Row>
  readonly #written = new Map<string, { readonly key: Uint8Array; readonly value: Uint8Array | undefined }>()

  constructor(rows: Keyspace<Row>) {
    this.#rows = rows
  }

  get writes(): readonly Write[] {
    return [...this.#written.values()].map(({ key, value }) => [text(key), value ? text(value) : null])
  }

  readonly get = async (name: string): Promise<Entry<Row>> => {
    const written = this.#written.get(name)
    if (written === undefined) return this.#rows.get(name, { consistency: 'strong' })
    if (written.value === undefined) return { exists: false, value: undefined, version: absent }
    return { exists: true, value: await this.#rows[internal].read(name, written.value), version: absent }
  }

  readonly list = async (part: KeyspacePart = {}): Promise<readonly ListedEntry<Row>[]> => {
    checkNames('the part of a keyspace', part, { prefix: FILTER, from: true, to: true })
    const { store, range: rangeOf, nameOf, read } = this.#rows[internal]
    const { from, to } = rangeOf(part)
    const found = await Array.fromAsync(store.range({ from, to }, { consistency: 'strong' }))
    const rows = found.filter(({ key }) => !this.#written.has(nameOf(key)))
    for (const { key, value } of this.#written.values())
      if (value && compareBytes(key, from) >= 0 && (to === undefined || compareBytes(key, to) < 0))
        rows.push({ key, value, version: absent })
    return Promise.all(
      rows
        .sort((left, right) => compareBytes(left.key, right.key))
        .map(async ({ key, value, version }) => ({
          key: nameOf(key),
          value: await read(nameOf(key), value),
          version,
        })),
    )
  }

  readonly put = (name: string, row: Row): void => {
    const { key, encode } = this.#rows[internal]
    // The keyspace of a projection has no schema, so it encodes synchronously.
    const value = encode(row) as Uint8Array
    checkValueSize(value.length)
    this.#written.set(name, { key: key(name), value })
  }

  readonly delete = (name: string): void => {
    this.#written.set(name, { key: this.#rows[internal].key(name), value: undefined })
  }
}
