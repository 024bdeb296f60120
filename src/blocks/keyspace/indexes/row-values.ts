import { checksum } from '../../../foundation/checksum.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import type { Catalog } from './catalog.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { indexOfSlot, type RowRecord, SKIPPED, slotOf } from './index-layout.ts'
import { type Binary, textOfBinary, VALUES_FROM } from './index-value.ts'
import { type IndexedKeyspace, indexValueOf, quotedKey } from './indexed-keyspace.ts'

/**
 * Computes the entries that a repair gives a stored row. Another release may be able to read a row that this process
 * cannot, so such a row keeps its entry. If that entry may be out of date, the row also gets an estimated entry, and a
 * `SKIPPED` entry, which makes other processes index it again.
 */
export async function rowValues(
  space: IndexedKeyspace,
  catalog: Catalog,
  { key, bytes, before }: { readonly key: Binary; readonly bytes: Uint8Array; readonly before: RowRecord },
): Promise<{ index: DeclaredIndex; value: Binary }[]> {
  let row: { readonly value: unknown } | undefined
  const valuesIn = async (index: DeclaredIndex): Promise<(Binary | undefined)[]> => {
    try {
      row ??= { value: await space.read(textOfBinary(key), bytes) }
      return [indexValueOf(space, index, key, row.value)]
    } catch (error) {
      const stored = before.slots
        .filter((slot) => indexOfSlot(slot) === index.name)
        .map((slot) => slot.slice(slotOf(index.name, '').length))
      if (catalog.isReady(index) && before.checksum === checksum(bytes) && stored.every(isValue))
        return stored
      reportSkipped(space, key, errorText(error))
      if (row !== undefined) return [SKIPPED]
      return [stored.find(isValue), estimatedValueOf(space, index, key, bytes), SKIPPED]
    }
  }
  const values: { index: DeclaredIndex; value: Binary }[] = []
  for (const index of catalog.known)
    for (const value of new Set(await valuesIn(index))) if (value !== undefined) values.push({ index, value })
  return values
}

const isValue = (value: Binary): boolean => value >= VALUES_FROM

/** The index value of a row that fails this process's schema. It is exact unless a schema changes what `by` reads. */
export function estimatedValueOf(
  space: IndexedKeyspace,
  index: DeclaredIndex,
  key: Binary,
  bytes: Uint8Array,
): Binary | undefined {
  try {
    return indexValueOf(space, index, key, space.readWithoutSchema(bytes))
  } catch {
    // There is no estimate. The build or the repair of the row reports why it cannot be indexed.
    return undefined
  }
}

export function reportSkipped({ context, where }: IndexedKeyspace, key: Binary, reason: string): void {
  logOf(context).warnOnce(
    { event: 'row-not-indexed', where, key: textOfBinary(key) },
    `${where}: the row ${quotedKey(key)} was written without its indexes, and cannot be added to them: ${reason}`,
  )
}
