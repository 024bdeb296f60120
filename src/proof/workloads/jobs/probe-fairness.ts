import { type BlockRuntime, pause } from '../../../blocks/core/block-context.ts'
import type { Queue } from '../../../blocks/queue/queue.ts'
import { DureError } from '../../../foundation/errors.ts'

const BACKLOG = 5
const WAIT_MS = 2_000

/**
 * Gives one key a backlog in an empty queue, and adds a job of another key while the first job runs. Returns how many
 * more jobs of the backlog start before that job, or undefined if a fault has made the result meaningless.
 *
 * The queue has a single worker. With several, a stalled worker could delay one key's next job for any length of time.
 */
export async function probeFairness(
  runtime: BlockRuntime,
  queue: Queue<null>,
  timeoutMs: number,
): Promise<number | undefined> {
  await queue.addMany(Array(BACKLOG).fill(null), { key: 'busy', timeoutMs })
  const ended = new AbortController()
  const started: (string | undefined)[] = []
  let claimSignal: AbortSignal | undefined
  const worker = await queue.work(async ({ key, signal }) => {
    if (started.push(key) > BACKLOG) ended.abort()
    if (started.length > 1) return
    try {
      await queue.add(null, { key: 'quiet', timeoutMs })
      claimSignal = signal
    } catch (error) {
      // The add failed, so the job may not exist. `claimSignal` stays undefined, which discards the result.
      if (!(error instanceof DureError)) throw error
      ended.abort()
    }
  })
  await pause(runtime, WAIT_MS, ended.signal)
  void worker[Symbol.asyncDispose]()
  // Discard the result if the worker lost its session. The key whose job was running is then blocked until that job is
  // recovered, so the start order says nothing about fairness.
  if (claimSignal?.aborted !== false) return undefined
  return (started.includes('quiet') ? started.indexOf('quiet') : started.length) - 1
}
