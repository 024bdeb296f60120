import { tcpFraming } from '../../cluster/wire/frame/tcp-framing.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { createNodeRuntime } from '../../runtime/node/node-runtime.ts'
import { SeededRandom } from '../../runtime/seeded-random.ts'
import { openEngine } from '../clusters/engines/open-engine.ts'
import type { TestedEngine } from '../clusters/engines/tested-engine.ts'
import type { HistoryEvent } from '../verify/history/event.ts'
import type { CheckResult } from '../verify/verdict/verdict.ts'
import { conclude, type TestPhase, type TestRun } from '../workloads/run/run-plan.ts'
import { runTest } from '../workloads/run/run-test.ts'
import type { TestRecord, TestSetup } from '../workloads/run/test-record.ts'
import { checkInThread } from './check/check-in-thread.ts'
import { HistoryFiles } from './store/history-files.ts'
import type { RunDirectory } from './store/run-directory.ts'
import { replayCommand, type TestPlan } from './test-plan.ts'
import { testResults } from './test-results.ts'
import { writeReport } from './write-report.ts'

export interface RunHooks {
  readonly onPhase?: (phase: 'start' | TestPhase) => void
  readonly onEvent?: (event: HistoryEvent) => void
  /** Aborts on the first Ctrl-C, which ends the load, undoes all faults, and checks the history so far. */
  readonly interrupted: AbortSignal
  /** Aborts on the second Ctrl-C, which immediately kills the node processes that this run started. */
  readonly killed: AbortSignal
  /** A user's token for the tested cluster. It is never recorded. */
  readonly token?: string | undefined
  /** Wraps each store client before it is used. Only the test runner's own tests set this. */
  readonly wrapStore?: (store: KeyValueStore) => KeyValueStore
}

export interface FinishedTest {
  readonly record: TestRecord
  /** The checker's own result, with all of its findings. */
  readonly result: CheckResult
  readonly directory: RunDirectory
}

/**
 * Runs one test from starting the nodes to writing the report, recording it in its directory. Throws if the
 * engine does not start. A run that fails later is checked on its history so far.
 */
export async function recordTest(
  plan: TestPlan,
  directory: RunDirectory,
  version: string,
  hooks: RunHooks,
): Promise<FinishedTest> {
  const { interrupted, killed } = hooks
  const random = new SeededRandom(plan.seed)
  const surprises: string[] = []
  hooks.onPhase?.('start')
  const startedAt = new Date().toISOString()
  const engine = await beginEngine(directory, plan.engine, {
    nodes: plan.nodes,
    workers: plan.workers,
    faultKinds: plan.faultKinds,
    random: random.fork('members'),
    directory: directory.path,
    ...(plan.endpoints !== undefined && { endpoints: plan.endpoints }),
    ...(plan.certificates !== undefined && { certificates: plan.certificates }),
    ...(hooks.token !== undefined && { token: hooks.token }),
    onSurprise: (described) => surprises.push(described),
  })
  const kill = (): void => engine.kill()
  killed.addEventListener('abort', kill, { once: true })
  try {
    requireAbilities(plan, engine)
    const setup = setupOf(plan, engine, directory, version, startedAt)
    directory.writeSetup(setup)
    const run = await load(plan, wrapped(engine, hooks.wrapStore), directory, random, hooks)
    const results = testResults({
      ...run,
      events: run.history.events,
      isInterrupted: interrupted.aborted,
      surprises,
      files: ['history.jsonl', 'history.edn', ...engine.logs()],
    })
    directory.writeResults(results)
    const record: TestRecord = { setup, results, history: run.history }
    await writeReport(directory, record, run.result)
    return { record, result: run.result, directory }
  } finally {
    killed.removeEventListener('abort', kill)
    await engine.close()
  }
}

function requireAbilities({ faultKinds }: TestPlan, { cluster }: TestedEngine): void {
  const missing = faultKinds.filter((kind) => !cluster.abilities.has(kind))
  if (missing.length === 0) return
  const able = faultKinds.filter((kind) => cluster.abilities.has(kind))
  throw new DureError(
    'unsupported',
    `these faults cannot be injected into these nodes: ${missing.join(', ')}; use --nemesis ${able.join(',') || 'none'}`,
  )
}

async function beginEngine(
  directory: RunDirectory,
  ...[name, options]: Parameters<typeof openEngine>
): Promise<TestedEngine> {
  try {
    return await openEngine(name, options)
  } catch (error) {
    directory.discardEmpty()
    throw error
  }
}

async function load(
  plan: TestPlan,
  engine: TestedEngine,
  directory: RunDirectory,
  random: SeededRandom,
  { onPhase, onEvent, interrupted, killed }: RunHooks,
): Promise<TestRun> {
  const runtime = await createNodeRuntime({
    directory: '.',
    network: { framing: tcpFraming, clusterId: '' },
    seed: plan.seed,
  })
  const files = new HistoryFiles(directory.path)
  const events: HistoryEvent[] = []
  const judge = async (): Promise<CheckResult> => {
    await files.close()
    // Let the next Ctrl-C abort the check. The first Ctrl-C fires `interrupted` and the second fires `killed`, so use
    // `killed` if `interrupted` has already fired.
    const signal = interrupted.aborted ? killed : interrupted
    return checkInThread(directory.at('history.jsonl'), plan.workload.name, signal)
  }
  try {
    const options = {
      workload: plan.workload,
      // Include the current time in the key prefix, because an existing cluster may have rows from earlier runs, even
      // with the same seed.
      prefix: `test/${plan.workload.name}/${Date.now().toString(36)}/`,
      workers: plan.workers,
      ratePerSecond: plan.ratePerSecond,
      timeLimitMs: plan.timeLimitMs,
      timeoutMs: plan.timeoutMs,
      check: judge,
      ...(plan.faultKinds.length > 0 && {
        faults: {
          kinds: plan.faultKinds,
          everyMs: plan.faultIntervalMs,
          forMs: plan.faultIntervalMs,
          random: random.fork('faults'),
        },
      }),
    }
    return await runTest(runtime, engine, options, {
      signal: interrupted,
      ...(onPhase && { onPhase }),
      onEvent(event) {
        events.push(event)
        files.add(event)
        onEvent?.(event)
      },
    })
  } catch (error) {
    if (events.length === 0 || killed.aborted) throw error
    return await brokenOff(error, events, judge)
  } finally {
    await files.close()
    await runtime.close()
  }
}

/**
 * Checks the partial history of a run that `error` aborted. The verdict can be `invalid` or `unknown`, but never
 * `valid`.
 */
async function brokenOff(
  error: unknown,
  events: readonly HistoryEvent[],
  judge: () => Promise<CheckResult>,
): Promise<TestRun> {
  if (!(error instanceof Error) || isMistake(error)) throw error
  const result = await judge()
  const unfinished = `The run was aborted: ${error.message}.`
  const amounts = { acknowledged: new Map(), faults: new Map() }
  return {
    ...conclude(result, { ...amounts, atLeast: {}, kinds: [], unfinished }),
    ...amounts,
    history: { origin: 'dure', events },
    result,
    finalFrom: undefined,
    unfinished,
  }
}

/** Whether the error is a bug in the test runner rather than in the tested system. */
const isMistake = (error: Error): boolean =>
  !(error instanceof DureError) && Object.getPrototypeOf(error) !== Error.prototype

function setupOf(
  plan: TestPlan,
  engine: TestedEngine,
  directory: RunDirectory,
  version: string,
  startedAt: string,
): TestSetup {
  const { workload, faultKinds: kinds } = plan
  return {
    name: plan.name,
    workload: { name: workload.name, description: workload.description },
    engine: plan.engine,
    version,
    startedAt,
    nodes: engine.cluster.nodes,
    seed: plan.seed,
    faultKinds: kinds,
    options: {
      'time limit': `${plan.timeLimitMs / 1_000} s`,
      rate: `${plan.ratePerSecond} calls a second`,
      concurrency: plan.workers,
      timeout: `${plan.timeoutMs} ms`,
      ...(kinds.length > 0 && { 'nemesis interval': `${plan.faultIntervalMs / 1_000} s` }),
    },
    replayCommand: replayCommand(plan),
    checkCommand: `dure test --check ${directory.path}`,
  }
}

function wrapped(engine: TestedEngine, wrap?: (store: KeyValueStore) => KeyValueStore): TestedEngine {
  if (wrap === undefined) return engine
  const stores = new Map<number, KeyValueStore>()
  return {
    ...engine,
    storeOf(worker) {
      return stores.getOrInsertComputed(worker, () => wrap(engine.storeOf(worker)))
    },
  }
}
