import { spawnSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { ChildLauncher } from '../../src/cli/child-process/child-launcher.ts'
import { tcpFraming } from '../../src/cluster/wire/frame/tcp-framing.ts'
import { type MaelstromRun, runMaelstromTest } from '../../src/proof/maelstrom/run/run-maelstrom-test.ts'
import { withRepeatedFinalReads } from '../../src/proof/maelstrom/testing/repeated-final-reads.ts'
import { maelstromWorkloads } from '../../src/proof/maelstrom/workloads/catalogue.ts'
import type { MaelstromWorkload } from '../../src/proof/maelstrom/workloads/maelstrom-workload.ts'
import { createNodeRuntime } from '../../src/runtime/node/node-runtime.ts'
import { hasPrerequisite } from '../support/prerequisite.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

/**
 * Runs programs in two languages as real processes. Each workload must pass the correct program and fail the faulty
 * one.
 */

const directory = temporaryDirectory('languages')

const hasPython = hasPrerequisite({
  name: 'Python',
  isPresent: spawnSync('python3', ['--version']).status === 0,
  remedy: 'apt-get install python3',
  requiredBy: 'DURE_REQUIRE_ENGINES',
})

/** With more, the programs that start take the processor from those that run, whose calls then time out. */
const AT_ONCE = 4
/** On a busy machine, a faulty program may receive too few requests to reveal its bug. */
const TRIES = 3

interface Program {
  readonly bin: string
  readonly args: readonly string[]
}

const pythonFiles: Readonly<Record<string, string>> = {
  echo: 'echo.py',
  'unique-ids': 'unique_ids.py',
  broadcast: 'broadcast.py',
  'g-set': 'g_set.py',
  'g-counter': 'counter.py',
  'pn-counter': 'counter.py',
  'lin-kv': 'lin_kv.py',
  'txn-list-append': 'txn.py',
  'txn-rw-register': 'txn.py',
  kafka: 'kafka.py',
}

const languages: readonly { readonly language: string; readonly programOf: (workload: string) => Program }[] =
  [
    {
      language: 'TypeScript',
      programOf: (workload) => ({
        bin: process.execPath,
        args: [resolve('src/cli/maelstrom/testing/program-process.ts'), workload],
      }),
    },
    ...(hasPython
      ? [
          {
            language: 'Python',
            programOf: (workload: string) => ({
              bin: resolve('examples/maelstrom/python', pythonFiles[workload]!),
              args: [],
            }),
          },
        ]
      : []),
  ]

let runs = 0

async function run(
  workload: MaelstromWorkload,
  { bin, args }: Program,
  { isWrong = false, seed = 1, hooks = {} },
): Promise<MaelstromRun> {
  const path = join(directory, String(runs++))
  const launcher = new ChildLauncher({
    bin,
    args: [...args, ...(isWrong ? ['--wrong'] : [])],
    logDirectory: join(path, 'node-logs'),
    dataDirectory: join(path, 'node-data'),
  })
  const runtime = await createNodeRuntime({
    directory: path,
    network: { framing: tcpFraming, clusterId: 'maelstrom', nodeId: 0 },
  })
  try {
    return await runMaelstromTest(
      runtime,
      launcher,
      {
        workload,
        nodeCount: 3,
        workers: 6,
        ratePerSecond: 100,
        timeLimitMs: 4_000,
        timeoutMs: 1_000,
        latencyMs: 5,
        distribution: 'exponential',
        topology: 'line',
        consistencyModels: ['strict-serializable'],
        crashClients: true,
        faults: { kinds: ['partition'], everyMs: 500, forMs: 500 },
        settleMs: 2_000,
        seed,
      },
      hooks,
    )
  } finally {
    launcher.close()
    await runtime.close()
  }
}

async function runUntilConvicted(workload: MaelstromWorkload, program: Program): Promise<MaelstromRun> {
  for (let seed = 1; ; seed++) {
    const ran = await run(workload, program, { isWrong: true, seed })
    if (ran.verdict === 'invalid' || seed === TRIES) return ran
  }
}

/**
 * A correct program gets one verdict, because a second one could hide an intermittent loss. It runs again only if the
 * machine was so busy that there is nothing to check.
 */
async function runUntilConverged(plain: MaelstromWorkload, program: Program): Promise<MaelstromRun> {
  for (let seed = 1; ; seed++) {
    const { workload, hooks } = withRepeatedFinalReads(plain)
    const ran = await run(workload, program, { hooks, seed })
    const isEmpty =
      ran.verdict === 'unknown' &&
      (ran.availability.found === 0 || ran.summary.includes('no message was polled'))
    if (!isEmpty || ran.problems.length > 0 || seed === TRIES) return ran
  }
}

const cases = languages.flatMap(({ language, programOf }) =>
  maelstromWorkloads.flatMap((workload) =>
    [false, true].map((isWrong) => ({
      told: `${isWrong ? 'rejects an incorrect' : 'accepts a correct'} ${workload.name} in ${language}`,
      isWrong,
      begin: () => (isWrong ? runUntilConvicted : runUntilConverged)(workload, programOf(workload.name)),
    })),
  ),
)

describe('the runner', () => {
  const ran = new Map<string, Promise<MaelstromRun>>()

  // These tests mostly wait, so several run concurrently.
  beforeAll(() => {
    const left = [...cases]
    const settled = new Map(cases.map(({ told }) => [told, Promise.withResolvers<MaelstromRun>()]))
    for (const [told, { promise }] of settled) {
      promise.catch(() => {})
      ran.set(told, promise)
    }
    const work = async (): Promise<void> => {
      for (let next = left.shift(); next !== undefined; next = left.shift()) {
        const { resolve, reject } = settled.get(next.told)!
        await next.begin().then(resolve, reject)
      }
    }
    for (let i = 0; i < AT_ONCE; i++) void work()
  })

  test.for(cases)('$told', async ({ told, isWrong }) => {
    const { verdict, summary, problems } = await ran.get(told)!
    expect(problems).toEqual([])
    expect(verdict, summary).toBe(isWrong ? 'invalid' : 'valid')
  })
})
