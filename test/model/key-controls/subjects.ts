import type { Dure } from '../../../src/app/dure.ts'
import type { Job } from '../../../src/blocks/queue/job-handler.ts'
import type { Queue } from '../../../src/blocks/queue/queue.ts'
import type { Steps } from '../../../src/blocks/saga/steps.ts'
import { handle } from '../harness/handler.ts'
import type { Process } from '../harness/world.ts'
import { DEADLINE_MS, type History, type Item, type Task } from './history.ts'

/** The guarantees need to know when a retry is due. */
const RETRIES = { backoffMs: 400 }

/** The calls that a queue and a saga share. */
export interface Controls extends Pick<Queue<number>, 'key' | 'keys' | 'pause' | 'resume'> {
  purge(options: { readonly key: string }): Promise<{ readonly kept: readonly unknown[] }>
}

/** A queue or a saga. The data of a job, and the input of a run, is the index of its item. */
export interface Subject {
  controls(dure: Dure): Controls
  work(process: Process): Promise<unknown>
  add(dure: Dure, number: number): Promise<unknown>
  send?(dure: Dure, item: Item): Promise<unknown>
}

export function queueSubject({ world, setup, items }: History): Subject {
  const { perKey, concurrency, batch, quota } = setup
  const queueOf = (dure: Dure) => dure.queue<number, void>('hooks', { key: () => undefined, perKey })
  return {
    controls: queueOf,
    work(process) {
      const run = (job: Job<number>): Promise<void> => {
        const item = items[job.data]!
        return handle(world, process, item.tasks[0]!, job, () => void (item.isDone = true))
      }
      const queue = queueOf(process.dure)
      const options = { ...RETRIES, concurrency }
      if (batch) return queue.workMany((jobs) => Promise.allSettled(jobs.map(run)), { ...options, ...batch })
      return queue.work(run, { ...options, limiter: quota && process.dure.limiter('quota', quota) })
    },
    add(dure, number) {
      const { key, waits } = items[number]!.add
      return queueOf(dure).add(number, { key, delayMs: waits.delayMs })
    },
  }
}

/** A run has a first step, a step for each message or deadline, a sleep and a last step. The changed release adds version 2. */
export function sagaSubject({ world, setup, items }: History): Subject {
  async function run(process: Process, steps: Steps, item: Item): Promise<void> {
    const { messages = 0, sleepMs = 0 } = item.add.waits
    const step = (name: string, { dueMs = Infinity, effect = () => {} }) => {
      const work = (told: { readonly signal: AbortSignal }) =>
        handle(world, process, taskOf(item, name, dueMs), { signal: told.signal, key: item.add.key }, effect)
      return steps.step(name, work, RETRIES)
    }
    await step('first', {})
    for (let at = 0; at < messages; at++) {
      const number = await steps
        .receive<number>(`receive ${at}`, { sentAs: 'tick', waitMs: DEADLINE_MS })
        .catch((error) => {
          if (error.code !== 'not-acquired') throw error
          return undefined
        })
      await step(`tick ${at}`, { effect: () => void (item.received[at] = number) })
    }
    const dueMs = item.tasks.at(-1)!.attempts.at(-1)!.endMs + sleepMs
    if (sleepMs > 0) await steps.sleep('rest', world.shortened(sleepMs))
    await step('last', { dueMs, effect: () => void (item.isDone = true) })
  }

  const sagaOf = (dure: Dure, version: number, process?: Process) =>
    dure.saga('billing', (steps: Steps, number: number) => run(process!, steps, items[number]!), {
      version,
      key: (number) => items[number]!.add.key,
      perKey: setup.perKey,
    })
  return {
    controls: (dure) => sagaOf(dure, 1),
    async work(process) {
      for (const version of process.release === 'changed' ? [1, 2] : [1])
        await sagaOf(process.dure, version, process).work({ concurrency: setup.concurrency })
    },
    add: (dure, number) => sagaOf(dure, items[number]!.version).start(number, { id: items[number]!.name }),
    send: (dure, { name, version, sentMs }) =>
      sagaOf(dure, version)
        .get(name)
        .send('tick', sentMs.push(Date.now()) - 1),
  }
}

function taskOf(item: Item, step: string, dueMs: number): Task {
  const [first] = item.tasks as [Task]
  if (step === 'first') return first
  const name = `${item.name} ${step}`
  const known = item.tasks.find((task) => task.name === name)
  if (known) return known
  const behaviour = { durationMs: Math.min(first.behaviour.durationMs ?? 0, 300) }
  item.tasks.push({ name, item, behaviour, attempts: [], added: first.added, dueMs })
  return item.tasks.at(-1)!
}
