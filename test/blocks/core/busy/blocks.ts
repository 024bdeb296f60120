import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import type { Claim, Dure } from '../../../../src/entries/index.ts'
import type { TestProcess } from '../../../../src/proof/test-dure/test-process.ts'
import type { VirtualProcesses } from '../../../../src/proof/test-dure/testing/with-processes.ts'

export type Handler = (id: string, claim: Claim, worker: { dure: Dure; process: TestProcess }) => unknown

interface Block {
  work(dure: Dure, name: string, handler: (id: string, claim: Claim) => unknown): Promise<unknown>
  add(dure: Dure, name: string, id: string): Promise<unknown>
}

const options = { concurrency: 20 }

/** The same work on each block whose handlers run concurrently. */
const BLOCKS = {
  job: {
    work: (dure, name, handler) =>
      dure.queue<string>(name).work(async (job) => void (await handler(job.data, job)), options),
    add: (dure, name, id) => dure.queue(name).add(id),
  },
  batch: {
    work: (dure, name, handler) =>
      dure
        .queue<string>(name)
        .workMany(async ([job]) => void (await handler(job!.data, job!)), { ...options, size: 1 }),
    add: (dure, name, id) => dure.queue(name).add(id),
  },
  step: {
    work: (dure, name, handler) =>
      dure
        .saga<string>(name, (steps, id) =>
          steps.step('render', async (step) => void (await handler(id, step)), { timeoutMs: 600_000 }),
        )
        .work(options),
    add: (dure, name, id) => dure.saga<string>(name, async () => {}).start(id, { id }),
  },
  event: {
    work: (dure, name, handler) =>
      dure
        .topic<string>(name)
        .subscribe('group', (event) => handler(event.data, event), { ...options, from: 'start' }),
    add: (dure, name, id) => dure.topic(name).publish(id),
  },
} satisfies Record<string, Block>

export const KINDS = Object.keys(BLOCKS) as (keyof typeof BLOCKS)[]

/** Workers of one block that record each call of their handler. */
export function workersOf(processes: VirtualProcesses, kind: keyof typeof BLOCKS, handler: Handler) {
  const logger = recordingLogger()
  const producer = processes.start({ logger }).dure
  const calls: { id: string; process: TestProcess; atMs: number }[] = []
  return {
    logger,
    producer,
    calls,
    countOf: (id: string) => calls.filter((call) => call.id === id).length,
    add: (id: string, name = 'exports') => BLOCKS[kind].add(producer, name, id),
    async start(count = 1, name = 'exports') {
      for (let started = 0; started < count; started++) {
        const worker = processes.start({ logger })
        await BLOCKS[kind].work(worker.dure, name, (id, claim) => {
          calls.push({ id, process: worker.process, atMs: worker.process.runtime.clock.monotonicMs() })
          return handler(id, claim, worker)
        })
      }
    },
  }
}
