import { join } from 'node:path'
import { availableContenders } from '../contenders/available.ts'
import type { CoordinatorTarget, Work } from '../contenders/coordinator.ts'
import { findRedis, RedisServer } from '../contenders/redis/redis-server.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import { medianRatio } from '../measurement/median.ts'
import { formatNumber } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'
import { formatCalls } from './calls-table.ts'
import { type Case, type MeasuredCase, measureSubjects, type Subject } from './measure-subjects.ts'

const WAITERS = 16
/** A machine's speed varies within seconds, so the benchmark uses many short rounds. */
const ROUNDS = { quick: 3, normal: 15, full: 45 } as const
const TURN_SECONDS = 0.5
/** The target ratio to etcd's lock rate, by calls in flight. */
const LOCK_GOALS: Readonly<Record<number, number>> = { 1: 1.6, [WAITERS]: 3, 64: 3 }
/** The target ratio to plain commits. */
const TRANSACT_GOAL = 0.7
const NO_REDIS =
  'redis-server was not found: install it with `apt-get update && apt-get install -y redis-server`. Its locks are left out.'

const CONTENDED: Case = { name: 'one contended lock', work: 'lock', inFlight: WAITERS, isContended: true }
/** Rounds of `contended-lock`. The normal length takes about 30 seconds. */
const CONTENDED_ROUNDS = { quick: 3, normal: 9, full: 45 } as const
const CONTENDED_WARM_UP_CALLS = 1_500

const CASES: readonly (Case | readonly Case[])[] = [
  { name: 'lock and unlock', work: 'lock', inFlight: 1, isContended: false, warmUpCalls: 15_000 },
  { name: 'lock and unlock', work: 'lock', inFlight: 64, isContended: false },
  CONTENDED,
  ...[1, 64].map((inFlight): Case[] => [
    { name: 'commit of two keys', work: 'commit', inFlight, isContended: false },
    { name: 'transact, two reads and writes', work: 'transact', inFlight, isContended: false },
  ]),
]

/** Compares the locks of Dure, etcd and Redis, and transactions with plain commits. Only one store is under load at a time. */
export async function coordination(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const subjects = await startAll(settings, cleanup)
  const { rounds = ROUNDS[settings.mode], seconds = TURN_SECONDS } = settings
  const found = await measureSubjects(subjects, CASES, { ...settings, rounds, seconds })
  return { benchmark: 'coordination', data: found, text: [formatCalls(found), ...ratios(found)].join('\n\n') }
}

/** Measures only the lock that 16 clients contend for, on Dure and on etcd. */
export async function contendedLock(settings: Settings): Promise<Report> {
  const found = await measureContendedLock(settings)
  return {
    benchmark: 'contended-lock',
    data: found,
    text: [formatCalls(found), ...ratios(found)].join('\n\n'),
  }
}

/** Returns one case for each store. The stores alternate, so their `ratesByRound` can be compared pairwise. */
export async function measureContendedLock(settings: Settings): Promise<MeasuredCase[]> {
  await using cleanup = new AsyncDisposableStack()
  const subjects: Subject[] = []
  for (const contender of availableContenders(settings)) {
    cleanup.defer(() => contender.stop())
    await contender.start()
    const { name, target } = contender
    const generator = await LoadGenerator.startCoordinating(contender, { store: name, target }, WAITERS)
    subjects.push({ name, does: ['lock'], generator: cleanup.use(generator), skipsFirstLoad: true })
  }
  const { rounds = CONTENDED_ROUNDS[settings.mode], seconds = TURN_SECONDS } = settings
  const cases = [{ ...CONTENDED, warmUpCalls: CONTENDED_WARM_UP_CALLS }]
  return await measureSubjects(subjects, cases, { ...settings, rounds, seconds })
}

async function startAll(settings: Settings, cleanup: AsyncDisposableStack): Promise<Subject[]> {
  const subjects: Subject[] = []
  const add = async (
    loaded: { readonly name: string; readonly pids: readonly number[] },
    target: CoordinatorTarget,
    does: readonly Work[],
  ): Promise<void> => {
    const clients = does.includes('lock') ? WAITERS : 1
    const generator = cleanup.use(await LoadGenerator.startCoordinating(loaded, target, clients))
    subjects.push({ name: loaded.name, does, generator })
  }
  for (const contender of availableContenders(settings)) {
    cleanup.defer(() => contender.stop())
    await contender.start()
    const { name, target } = contender
    await add(contender, { store: name, target }, name === 'dure' ? ['lock', 'commit', 'transact'] : ['lock'])
  }
  if (settings.contenders.includes('dure')) {
    const directory = join(settings.directory, 'one-directory')
    await add({ name: 'dure, embedded', pids: [] }, { store: 'directory', directory }, ['commit', 'transact'])
  }
  // With `--only`, Redis is left out.
  if (settings.contenders.length > 1) {
    const program = findRedis()
    if (program === undefined) settings.progress(NO_REDIS)
    else {
      const server = await RedisServer.start(program, join(settings.directory, 'redis'))
      cleanup.defer(() => server.stop())
      await add(server, { store: 'redis', port: server.port }, ['lock'])
    }
  }
  return subjects
}

/** The ratios of Dure's locks to etcd's, and of transactions to plain commits on the same store. */
function ratios(found: readonly MeasuredCase[]): string[] {
  return found.flatMap(({ name, work, inFlight, store, ratesByRound }) => {
    const beside = (
      otherWork: Work,
      otherStore: string,
      what: string,
      goal: number | undefined,
    ): string[] => {
      const other = found.find(
        (one) => one.work === otherWork && one.inFlight === inFlight && one.store === otherStore,
      )
      if (other === undefined) return []
      const ratio = medianRatio(ratesByRound, other.ratesByRound)
      const verdict = goal === undefined ? '' : ` (goal ${goal} ×: ${ratio >= goal ? 'met' : 'missed'})`
      return [`${name} × ${inFlight}, ${store}: ${formatNumber(ratio)} × ${what}${verdict}`]
    }
    if (work === 'lock' && store === 'dure') return beside('lock', 'etcd', 'etcd', LOCK_GOALS[inFlight])
    return work === 'transact' ? beside('commit', store, 'the plain commits', TRANSACT_GOAL) : []
  })
}
