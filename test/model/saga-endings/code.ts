import type { Dure } from '../../../src/app/dure.ts'
import type { Saga } from '../../../src/blocks/saga/saga.ts'
import type { Steps } from '../../../src/blocks/saga/steps.ts'
import { never } from '../harness/handler.ts'
import type { Process } from '../harness/world.ts'
import type { Program, Setup, Statement, Work } from './generator.ts'
import type { Effect, History, Origin } from './history.ts'

export interface Input extends Origin {
  readonly program: Program
  readonly generation: number
  /** Whether a race above this run may compensate it. */
  readonly isAbandoned: boolean
}

export interface Task extends Origin {
  readonly work: Work
  readonly successors?: number
  readonly fails?: boolean
}

export const INSTANT: Work = { durationMs: 0, ignoresSignal: false }

export const tasksOf = (dure: Dure, { hasHistory, perKey }: Setup) =>
  dure.queue<Task, string>('tasks', { history: hasHistory ? {} : undefined, key: () => undefined, perKey })

export const statementName = ({ name, generation }: Pick<Input, 'name' | 'generation'>, at: number | 'end') =>
  `${name}/${generation}.${at}`

/** Starts the workers of one process. Both sagas interpret the program in their input. */
export async function startWorkers(history: History, process: Process, setup: Setup): Promise<void> {
  const { world } = history
  const { dure } = process
  const tasks = tasksOf(dure, setup)
  // Any failure that a stop or an erasure causes in a run would compensate it.
  const options = { keepMs: setup.keepMs, onError: () => 'undo' as const }
  const keyed: Saga<Input> = dure.saga('keyed', interpret, options)
  const keyless: Saga<Input> = dure.saga('keyless', interpret, { ...options, key: () => undefined })

  async function perform(
    origin: Origin,
    work: Work,
    signal: AbortSignal,
    last?: () => unknown,
  ): Promise<string> {
    if (process.state === 'gone') return never()
    const line = world.log(`${origin.name} starts on ${process.name}`)
    const effect: Effect = { ...origin, process, line, startMs: Date.now(), endLine: Infinity }
    history.effects.push(effect)
    const end = (): void => void (effect.endLine = world.log(`${origin.name} ends`))
    process.onExit.add(end)
    try {
      if (work.durationMs > 0)
        await new Promise<void>((resolve, reject) => {
          process.connection.runtime.timer(work.durationMs, resolve)
          if (!work.ignoresSignal) signal.addEventListener('abort', () => reject(signal.reason))
        })
      await last?.()
      if (!signal.aborted) effect.finishedMs = Date.now()
      return origin.key
    } finally {
      process.onExit.delete(end)
      end()
    }
  }

  const add = (task: Task) => tasks.add(task, { key: task.key, idempotencyKey: task.name })

  async function interpret(steps: Steps, input: Input): Promise<unknown> {
    const { key, account, tree, program, generation } = input
    const originAt = (at: number | 'end'): Origin => ({ key, account, tree, name: statementName(input, at) })
    for (const [at, statement] of program.statements.entries())
      await run(steps, statement, { origin: originAt(at), step: `${at}`, isAbandoned: input.isAbandoned })
    await steps.step('end', ({ signal }) => perform(originAt('end'), INSTANT, signal))
    return generation + 1 < program.generations
      ? steps.continueAsNew({ ...input, generation: generation + 1 })
      : key
  }

  interface Place {
    readonly origin: Origin
    readonly step: string
    readonly isAbandoned: boolean
  }

  function run(steps: Steps, statement: Statement, { origin, step, isAbandoned }: Place): Promise<unknown> {
    switch (statement.kind) {
      case 'step': {
        const task = { ...origin, name: `the job of ${origin.name}`, tree: undefined, work: INSTANT }
        const last = () => statement.addsJob && add(task)
        return steps.step(step, ({ signal }) => perform(origin, statement.work, signal, last), {
          undo({ signal }) {
            history.compensations.push({ origin, isAbandoned })
            return perform({ ...origin, name: `the undo of ${origin.name}` }, INSTANT, signal)
          },
        })
      }
      case 'sleep':
        return steps.sleep(step, statement.durationMs)
      case 'jobs': {
        const taskAt = (at: number) => ({ ...origin, name: `${origin.name}-${at}`, work: statement.work })
        return steps.jobs(
          step,
          tasks,
          Array.from({ length: statement.count }, (_, at) => taskAt(at)),
        )
      }
      case 'call': {
        const { program, hasKey, ifAbandoned } = statement
        const input = { ...origin, program, generation: 0, isAbandoned }
        return steps.call(step, hasKey ? keyed : keyless, input, { ifAbandoned })
      }
      case 'race': {
        const { branch, deadlineMs } = statement
        const continues = branch.kind === 'call' && branch.ifAbandoned === 'continue'
        const place = { origin, step: `${step} branch`, isAbandoned: isAbandoned || !continues }
        return steps.race(step, {
          branch: () => run(steps, branch, place),
          deadline: () => steps.sleep(`${step} deadline`, deadlineMs),
        })
      }
    }
  }

  await keyed.work()
  await keyless.work()
  await tasks.work(
    ({ data, signal, scheduledFor }) => {
      const { name, successors = 0, fails, work } = data
      return perform(
        { ...data, name: scheduledFor ? `${name} ${+scheduledFor}` : name },
        work,
        signal,
        () => {
          if (fails) throw new Error(`${data.key} is refused`)
          return successors > 0 && add({ ...data, name: `${name}+`, successors: successors - 1 })
        },
      )
    },
    { concurrency: 2, onError: () => 'dead-letter' },
  )
}
