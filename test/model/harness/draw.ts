import * as fc from 'fast-check'
import * as z from 'zod'
import type { StandardSchema } from '../../../src/blocks/keyspace/standard-schema.ts'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS

/** At least one value for every option. A new option does not compile until it has its values. */
export type Choices<Options> = {
  readonly [Name in keyof Options]-?: readonly [NonNullable<Options[Name]>, ...NonNullable<Options[Name]>[]]
}

export type Drawn<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never

/** Draws any combination of options. Each is set in one of `oneIn` draws, and shrinks to being left out. */
export function options<Options>(choices: Choices<Options>, oneIn = 2): fc.Arbitrary<Partial<Options>> {
  const entries = Object.entries<readonly unknown[]>(choices).map(([name, values]) =>
    sometimes(fc.constantFrom(...values), oneIn).map((value) => (value === undefined ? [] : [[name, value]])),
  )
  return fc.tuple(...entries).map((drawn) => Object.fromEntries(drawn.flat()))
}

export function sometimes<Value>(
  arbitrary: fc.Arbitrary<Value>,
  oneIn: number,
): fc.Arbitrary<Value | undefined> {
  return fc.oneof(
    { withCrossShrink: true },
    { weight: oneIn - 1, arbitrary: fc.constant(undefined) },
    arbitrary,
  )
}

export function record<Value>(
  fields: { [Name in keyof Value]: fc.Arbitrary<Value[Name]> },
): fc.Arbitrary<Value> {
  return fc.record(fields, { noNullPrototype: true }) as fc.Arbitrary<Value>
}

/** One alternative for `fc.oneof`: an object of this kind, drawn in proportion to its weight. */
export function variant<const Kind extends string, Value>(
  weight: number,
  kind: Kind,
  fields: { [Name in keyof Value]: fc.Arbitrary<Value[Name]> },
): fc.WeightedArbitrary<{ kind: Kind } & Value> {
  return { weight, arbitrary: record(fields).map((value) => ({ kind, ...value })) }
}

/** An index for `pick`, by which an operation refers to something that an earlier one has created. */
export const reference: fc.Arbitrary<number> = fc.nat(11)
export const pick = <Item>(items: readonly Item[], index: number): Item | undefined =>
  items[index % items.length]

export const producer: fc.Arbitrary<number> = fc.nat(1)

/** Accepts every value, and prints briefly in a scenario. */
export function anySchema<Value>(): StandardSchema<Value> {
  return Object.defineProperty({}, '~standard', { value: z.any()['~standard'] }) as StandardSchema<Value>
}

/** A business error, which a saga can list in `undoOn`. */
export class Declined extends Error {}

// Functions as option values. They have names, so that a printed scenario shows which one was drawn.
export const ignore = (): void => {}
export const linearBackoff = (attempt: number): number => 300 * attempt
export const retrySoon = () => ({ retryInMs: 200 })
export const snooze = () => ({ snoozeMs: 400 })
export const deadLetter = () => 'dead-letter' as const
export const skip = () => 'skip' as const
