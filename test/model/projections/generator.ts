import * as fc from 'fast-check'
import type { ProjectionSource } from '../../../src/blocks/projection/run-projection.ts'
import { type Drawn, ignore, options, producer, record, sometimes, variant } from '../harness/draw.ts'

export const STREAMS = ['a', 'b', 'c'] as const

export const setup = record({
  options: options<Omit<ProjectionSource<number>, 'from' | 'version'>>({
    allowTrimmed: [true],
    onTrouble: [ignore],
  }),
  snapshotEvery: sometimes(fc.constantFrom(1, 3), 2),
  handlerMs: fc.constantFrom(0, 0, 400, 6_000),
})

const decision = record({ producer, stream: fc.constantFrom(...STREAMS), count: fc.constantFrom(1, 2, 7) })

export const operation = fc.oneof(
  variant(4, 'decide', { decisions: fc.array(decision, { minLength: 1, maxLength: 3 }) }),
  variant(3, 'read', {}),
  variant(1, 'trim', {}),
)

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
