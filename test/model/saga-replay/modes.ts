import type { SeededRandom } from '../../../src/runtime/seeded-random.ts'
import { MINUTE_MS, type Period, type Program, SECOND_MS, statementsOf } from './program.ts'
import { EXACT_TIMING, type Timing } from './reference-clock.ts'

/** What a mode can do to a running application. */
export interface Controls {
  startWorker(): Promise<void>
  /** Closes the oldest worker, which first lets its handlers end. */
  closeWorker(): void
  killWorker(): void
  /** Starts another run, whose step takes the worker's only slot until this time. */
  fillWorker(untilMs: number): Promise<unknown>
}

export type Action = readonly [atMs: number, act: () => unknown]

/** The conditions under which a program runs. */
export interface Mode {
  /** Whether the run is suspended at every wait, however short. */
  readonly suspendsAlways?: true
  readonly replayEachStep?: true
  readonly hasOneSlot?: true
  readonly hasSlowCommits?: true
  /** Whether handlers and compensations fail during the program's `trouble`. */
  readonly hasOutage?: true
  /** Whether a handler that has succeeded may run again. */
  readonly losesResults?: true
  readonly actions?: (program: Program, controls: Controls) => Action[]
  /** Draws delays that the mode may cause. If they change the reference's outcome, the program depends on timing. */
  readonly timing?: (program: Program, random: SeededRandom) => Partial<Timing>
}

export const COMMIT_MS_MAX = 60
/** Covers the milliseconds that polls and handovers take in virtual time. */
const JITTER_MS_MAX = 100
/** The liveness timeout, and the time until another worker has claimed the run. */
const TAKEOVER_MS_MAX = 30 * SECOND_MS
const BACKOFF_MS_MAX = 5 * MINUTE_MS

export const MODES = {
  calm: {},
  suspended: { suspendsAlways: true },
  'replay each step': {
    replayEachStep: true,
    // Each replay waits for the handlers of the other branches.
    timing: (program, random) => jitter(random, longestStepMs(program)),
  },
  'slow commits': { hasSlowCommits: true, timing: (_, random) => jitter(random, 20 * COMMIT_MS_MAX) },
  'rolling deploy': {
    actions: ({ restartsMs }, { startWorker, closeWorker }) =>
      restartsMs.map((atMs) => [atMs, () => startWorker().then(closeWorker)]),
    timing: (program, random) => ({ pauses: handovers(program, random, longestStepMs(program)) }),
  },
  kill: {
    losesResults: true,
    actions: ({ restartsMs }, { startWorker, killWorker }) =>
      restartsMs.map((atMs) => [atMs, () => startWorker().then(killWorker)]),
    timing(program, random) {
      const pauses = handovers(program, random, TAKEOVER_MS_MAX)
      const isKilled = ({ fromMs, toMs }: Period, atMs: number) =>
        fromMs < atMs && atMs <= toMs + JITTER_MS_MAX
      return { pauses, repeatAtMs: (attempt) => pauses.find(({ fromMs }) => isKilled(attempt, fromMs))?.toMs }
    },
  },
  down: {
    actions: ({ trouble }, { startWorker, closeWorker }) => [
      [trouble.fromMs, closeWorker],
      [trouble.toMs, startWorker],
    ],
    timing: (program, random) => ({ pauses: [downtime(program, random, true)] }),
  },
  'full worker': {
    hasOneSlot: true,
    actions: ({ trouble }, { fillWorker }) => [[trouble.fromMs, () => fillWorker(trouble.toMs)]],
    timing: (program, random) => ({ pauses: [downtime(program, random, false)] }),
  },
  outage: {
    hasOutage: true,
    timing: ({ trouble }, random) => ({
      repeatAtMs: ({ toMs }) =>
        trouble.fromMs - JITTER_MS_MAX <= toMs && toMs < trouble.toMs
          ? trouble.toMs + upTo(random, BACKOFF_MS_MAX)
          : undefined,
    }),
  },
} as const satisfies Record<string, Mode>

export function drawTiming(mode: Mode, program: Program, random: SeededRandom): Timing {
  return { ...EXACT_TIMING, ...jitter(random, 0), ...mode.timing?.(program, random) }
}

/** Short delays are the most likely. */
const upTo = (random: SeededRandom, maxMs: number): number => random.next() * random.next() * maxMs

const jitter = (random: SeededRandom, maxMs: number) => ({
  jitterMs: () => upTo(random, JITTER_MS_MAX + maxMs),
})

function longestStepMs({ body }: Program): number {
  const steps = statementsOf(body).filter(({ kind }) => ['step', 'flaky', 'declined'].includes(kind))
  return Math.max(0, ...steps.map((step) => ('durationMs' in step ? step.durationMs : 0)))
}

const handovers = ({ restartsMs }: Program, random: SeededRandom, maxMs: number): Timing['pauses'] =>
  restartsMs.map((fromMs) => ({
    fromMs,
    toMs: fromMs + random.between(0, maxMs),
    includesChildren: random.chance(0.5),
  }))

/** It begins once the handlers that are running have ended. */
function downtime(program: Program, random: SeededRandom, includesChildren: boolean) {
  const { fromMs, toMs } = program.trouble
  const graceMs = random.chance(0.5) ? 0 : upTo(random, longestStepMs(program))
  return { fromMs: fromMs + graceMs, toMs: toMs + upTo(random, JITTER_MS_MAX), includesChildren }
}
