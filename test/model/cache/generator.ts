import * as fc from 'fast-check'
import type { CacheOptions } from '../../../src/blocks/cache/cache-options.ts'
import type { CacheEntryOptions } from '../../../src/blocks/cache/entry-options.ts'
import { anySchema, type Drawn, HOUR_MS, options, record, reference, variant } from '../harness/draw.ts'

export const setup = record({
  options: options<CacheOptions<number>>({
    ttlMs: [500, 5_000],
    staleMs: [2_000, HOUR_MS],
    sizeBytesMax: [5, 150, 1_000],
    localMs: [300, 20_000],
    storeTimeoutMs: [2_000],
    computeTimeoutMs: [5_000, 20_000],
    schema: [anySchema()],
  }),
})

const key = fc.constantFrom<string>('a', 'a', 'b')
const entry = options<CacheEntryOptions>({
  ttlMs: [50, 2_000, 2 * HOUR_MS],
  tags: [['x'], ['x', 'y'], ['y']],
})

export const operation = fc.oneof(
  variant(12, 'look up', {
    key,
    entry,
    workers: fc.array(reference, { minLength: 1, maxLength: 3 }),
    durationMs: fc.constantFrom<number>(0, 400, 3_000, 15_000),
    ending: fc.constantFrom('returns', 'returns', 'returns', 'throws', 'hangs', 'caller aborts'),
  }),
  variant(5, 'invalidate', { key, entry, method: fc.constantFrom('set', 'delete', 'clear') }),
  variant(4, 'invalidate tags', { tags: fc.constantFrom<readonly string[]>(['x'], ['y'], ['x', 'y']) }),
  variant(1, 'disconnect', { worker: reference, durationMs: fc.constantFrom<number>(200, 12_000) }),
)

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
