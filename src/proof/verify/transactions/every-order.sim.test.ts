import { describe, expect, test } from 'vitest'
import {
  type ConsistencyModel,
  consistencyModels,
  impliedDirectly,
} from '../consistency/consistency-model.ts'
import { impliedModels } from '../consistency/model-standing.ts'
import { readTransactions, type Transaction } from '../history/transaction.ts'
import { type Accepts, keepsKeys } from '../testing/exhaustive-search.ts'
import { hasGrowingViews } from '../testing/growing-views.ts'
import { hasOperationOrder, hasPipelinedOrders } from '../testing/operation-orders.ts'
import { hasSessionOrder } from '../testing/session-orders.ts'
import { tinyTransactions } from '../testing/tiny-transactions.ts'
import {
  hasSerialOrder,
  hasSnapshotOrder,
  hasUpdateOrder,
  hasVisibility,
} from '../testing/transaction-orders.ts'
import { consistentView, hasVersionOrder, hasWriteOrder, monotonicView } from '../testing/version-orders.ts'
import { checkTransactions } from './check-transactions.ts'
import { decidedByReads, registerLevels } from './decide/register-levels.ts'
import type { RegisterOptions } from './inference/register.ts'

/**
 * Compares the checker with brute-force definitions of the consistency models, on small random histories.
 *
 * Every reported violation must be real. Every model reported as satisfied must really hold, unless a transaction
 * contradicts itself. The checker must reach a verdict for register histories, and for list histories whose reads
 * reveal the full write order.
 *
 * The seeds are fixed. For more histories, set `DURE_TRANSACTION_HISTORIES=100000`.
 */
type Definition = readonly [
  ConsistencyModel,
  (transactions: readonly Transaction[], accepts?: Accepts) => boolean,
]

const definitions: readonly Definition[] = [
  ['strict-serializable', (all, accepts) => hasSerialOrder(all, 'realtime', accepts)],
  ['strong-session-serializable', (all, accepts) => hasSerialOrder(all, 'process', accepts)],
  ['serializable', (all, accepts) => hasSerialOrder(all, 'none', accepts)],
  ['strong-snapshot-isolation', (all, accepts) => hasSnapshotOrder(all, true, 'realtime', accepts)],
  ['strong-session-snapshot-isolation', (all, accepts) => hasSnapshotOrder(all, true, 'process', accepts)],
  ['snapshot-isolation', (all, accepts) => hasSnapshotOrder(all, true, 'none', accepts)],
  // Without predicates, repeatable read is the same as serializability.
  ['repeatable-read', (all, accepts) => hasSerialOrder(all, 'none', accepts)],
  ['strong-session-repeatable-read', (all, accepts) => hasSerialOrder(all, 'process', accepts)],
  ['strong-repeatable-read', (all, accepts) => hasSerialOrder(all, 'realtime', accepts)],
  ['strong-session-prefix', (all, accepts) => hasSnapshotOrder(all, false, 'process', accepts)],
  ['prefix', (all, accepts) => hasSnapshotOrder(all, false, 'none', accepts)],
]

/** These definitions are much slower, so they check only every fifth history, or every third in a long run. */
const costly: readonly Definition[] = [
  ...(
    [
      'parallel-snapshot-isolation',
      'causal-cerone',
      'read-atomic',
      'read-committed',
      'strong-session-parallel-snapshot-isolation',
      'causal',
      'strong-session-read-atomic',
      'strong-session-read-committed',
      'strong-read-committed',
    ] as const
  ).map((model): Definition => [model, (all, accepts) => hasVisibility(all, model, accepts)]),
  ['consistent-view', (all, accepts) => hasVersionOrder(all, consistentView, 'none', accepts)],
  [
    'strong-session-consistent-view',
    (all, accepts) => hasVersionOrder(all, consistentView, 'process', accepts),
  ],
  // Checked like consistent view. The two differ only by transaction start times, which histories do not record.
  ['forward-consistent-view', (all, accepts) => hasVersionOrder(all, consistentView, 'none', accepts)],
]

/**
 * The read-uncommitted models, in which a read can show writes that were rolled back. The checker is required to find
 * their violations only if all reads of each key agree on one order, and every transaction's outcome is known.
 */
const uncommitted: readonly Definition[] = [
  ['read-uncommitted', (all, accepts) => hasWriteOrder(all, 'none', accepts)],
  ['strong-session-read-uncommitted', (all, accepts) => hasWriteOrder(all, 'process', accepts)],
  ['strong-read-uncommitted', (all, accepts) => hasWriteOrder(all, 'realtime', accepts)],
]

/** Models whose violations the checker can miss. The test verifies only that each reported violation is real. */
const inPart: readonly Definition[] = [
  ['update-serializable', hasUpdateOrder],
  ['update-atomic', (all, accepts) => hasVisibility(all, 'update-atomic', accepts)],
  ['cursor-stability', (all, accepts) => hasVisibility(all, 'cursor-stability', accepts)],
  ['monotonic-view', (all, accepts) => hasVersionOrder(all, monotonicView, 'none', accepts)],
  ['monotonic-snapshot-read', (all, accepts) => hasGrowingViews(all, 'snapshots', accepts)],
  ['monotonic-atomic-view', (all, accepts) => hasGrowingViews(all, 'transactions', accepts)],
  ...(['read-your-writes', 'monotonic-reads', 'monotonic-writes', 'writes-follow-reads'] as const).map(
    (model): Definition => [model, (all, accepts) => hasSessionOrder(all, model, accepts)],
  ),
  ['PRAM', hasPipelinedOrders],
  ['sequential', (all, accepts) => hasOperationOrder(all, 'process', accepts)],
  ['linearizable', (all, accepts) => hasOperationOrder(all, 'realtime', accepts)],
]

interface Family {
  readonly workload: 'list-append' | 'rw-register'
  readonly readAllAtEnd: boolean
  readonly base: number
  readonly options?: RegisterOptions
  /** The fraction of histories to check (default all). */
  readonly share?: number
}

const families: readonly Family[] = [
  { workload: 'list-append', readAllAtEnd: false, base: 1_000_000 },
  { workload: 'list-append', readAllAtEnd: true, base: 2_000_000 },
  { workload: 'rw-register', readAllAtEnd: false, base: 3_000_000 },
  {
    workload: 'rw-register',
    readAllAtEnd: false,
    base: 6_000_000,
    options: { writesFollowReads: false },
    share: 1 / 3,
  },
  {
    workload: 'rw-register',
    readAllAtEnd: false,
    base: 4_000_000,
    options: { sequentialKeys: true },
    share: 1 / 3,
  },
  {
    workload: 'rw-register',
    readAllAtEnd: false,
    base: 5_000_000,
    options: { linearizableKeys: true },
    share: 1 / 3,
  },
]

/** The number of random histories to generate for each test configuration. */
const histories = Number(process.env.DURE_TRANSACTION_HISTORIES ?? 200)
const costlyEvery = process.env.DURE_TRANSACTION_HISTORIES === undefined ? 5 : 3

const allDefinitions = [...definitions, ...costly, ...uncommitted, ...inPart]

test('every level has a definition', () => {
  const defined = allDefinitions.map(([model]) => model)
  expect(defined.toSorted()).toEqual([...consistencyModels].sort())
})

function takenForGranted(
  { writesFollowReads = true, sequentialKeys, linearizableKeys }: RegisterOptions,
  transactions: readonly Transaction[],
): Accepts {
  const order = linearizableKeys ? 'realtime' : sequentialKeys ? 'process' : 'none'
  return keepsKeys(transactions, { writesFollowReads, order })
}

describe.each(families)(
  '$workload, all read at the end: $readAllAtEnd, $options, seeds from $base',
  (family) => {
    const { workload, readAllAtEnd, base, options = {}, share = 1 } = family
    test('verdicts agree with a brute-force search of all orders', () => {
      const wrong: string[] = []
      const seen = { allowed: 0, forbidden: 0 }
      for (let seed = base; seed < base + histories * share; seed++) {
        const transactionsMax = seed % 7 === 0 && family.options === undefined ? 5 : 4
        const history = tinyTransactions({
          seed,
          workload,
          readAllAtEnd,
          transactionsMax: readAllAtEnd ? transactionsMax - 1 : transactionsMax,
          keys: 2,
          stepsMax: 3,
          lostRate: 0.1,
        })
        const { models, counts } = checkTransactions(history, {
          workload,
          consistency: 'strict-serializable',
          ...options,
        })
        const transactions = readTransactions(history)
        const accepts = workload === 'rw-register' ? takenForGranted(options, transactions) : undefined
        const isWhole = readAllAtEnd && !counts.has('internal')
        // Whether to verify the models that the checker reports as satisfied. Skip that if register options are set:
        // they are assumptions that the checker's search does not verify, and a random history can break them.
        const isTold = !counts.has('internal') && family.options === undefined
        const isSearched = workload === 'rw-register' && family.options === undefined
        const satisfied = new Set(
          models.strongestPossible.flatMap((model) => [model, ...impliedModels(model)]),
        )
        const hold = (model: ConsistencyModel, isAllowed: boolean, isKnown = isWhole): void => {
          const isViolated = models.violated.includes(model)
          const isDecided = decidedByReads.has(model)
            ? !counts.has('internal')
            : registerLevels.has(model) || satisfied.has(model)
          const isSatisfied = satisfied.has(model) && isTold
          const isComplete = isKnown || (isSearched && isDecided) || isSatisfied
          seen[isAllowed ? 'allowed' : 'forbidden']++
          if (isAllowed ? isViolated : isComplete && !isViolated) wrong.push(`seed ${seed}: ${model}`)
        }
        for (const [model, isAllowed] of definitions) hold(model, isAllowed(transactions, accepts))
        if (seed % costlyEvery > 0 || transactionsMax > 4) continue
        for (const [model, isAllowed] of costly) hold(model, isAllowed(transactions, accepts))
        const isOneList =
          isWhole &&
          !counts.has('incompatible-order') &&
          transactions.every(({ outcome }) => outcome !== 'unknown')
        // For registers with default options, do not constrain the version order: under read uncommitted, a
        // transaction's write need not follow the version that it read.
        const acceptsUncommitted = isSearched ? undefined : accepts
        for (const [model, isAllowed] of uncommitted)
          hold(model, isAllowed(transactions, acceptsUncommitted), isOneList)
        for (const [model, isAllowed] of inPart) {
          if (models.violated.includes(model)) hold(model, isAllowed(transactions, accepts))
        }
        // Also request one model explicitly, which makes the checker run extra checks for it. Compare the verdict with
        // brute force. A `valid` verdict is compared only if the history gives the checker enough information.
        const [claimed, isClaimAllowed] = inPart[Math.floor(seed / costlyEvery) % inPart.length]!
        const { verdict } = checkTransactions(history, { workload, consistency: claimed, ...options })
        if (verdict === 'invalid' || (verdict === 'valid' && (isWhole || isSearched || isTold))) {
          const isAllowed = isClaimAllowed(transactions, accepts)
          if (isAllowed !== (verdict === 'valid')) wrong.push(`seed ${seed}: ${claimed} is called ${verdict}`)
        }
      }
      expect(wrong).toEqual([])
      expect(seen.allowed).toBeGreaterThan(histories * share)
      expect(seen.forbidden).toBeGreaterThan(histories * share)
    })
  },
)

test('by brute force, a history that a level allows is allowed by every level that it implies', () => {
  const wrong: string[] = []
  for (const { workload, readAllAtEnd, base, options } of families) {
    if (options !== undefined) continue
    for (let seed = base + 500_000; seed < base + 500_000 + histories / 20; seed++) {
      const transactionsMax = readAllAtEnd ? 3 : 4
      const sizes = { transactionsMax, keys: 2, stepsMax: 3, lostRate: 0.1 }
      const transactions = readTransactions(tinyTransactions({ seed, workload, readAllAtEnd, ...sizes }))
      const allowed = new Map(allDefinitions.map(([model, isAllowed]) => [model, isAllowed(transactions)]))
      for (const model of consistencyModels) {
        const missing = impliedDirectly(model).filter((weaker) => allowed.get(model) && !allowed.get(weaker))
        wrong.push(...missing.map((weaker) => `seed ${seed}: ${model} without ${weaker}`))
      }
    }
  }
  expect(wrong).toEqual([])
})
