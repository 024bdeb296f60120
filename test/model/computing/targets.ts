import type { Dure } from '../../../src/app/dure.ts'
import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import type { Schedule } from '../../../src/blocks/schedule/schedule.ts'
import { readRuns } from '../../../src/blocks/schedule/schedule-rows.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import type { Kind, Setup } from './generator.ts'

const EVERY = { everyMs: 30_000 }

export type Outcome = 'done' | 'failed'
/** Brief handlers are one series. Those that block or crash are the other. */
export type Series = 'brief' | 'single'
export type Delivery = Claim & { readonly attempt?: number }

/** Calls the handler for the tasks with these numbers. Only a batch has more than one. */
type Handle = (process: Process, numbers: readonly number[], deliveries: readonly Delivery[]) => Promise<void>

/** A queue, saga, topic or set of schedules. The data of a job, run or event is the number of its task. */
export interface Target {
  start(process: Process): Promise<unknown>
  /** Returns a function that reads the outcomes of these tasks, or undefined until all have one. */
  add(numbers: readonly number[], series: Series): Promise<() => Promise<readonly Outcome[] | undefined>>
  cleanUp?(): Promise<unknown>
}

interface Dependencies {
  readonly world: World
  readonly name: string
  readonly setup: Setup
  readonly handle: Handle
}

interface ScheduledTask {
  readonly number: number
  readonly name: string
  readonly declared: Map<Process, Schedule>
  dueMs?: number
}

function outcomesOf(added: readonly { result(): Promise<unknown> }[]): () => Promise<Outcome[] | undefined> {
  let outcomes: Outcome[] | undefined
  void Promise.allSettled(added.map((each) => each.result())).then((all) => {
    outcomes = all.map(({ status }) => (status === 'fulfilled' ? 'done' : 'failed'))
  })
  return async () => outcomes
}

function queue({ world, name, setup, handle }: Dependencies, size?: number): Target {
  const options = { concurrency: setup.concurrency, ifDisconnected: setup.ifDisconnected }
  return {
    start(process) {
      const jobs = process.dure.queue<number>(name)
      if (size === undefined) return jobs.work((job) => handle(process, [job.data], [job]), options)
      return jobs.workMany(
        (batch) =>
          handle(
            process,
            batch.map(({ data }) => data),
            batch,
          ),
        { ...options, size },
      )
    },
    add: async (numbers) => outcomesOf(await world.observer.queue<number>(name).addMany(numbers)),
    cleanUp: () => world.observer.queue(name).discardDeadLetters(),
  }
}

function saga({ world, name, setup, handle }: Dependencies): Target {
  const { concurrency, ifDisconnected, sagasSleep } = setup
  const sagaOf = (dure: Dure, work: (number: number, step: Delivery) => Promise<void>) =>
    dure.saga(name, async (steps, number: number) => {
      if (sagasSleep) await steps.sleep('briefly', 20)
      await steps.step('work', (step) => work(number, step))
    })
  const client = sagaOf(world.observer, never)
  return {
    start: (process) =>
      sagaOf(process.dure, (number, step) => handle(process, [number], [step])).work({
        concurrency,
        ifDisconnected,
      }),
    add: async (numbers) =>
      outcomesOf(await Promise.all(numbers.map((number) => client.start(number, { id: String(number) })))),
  }
}

function topic({ world, name, setup: { concurrency }, handle }: Dependencies): Target {
  const topicOf = (dure: Dure) => dure.topic<number>(name, { key: String })
  const client = topicOf(world.observer)
  return {
    start: (process) =>
      topicOf(process.dure).subscribe('group', (event) => handle(process, [event.data], [event]), {
        concurrency,
      }),
    async add(numbers) {
      await Promise.all(numbers.map((number) => client.publish(number)))
      return async () => {
        if ((await client.groups()).some(({ events }) => events > 0)) return undefined
        const letters = (await Array.fromAsync(client.deadLetters('group'))).map(({ data }) => data)
        return numbers.map((number) => (letters.includes(number) ? 'failed' : 'done'))
      }
    },
    async cleanUp() {
      for await (const letter of client.deadLetters('group')) await letter.discard()
      await client.trim({ olderThanMs: 0 })
    },
  }
}

/** A task is the next occurrence of a schedule that is declared only until then. Each series uses its own schedules. */
function schedules({ world, name, handle }: Dependencies): Target {
  const active = new Set<ScheduledTask>()
  const names = new Set<string>()
  const declare = (process: Process, task: ScheduledTask): void => {
    const run = (occurrence: Claim & { readonly dueAt: Date }) => {
      task.dueMs ??= Number(occurrence.dueAt)
      return Number(occurrence.dueAt) === task.dueMs
        ? handle(process, [task.number], [occurrence])
        : undefined
    }
    task.declared.set(process, process.dure.schedule(task.name, EVERY, run))
  }
  const close = async (task: ScheduledTask): Promise<void> => {
    active.delete(task)
    await Promise.all(
      [...task.declared].map(([process, schedule]) => untilExit(process, () => schedule.close())),
    )
  }
  return {
    async start(process) {
      for (const task of active) declare(process, task)
    },
    async add(numbers, series) {
      const tasks = numbers.map(
        (number, at): ScheduledTask => ({ number, name: `${name}-${series}-${at}`, declared: new Map() }),
      )
      for (const task of tasks) {
        active.add(task)
        names.add(task.name)
        for (const process of world.workers) if (process.state === 'up') declare(process, task)
      }
      return async () => {
        const outcomes: Outcome[] = []
        for (const task of tasks) {
          const runs = await readRuns(world.observer.store, task.name)
          const run = runs.find(({ dueAt }) => dueAt === task.dueMs)
          if (run === undefined) return undefined
          outcomes.push(run.error === undefined ? 'done' : 'failed')
        }
        await Promise.all(tasks.map(close))
        return outcomes
      }
    },
    cleanUp: () =>
      Promise.all([...names].map((each) => world.observer.schedule(each, EVERY, () => {}).remove())),
  }
}

/** The calls of a process that has crashed never return. */
async function untilExit(process: Process, call: () => Promise<unknown>): Promise<void> {
  if (process.state === 'gone') return
  await Promise.race([new Promise<void>((resolve) => process.onExit.add(resolve)), call()])
}

export const TARGETS: Readonly<Record<Kind, (dependencies: Dependencies) => Target>> = {
  job: queue,
  batch: (dependencies) => queue(dependencies, 2),
  step: saga,
  event: topic,
  schedule: schedules,
}
