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
  /** How much of its limit (`count`) the key has consumed in the last `perMs` milliseconds. */
  readonly used: number
}

/** Lists the rate-limited keys that have any usage in the current window. `only` restricts the list to one limiter. */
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
