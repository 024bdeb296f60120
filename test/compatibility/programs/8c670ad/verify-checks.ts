/** Small histories of broken stores, queues and locks, and what the check of one property each says of them. */
import {
  type Anomaly,
  type BankOptions,
  type BankResult,
  type BankStatistics,
  type CausalRegisterOptions,
  type CausalRegisterResult,
  type CausalRegisterStatistics,
  type CausalReverseResult,
  type CausalReverseStatistics,
  type CheckHistoryOptions,
  type CheckName,
  type CheckOptions,
  type CheckRequest,
  type CheckResult,
  type CheckSetting,
  type CounterOptions,
  type CounterResult,
  type CounterStatistics,
  checkBank,
  checkCausalRegister,
  checkCausalReverse,
  checkCounter,
  checkFencedMutualExclusion,
  checkHistory,
  checkIndependent,
  checkLog,
  checkLongFork,
  checkNames,
  checkPredicateG2,
  checkQueue,
  checkSessionGuarantees,
  checkSet,
  checkSetFull,
  checks,
  checkTotalQueue,
  checkUniqueIds,
  type FencedMutualExclusionOptions,
  type FencedMutualExclusionResult,
  type FencedMutualExclusionStatistics,
  type HistoryEvent,
  type HistoryValue,
  type IndependentResult,
  isIndependent,
  type KeyHistory,
  type LogOptions,
  type LogResult,
  type LogStatistics,
  type LongForkOptions,
  type LongForkResult,
  type LongForkStatistics,
  type PredicateG2Result,
  type PredicateG2Statistics,
  type Quantiles,
  type QueueResult,
  type QueueStatistics,
  type RecordedHistory,
  type SessionGuaranteesOptions,
  type SessionGuaranteesResult,
  type SessionGuaranteesStatistics,
  type SetFullOptions,
  type SetFullResult,
  type SetFullStatistics,
  type SetResult,
  type SetStatistics,
  type Spent,
  type StaleElement,
  splitByKey,
  type TotalQueueOptions,
  type TotalQueueResult,
  type TotalQueueStatistics,
  type UniqueIdsResult,
  type UniqueIdsStatistics,
  type Verdict,
} from 'dure/verify'

type Call = readonly [process: number, f: string, asked: HistoryValue, answered?: HistoryValue]

const MS = 1_000_000

/** Calls that were made one after the other, a millisecond for each event. */
const recorded = (...calls: readonly Call[]): RecordedHistory => ({
  origin: 'dure',
  events: calls.flatMap(([process, f, asked, answered = asked], i): HistoryEvent[] => [
    { index: 2 * i, process, type: 'invoke', f, value: asked, timeNs: 2 * i * MS },
    { index: 2 * i + 1, process, type: 'ok', f, value: answered, timeNs: (2 * i + 1) * MS },
  ]),
})

function tell(
  what: string,
  { verdict, summary, anomalies, spent }: CheckResult,
  ...more: readonly unknown[]
): void {
  const { steps, memoryBytes }: Spent = spent
  if (summary === '' || !(steps >= 0) || !(memoryBytes >= 0))
    throw new Error(`${what}: a verdict without its reason`)
  const names = anomalies.map(({ name, explanation, events }: Anomaly) =>
    explanation === '' || events.length === 0 ? `${name} without a reason` : name,
  )
  console.log(`${what}: ${verdict satisfies Verdict}`, names.join(), ...more)
}

const few: CheckOptions = { anomaliesMax: 2 }

{
  const history = recorded(
    [
      0,
      'read',
      null,
      new Map([
        ['a', 60],
        ['b', 40],
      ]),
    ],
    [
      1,
      'transfer',
      new Map<string, HistoryValue>([
        ['from', 'a'],
        ['to', 'b'],
        ['amount', 10],
      ]),
    ],
    [
      2,
      'read',
      null,
      new Map([
        ['a', 50],
        ['b', 40],
      ]),
    ],
    [
      2,
      'read',
      null,
      new Map([
        ['a', -10],
        ['b', 110],
      ]),
    ],
  )
  const options: BankOptions = { total: 100, accounts: ['a', 'b'], negativeBalances: false, ...few }
  const result: BankResult = checkBank(history, options)
  const { reads, transfers, wrongReads, lowestTotal, highestTotal }: BankStatistics = result.statistics
  tell('bank', result, reads, transfers, wrongReads, lowestTotal, highestTotal)
  tell('bank, overdrawn', checkBank(history, { ...options, negativeBalances: true }))
}
{
  const history = recorded([0, 'write', 1], [0, 'write', 2], [0, 'read', null, 1], [0, 'read', null])
  const options: CausalRegisterOptions = { initial: 0, nilRead: 'any', ...few }
  const result: CausalRegisterResult = checkCausalRegister(history, options)
  const { writes, reads, nilReads, wrongReads }: CausalRegisterStatistics = result.statistics
  tell('causal register', result, writes, reads, nilReads, wrongReads)
}
{
  const result: CausalReverseResult = checkCausalReverse(
    recorded([0, 'write', 1], [1, 'write', 2], [2, 'read', null, [2]]),
    few,
  )
  const { writes, reads, reversed }: CausalReverseStatistics = result.statistics
  tell('causal reverse', result, writes, reads, reversed)
}
{
  const options: CounterOptions = { initial: 5 }
  const result: CounterResult = checkCounter(
    recorded([0, 'add', 2], [0, 'read', null, 7], [0, 'read', null, 8]),
    options,
  )
  const { adds, reads, outOfBounds, widestBounds }: CounterStatistics = result.statistics
  tell('counter', result, adds, reads, outOfBounds, widestBounds)
}
{
  const history = recorded(
    [0, 'acquire', null, 33],
    [1, 'acquire', null, 34],
    [1, 'use', 34],
    [0, 'use', 33],
    [1, 'release', 34],
  )
  const options: FencedMutualExclusionOptions = { overlap: 'allowed' }
  const result: FencedMutualExclusionResult = checkFencedMutualExclusion(history, options)
  const { grants, accepted, refused, overlaps }: FencedMutualExclusionStatistics = result.statistics
  tell('fenced mutual exclusion', result, grants, accepted, refused, overlaps)
  tell('without leases', checkFencedMutualExclusion(history, { overlap: 'forbidden' }))
}
{
  const history = recorded(
    [0, 'send', [['send', 'a', 7]], [['send', 'a', [0, 7]]]],
    [0, 'send', [['send', 'a', 8]], [['send', 'a', [1, 8]]]],
    [1, 'poll', [['poll']], [['poll', new Map([['a', [[1, 8]]]])]]],
  )
  const options: LogOptions = { finalPolls: false, fromBeginning: true }
  const result: LogResult = checkLog(history, options)
  const { partitions, sent, acknowledged, polled, unseen }: LogStatistics = result.statistics
  tell('log', result, partitions, sent, acknowledged, polled, unseen)
  tell('log, from the middle', checkLog(history, { fromBeginning: false }))
}
{
  const look = (x: HistoryValue, y: HistoryValue): HistoryValue => [
    ['r', 'x', x],
    ['r', 'y', y],
  ]
  const history = recorded(
    [0, 'txn', [['w', 'x', 1]]],
    [1, 'txn', [['w', 'y', 1]]],
    [2, 'txn', look(null, null), look(1, null)],
    [3, 'txn', look(null, null), look(null, 1)],
  )
  const options: LongForkOptions = { groupSize: 2 }
  const result: LongForkResult = checkLongFork(history, options)
  const { groups, reads, writes, earlyReads, lateReads, forks }: LongForkStatistics = result.statistics
  tell('long fork', result, groups, reads, writes, earlyReads, lateReads, forks)
}
{
  const result: PredicateG2Result = checkPredicateG2(
    recorded([0, 'insert', [7, [1, null]]], [1, 'insert', [7, [null, 2]]]),
  )
  const { keys, legal, illegal }: PredicateG2Statistics = result.statistics
  tell('predicates', result, keys, legal, illegal)
}
{
  const history = recorded(
    [0, 'enqueue', 1],
    [0, 'enqueue', 2],
    [1, 'dequeue', null, 1],
    [2, 'dequeue', null, 1],
  )
  const result: QueueResult = checkQueue(history, few)
  const { enqueued, dequeued, duplicated, unexpected, failed }: QueueStatistics = result.statistics
  tell('queue', result, enqueued, dequeued, duplicated, unexpected, failed)

  const options: TotalQueueOptions = { drained: true, unansweredTake: false }
  const total: TotalQueueResult = checkTotalQueue(history, options)
  const { attempted, acknowledged, lost, recovered, leftInside }: TotalQueueStatistics = total.statistics
  tell('total queue', total, attempted, acknowledged, lost, recovered, leftInside)
  tell('total queue, not emptied', checkTotalQueue(history, { drained: false }))
}
{
  const history = recorded(
    [0, 'write', 1],
    [1, 'write', 2],
    [1, 'read', null, 1],
    [1, 'read', null, 2],
    [1, 'read', null, 1],
  )
  const options: SessionGuaranteesOptions = { initial: 0, nilRead: 'absent', guarantees: ['monotonic-reads'] }
  const result: SessionGuaranteesResult = checkSessionGuarantees(history, options)
  const { objects, sessions, reads, writes, compared }: SessionGuaranteesStatistics = result.statistics
  tell(
    'sessions',
    result,
    result.guarantees['monotonic-reads'],
    objects,
    sessions,
    reads,
    writes,
    compared > 0,
  )
}
{
  const history = recorded([0, 'add', 1], [1, 'read', null, []], [1, 'add', 2], [1, 'read', null, [1]])
  const result: SetResult = checkSet(history, few)
  const { attempted, acknowledged, found, recovered, lost, addedLater }: SetStatistics = result.statistics
  tell('set', result, attempted, acknowledged, found, recovered, lost, addedLater)

  const options: SetFullOptions = { linearizable: true }
  const full: SetFullResult = checkSetFull(history, options)
  const { stable, stale, neverRead, stableLatencyMs, worstStale }: SetFullStatistics = full.statistics
  tell('set, in full', full, stable, stale, neverRead)
  const quantiles: Quantiles | undefined = stableLatencyMs
  const worst: StaleElement | undefined = worstStale[0]
  console.log(
    'stale for',
    quantiles?.median,
    quantiles?.greatest,
    'ms:',
    worst?.element,
    worst?.known,
    worst?.lastAbsent,
  )
}
{
  const ids: UniqueIdsResult = checkUniqueIds(recorded([0, 'generate', null, 7], [1, 'generate', null, 7]))
  const { attempted, acknowledged, duplicated, range }: UniqueIdsStatistics = ids.statistics
  tell('unique ids', ids, attempted, acknowledged, duplicated, range)
}
{
  const history = recorded(
    [0, 'add', ['x', 1]],
    [1, 'add', ['y', 2]],
    [0, 'read', ['x', null], ['x', 1]],
    [1, 'read', ['y', null], ['y', 3]],
  )
  const parts: readonly KeyHistory[] = splitByKey(history)
  console.log(
    'many counters:',
    isIndependent(history),
    parts.map(({ key, history }) => `${key} ${history.events.length}`).join(),
  )
  const options: CounterOptions = { initial: 0, ...few }
  const result: IndependentResult<CounterResult> = checkIndependent(history, checkCounter, options)
  tell('each', result, result.keys.map(({ key, result }) => `${key} ${result.verdict}`).join())
}

// By name, as a command does it.
const ask = (name: string): CheckName | undefined => checkNames.find((known) => known === name)
const settingsOf = (name: 'bank' | 'log' | 'set-full'): readonly string[] =>
  Object.entries<CheckSetting>(checks[name].settings).map(([setting, { type, about }]) =>
    about === '' ? `${setting} without a word` : `${setting} ${type}`,
  )
console.log('known:', ask('bank'), ask('bnak'), checks.bank.family, checks.register.takes.includes('nilRead'))
console.log(
  'bank takes',
  settingsOf('bank')
    .filter((setting) => /total|negative/.test(setting))
    .join(),
)
const reads = recorded([
  0,
  'read',
  null,
  new Map([
    ['a', 1],
    ['b', 2],
  ]),
])
const request: CheckRequest = { model: 'bank', settings: { total: 4 } }
const options: CheckHistoryOptions = { ...request, budget: { steps: 1_000_000 } }
tell('by name', checkHistory(reads, options))
tell('with the right total', checkHistory(reads, { model: 'bank', settings: { total: 3 } }))
tell(
  'a register',
  checkHistory(recorded([0, 'read', null, null]), { model: 'register', initial: 0, nilRead: 'absent' }),
)
