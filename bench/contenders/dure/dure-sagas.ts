import { randomUUID } from 'node:crypto'
import { type OpenOptions, open } from '../../../src/app/open.ts'
import type { Coordinator } from '../coordinator.ts'

const SAGAS_AT_A_TIME = 64

export async function openDureSagas(options: OpenOptions): Promise<Coordinator> {
  const dure = await open(options)
  const saga = dure.saga('three-steps', async (steps) => {
    for (const name of ['one', 'two', 'three']) await steps.step(name, () => {})
  })
  const worker = await saga.work({ concurrency: SAGAS_AT_A_TIME })
  return {
    calls: { saga: async () => (await saga.start(undefined, { id: randomUUID() })).result() },
    async close() {
      await worker[Symbol.asyncDispose]()
      await dure.close()
    },
  }
}
