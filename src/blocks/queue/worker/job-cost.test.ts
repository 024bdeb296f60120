import { promiseHooks } from 'node:v8'
import { expect, test } from 'vitest'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'

/** Each `await` counts too, because it creates a promise while a hook is installed. */
const PROMISES_PER_JOB = 16

/** Returns how many promises the process creates while one claim and one commit drain `count` jobs. */
async function promisesOfDrain({ start, sleep }: Processes, count: number): Promise<number> {
  const queue = start().dure.queue<number>(`backlog-${count}`)
  await queue.addMany(Array.from({ length: count }, (_, at) => at))
  let [promises, handled] = [0, 0]
  const stopCounting = promiseHooks.onInit(() => void promises++)
  try {
    const worker = await queue.work(() => void handled++, { concurrency: 500 })
    await sleep(50)
    await worker.close()
  } finally {
    stopCounting()
  }
  expect(handled).toBe(count)
  return promises
}

// Promises, and what they keep alive, are a large part of a drain's CPU time.
test(`a drained job costs at most ${PROMISES_PER_JOB} promises`, () =>
  inVirtualTime(async (processes) => {
    const [few, many] = [await promisesOfDrain(processes, 100), await promisesOfDrain(processes, 400)]
    expect(Math.round((many - few) / 300)).toBeLessThanOrEqual(PROMISES_PER_JOB)
  }))
