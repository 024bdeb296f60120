import * as fc from 'fast-check'
import { type Drawn, record, variant } from '../harness/draw.ts'

export const STREAMS = ['a', 'b'] as const

export const setup = record({
  /** Whether the second deploy also raises the version of the projection. */
  raisesVersion: fc.boolean(),
  /** Whether the deploy omits its first step, so that the `original` release rejects the new format too. */
  skipsFirstStep: fc.boolean(),
  handlerMs: fc.constantFrom(0, 400),
})

const worker = fc.nat(2)

export const operation = fc.oneof(
  variant(4, 'pay', { worker, stream: fc.constantFrom(...STREAMS), count: fc.constantFrom(1, 3) }),
  variant(2, 'read', { worker }),
  variant(2, 'read own writes', { worker }),
  variant(1, 'scrape', {}),
)

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
