import * as fc from 'fast-check'
import type { Reserving } from '../../../src/blocks/reservation/reservations.ts'
import { type Drawn, options, record, variant } from '../harness/draw.ts'

const service = fc.nat(2)

const part = record({
  service,
  isSoldOut: fc.constantFrom(false, false, false, true),
  /** What the function does with the promise. A caught part is optional. */
  use: fc.constantFrom('await', 'forget', 'catch'),
  options: options<NonNullable<Parameters<Reserving['try']>[2]>>({ timeoutMs: [500] }, 4),
})

export const operation = fc.oneof(
  variant(4, 'reserve', {
    /** A producer, or a worker that may crash. */
    caller: fc.nat(3),
    id: fc.constantFrom(undefined, 'x', 'y'),
    parts: fc.array(part, { minLength: 1, maxLength: 3 }),
    ending: fc.constantFrom('return', 'return', 'return', 'return', 'throw', 'hang'),
    timeoutMs: fc.constantFrom(30_000, 8_000),
  }),
  variant(1, 'break', {
    service,
    fault: fc.constantFrom('down', 'hangs', 'loses responses', 'redirects', 'serves a page'),
    durationMs: fc.constantFrom(1_000, 45_000),
  }),
)

export type Operation = Drawn<typeof operation>
export type Reserve = Extract<Operation, { kind: 'reserve' }>
export type Fault = Extract<Operation, { kind: 'break' }>['fault']
