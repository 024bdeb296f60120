import { text, utf8 } from '../../foundation/bytes.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import type { RangeOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { decodeUsageRow, LIMITERS, usageKey } from './limiter-rows.ts'
import { type Rate, unitsOf, withinWindow } from './sliding-window.ts'

export interface KeyUsage extends Rate {
  readonly limiter: string
  readonly key: string
  /** The units that the key has taken in the last `perMs`. */
  readonly used: number
}

/** Lists the keys that have taken units in their current window, of one limiter or of all. */
export async function* listUsage(
  { store, runtime }: BlockContext,
  only: string | undefined,
  options?: RangeOptions,
): AsyncGenerator<KeyUsage> {
  if (only !== undefined) checkResourceName('limiter', only)
  const prefix = only === undefined ? utf8(`${LIMITERS}\0`) : usageKey(only, '')
  for await (const row of store.range(prefixRange(prefix), options)) {
    const [, limiter = '', ...key] = text(row.key).split('\0')
    const { usage, count, perMs } = decodeUsageRow(row.key, row.value)
    const used = unitsOf(withinWindow(usage, { count, perMs }, runtime.clock.wallMs()))
    if (used > 0) yield { limiter, key: key.join('\0'), used, count, perMs }
  }
}
