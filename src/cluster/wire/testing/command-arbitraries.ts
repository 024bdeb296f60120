import * as fc from 'fast-check'
import { type LeaseId, leaseId, type SessionId, sessionId } from '../../../foundation/ids.ts'
import type { FencingToken } from '../../../ports/key-value/lease.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type {
  Command,
  CommandOperation,
  CommandRange,
  CommandResult,
  CommitCommand,
} from '../command/command.ts'

/** fast-check generators for commands and their results. */
export const anyNumber: fc.Arbitrary<number> = fc.oneof(
  fc.maxSafeNat(),
  fc.nat({ max: 300 }),
  fc.constantFrom(
    0,
    127,
    128,
    16_383,
    16_384,
    2 ** 28 - 1,
    2 ** 28,
    2 ** 31,
    2 ** 32,
    2 ** 35,
    2 ** 49,
    2 ** 53 - 1,
  ),
)

export const anyBytes: fc.Arbitrary<Uint8Array> = fc.oneof(
  fc.uint8Array({ maxLength: 40 }),
  fc.constantFrom(23, 24, 25, 127, 128, 5_000).map((length) => new Uint8Array(length).fill(length & 0xff)),
)

export const anyString: fc.Arbitrary<string> = fc.oneof(
  fc.string({ maxLength: 60 }),
  fc.string({ unit: 'binary', maxLength: 20 }),
  fc.constantFrom('', 'a'.repeat(127), 'a'.repeat(128), '한글', '\ufeffmark', '\u007f\u0080'),
)

export const anyVersion: fc.Arbitrary<Version> = anyNumber.map((number) => number as Version)
const anySession: fc.Arbitrary<SessionId> = anyNumber.map(sessionId)
const anyLease: fc.Arbitrary<LeaseId> = anyNumber.map(leaseId)

const anyLogTime = fc.nat({ max: 2 ** 48 - 1 })

const appendFields = {
  kind: fc.constant('append' as const),
  key: anyBytes,
  value: anyBytes,
  count: anyNumber,
}

const anyOperation: fc.Arbitrary<CommandOperation> = fc.oneof(
  fc.record(appendFields),
  fc.record({ ...appendFields, ttlMs: anyNumber }),
  fc.record({ ...appendFields, lease: anyLease }),
  fc.record({ kind: fc.constant('put' as const), key: anyBytes, value: anyBytes }),
  fc.record({ kind: fc.constant('put' as const), key: anyBytes, value: anyBytes, ttlMs: anyNumber }),
  fc.record({ kind: fc.constant('put' as const), key: anyBytes, value: anyBytes, lease: anyLease }),
  fc.record({ kind: fc.constant('delete' as const), key: anyBytes }),
)

const anyRange: fc.Arbitrary<CommandRange> = fc.record({
  from: anyBytes,
  to: fc.option(anyBytes, { nil: undefined }),
  rowCount: anyNumber,
  newest: anyVersion,
})

const commitFields = {
  kind: fc.constant('commit' as const),
  logTimeMs: anyLogTime,
  session: anySession,
  sequence: anyNumber,
  lowWater: anyNumber,
  idempotencyKey: anyString,
  comparisons: fc.array(fc.record({ key: anyBytes, version: anyVersion }), { maxLength: 5 }),
  operations: fc.array(anyOperation, { maxLength: 5 }),
}

const anyCommit: fc.Arbitrary<CommitCommand> = fc.oneof(
  { weight: 2, arbitrary: fc.record(commitFields) },
  {
    weight: 1,
    arbitrary: fc.record({ ...commitFields, ranges: fc.array(anyRange, { minLength: 1, maxLength: 3 }) }),
  },
)

const anyOptionalBytes = fc.option(anyBytes, { nil: undefined })
const anySource = fc.record({ prefix: anyBytes, from: anyBytes, to: anyOptionalBytes, into: anyBytes })

const anyClaim: fc.Arbitrary<Command> = fc.record({
  kind: fc.constant('claim' as const),
  logTimeMs: anyLogTime,
  session: anySession,
  sequence: anyNumber,
  lowWater: anyNumber,
  comparisons: commitFields.comparisons,
  selections: fc.array(fc.record({ sources: fc.array(anySource, { maxLength: 2 }), limit: anyNumber }), {
    maxLength: 2,
  }),
  label: anyBytes,
  skipMarker: anyOptionalBytes,
})

export const anyCommand: fc.Arbitrary<Command> = fc.oneof(
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('open-session' as const), logTimeMs: anyLogTime }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('grant-lease' as const),
      logTimeMs: anyLogTime,
      session: anySession,
      sequence: anyNumber,
      lowWater: anyNumber,
      ttlMs: anyNumber,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('keep-leases' as const),
      logTimeMs: anyLogTime,
      leases: fc.array(anyLease, { maxLength: 20 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('end-lease' as const),
      logTimeMs: anyLogTime,
      lease: anyLease,
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('advance-time' as const), logTimeMs: anyLogTime }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('raise-protocol' as const),
      logTimeMs: anyLogTime,
      version: fc.nat(65_535),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('found-cluster' as const),
      logTimeMs: anyLogTime,
      version: fc.nat(65_535),
      format: fc.nat(65_535),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('set-format' as const),
      logTimeMs: anyLogTime,
      format: fc.nat(65_535),
      isMigrating: fc.boolean(),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('set-wall-clock' as const),
      logTimeMs: anyLogTime,
      wallMs: anyLogTime,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('compare-copies' as const),
      logTimeMs: anyLogTime,
      from: fc.uint8Array({ maxLength: 40 }),
      bytesMax: fc.nat(),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('end-session' as const),
      logTimeMs: anyLogTime,
      session: anySession,
    }),
  },
  { weight: 2, arbitrary: anyClaim },
  { weight: 9, arbitrary: anyCommit },
)

export const anyCommandResult: fc.Arbitrary<CommandResult> = fc.oneof(
  fc.record({ kind: fc.constant('session-opened' as const), session: anySession }),
  fc.record({
    kind: fc.constant('committed' as const),
    version: anyVersion,
    existed: fc.array(fc.boolean(), { maxLength: 20 }),
  }),
  fc.array(fc.tuple(fc.boolean(), anyNumber), { maxLength: 20 }).map((each) => ({
    kind: 'committed' as const,
    version: 7 as Version,
    existed: each.map(([existed]) => existed),
    numbers: each.map(([, number]) => number),
  })),
  fc.record({
    kind: fc.constant('comparison-failed' as const),
    found: fc.array(anyVersion, { maxLength: 20 }),
  }),
  fc.record({
    kind: fc.constant('claimed' as const),
    version: anyVersion,
    selected: fc.array(
      fc.record({
        rows: fc.array(fc.record({ key: anyBytes, value: anyBytes }), { maxLength: 3 }),
        mayHaveMore: fc.boolean(),
      }),
      { maxLength: 3 },
    ),
  }),
  fc.record({
    kind: fc.constant('claim-applied' as const),
    version: anyVersion,
    counts: fc.array(fc.record({ rowCount: anyNumber, mayHaveMore: fc.boolean() }), { maxLength: 3 }),
  }),
  fc.constantFrom<CommandResult>(
    { kind: 'session-expired' },
    { kind: 'token-reused' },
    { kind: 'overloaded' },
    { kind: 'lease-ended', existed: true },
    { kind: 'lease-ended', existed: false },
    { kind: 'session-ended', existed: true },
    { kind: 'session-ended', existed: false },
    { kind: 'too-many-leases' },
    { kind: 'time-advanced' },
  ),
  fc.record({
    kind: fc.constant('lease-granted' as const),
    lease: anyLease,
    token: anyNumber.map((number) => number as FencingToken),
  }),
  fc.record({
    kind: fc.constant('leases-kept' as const),
    kept: fc.array(fc.boolean(), { maxLength: 20 }),
  }),
  fc.record({ kind: fc.constant('lease-gone' as const), lease: anyLease }),
  fc.record({ kind: fc.constant('lease-full' as const), lease: anyLease }),
  fc.record({ kind: fc.constant('invalid' as const), message: anyString }),
)

/** Corrupts a valid message: truncates it, extends it, or changes a few bytes. */
export function anyMutation(original: Uint8Array): fc.Arbitrary<Uint8Array> {
  const last = Math.max(original.length - 1, 0)
  return fc.oneof(
    fc.nat({ max: original.length }).map((length) => original.slice(0, length)),
    fc.uint8Array({ minLength: 1, maxLength: 8 }).map((more) => Uint8Array.of(...original, ...more)),
    fc
      .array(fc.tuple(fc.nat({ max: last }), fc.nat({ max: 255 })), { minLength: 1, maxLength: 4 })
      .map((changes) => {
        const mutated = original.slice()
        for (const [offset, byte] of changes) if (offset < mutated.length) mutated[offset] = byte
        return mutated
      }),
  )
}
