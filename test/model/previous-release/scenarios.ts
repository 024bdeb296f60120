import * as fc from 'fast-check'
import type { Policy } from '../harness/attempt-rules.ts'
import { record, snooze, sometimes } from '../harness/draw.ts'
import type { Feature } from '../harness/feature.ts'
import { type Scenario, scenarios } from '../harness/scenario.ts'
import { jobs as modelJobs } from '../jobs/application.ts'
import { sagaEdits } from '../saga-edits/application.ts'
import { sagas } from '../sagas/application.ts'
import { schedules } from '../schedules/application.ts'
import { topics as modelTopics } from '../topics/application.ts'

/** In longer scenarios, most of the later facts depend on the timing. */
const OPERATIONS_MAX = 24

/** A worker that snoozes after every error would never finish with invalid data. */
const canReject = ({ onError }: Policy): boolean => onError !== snooze

/** More keys than it takes to open a circuit breaker. */
const eightKeys = (number: number): string => 'abcdefgh'[number % 8]!
const keys = fc.constantFrom({}, { key: eightKeys })

/** Time passes between operations, so a series of failures has to come from a single one. */
const series = sometimes(record({ count: fc.constant(8), isInvalid: fc.boolean() }), 4)

const jobs: typeof modelJobs = {
  ...modelJobs,
  setup: fc.tuple(modelJobs.setup, keys, fc.boolean()).map(([setup, keys, rejects]) => ({
    ...setup,
    queue: { ...setup.queue, ...keys },
    rejectsInvalid: rejects && canReject(setup.work),
  })),
  operation: fc
    .tuple(modelJobs.operation, series)
    .map(([each, series]) => (each.kind === 'add' ? { ...each, ...series } : each)),
}

const topics: typeof modelTopics = {
  ...modelTopics,
  setup: fc
    .tuple(
      modelTopics.setup.filter(({ groups }) => groups.length > 0),
      keys,
      fc.boolean(),
    )
    .map(([setup, keys, rejects]) => ({
      ...setup,
      topic: { ...setup.topic, ...keys },
      rejectsInvalid: rejects && setup.groups.every(({ options }) => canReject(options)),
    })),
  operation: fc
    .tuple(modelTopics.operation, series)
    .map(([each, series]) => (each.kind === 'publish' ? { ...each, ...series } : each)),
}

/** The features of a scenario, by the last digit of its seed. */
const MIXES: readonly Record<string, Feature>[] = [
  { jobs, sagas, topics },
  { jobs },
  { jobs },
  { sagas },
  { sagas },
  { sagas },
  { sagaEdits },
  { sagaEdits },
  { schedules },
  { topics },
]

export const featuresOf = (seed: number): Record<string, Feature> => MIXES[seed % MIXES.length]!

/** A scenario of the model, with at most `OPERATIONS_MAX` operations. Its crashes happen at once, because releases differ in their numbers of requests. */
export async function scenarioOf(seed: number): Promise<Scenario> {
  const scenario = (await fc.sample(fc.noBias(scenarios(featuresOf(seed))), { seed, numRuns: 1 }))[0]!
  const operations = scenario.operations
    .slice(0, OPERATIONS_MAX)
    .map((each) => ('afterRequests' in each ? { ...each, afterRequests: 0 } : each))
  // With several workers, it often depends on the timing which of them gets the work.
  return { ...scenario, operations, workers: Math.max(1, scenario.workers - 1) }
}

/**
 * Returns a scenario without some options, operations or instructions. The path of a value consists of the names of
 * features and fields, and of the kinds of operations and instructions: `jobs.work.attempts`, `sagas.restart`, or
 * `sagas.start.program.step.options.attempts`.
 */
export function without(scenario: Scenario, isLeftOut: (path: string) => boolean): Scenario {
  const pathOf = (parent: string, value: unknown): string =>
    isRecord(value) && 'kind' in value ? `${parent}.${value.kind}` : parent
  const prune = <Value>(value: Value, path: string): Value => {
    if (Array.isArray(value))
      return value
        .filter((item) => !isLeftOut(pathOf(path, item)))
        .map((item) => prune(item, pathOf(path, item))) as Value
    if (!isRecord(value) || '~standard' in value) return value
    const kept = Object.entries(value).filter(([name]) => !isLeftOut(`${path}.${name}`))
    return Object.fromEntries(kept.map(([name, field]) => [name, prune(field, `${path}.${name}`)])) as Value
  }
  const setups = Object.entries(scenario.setups).map(([name, setup]) => [name, prune(setup, name)])
  const operations = scenario.operations.flatMap((each): Scenario['operations'] =>
    'kind' in each ? prune([each], 'all') : prune([each[1]], each[0]).map((kept) => [each[0], kept]),
  )
  return { ...scenario, setups: Object.fromEntries(setups), operations }
}

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null
