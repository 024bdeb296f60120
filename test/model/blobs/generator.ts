import * as fc from 'fast-check'
import type { BlobPutOptions, BlobsOptions } from '../../../src/entries/index.ts'
import { anySchema, type Drawn, HOUR_MS, ignore, options, record, variant } from '../harness/draw.ts'

// `acknowledge` and `copies` need a cluster.
export const setup = options<Omit<BlobsOptions<number>, 'acknowledge' | 'copies'>>({
  schema: [anySchema()],
  graceMs: [0, 5_000, HOUR_MS],
  resumeMs: [10_000],
})

const key = fc.constantFrom('a', 'b', 'c')
const pauseMs = fc.constantFrom<number>(0, 0, 2_000, 150_000)

export const operation = fc.oneof(
  variant(6, 'put', {
    key,
    worker: fc.nat(2),
    /** The byte that fills each piece of the source. Sources therefore often share chunks. */
    pieces: fc.array(fc.nat(1), { maxLength: 4 }),
    /** What the source does after its last piece. */
    end: record({ pauseMs, throws: fc.constantFrom(false, false, false, true) }),
    options: options<Omit<BlobPutOptions, 'metadata' | 'sha256' | 'signal'>>({
      ttlMs: [3_000, HOUR_MS],
      resume: [true],
      concurrency: [1, 8],
      onProgress: [ignore],
      timeoutMs: [60_000],
    }),
  }),
  variant(4, 'read', { key, pauseMs, start: fc.constantFrom<number>(0, 65_535, 65_536) }),
  variant(1, 'delete', { key }),
  variant(1, 'prune', { keepLast: fc.nat(2) }),
)

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
