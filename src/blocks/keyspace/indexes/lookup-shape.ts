import { logOf } from '../../core/monitor.ts'
import type { IndexCall } from './index-call.ts'
import { restOf, slotOf } from './index-layout.ts'
import type { IndexRange } from './index-range.ts'
import type { IndexSet } from './index-set.ts'
import { isCompound, VALUES_FROM, VALUES_TO } from './index-value.ts'

/**
 * Logs a warning if a lookup found nothing because it asked for a single value where all index values are arrays, or
 * the reverse. It is not an error, because `by` may return both shapes, and the index may just have none of one shape
 * yet.
 */
export async function warnOfWrongShape(
  { space: { context, layout, where }, shapeChecked }: IndexSet,
  index: string,
  { equals, prefix, from, to }: IndexRange,
  call: IndexCall,
): Promise<void> {
  const given = equals ?? prefix ?? from ?? to
  if (given === undefined) return
  const isArray = Array.isArray(given)
  const id = `${index} ${isArray}`
  if (shapeChecked.has(id)) return
  const at = (position: string): Uint8Array => layout.entry(slotOf(index, position))
  // One entry is enough, because arrays sort after scalars. If the index has any array, its last entry is an array; if
  // it has any scalar, its first entry is a scalar.
  const [entry] = await call.range(
    { from: at(VALUES_FROM), to: at(VALUES_TO) },
    { limit: 1, reverse: isArray },
  )
  if (entry === undefined) return
  shapeChecked.add(id)
  if (isCompound(restOf(entry.key, at(''))) === isArray) return
  const problem = isArray
    ? 'an array, but none of its values is one: pass the value itself'
    : 'a single value, but all of its values are arrays: pass an array, as in list({ prefix: [value] })'
  logOf(context).warnOnce(
    { event: 'index-lookup-shape', where, index },
    `${where}: a read of the index ${index} found nothing, because it was given ${problem}`,
  )
}
