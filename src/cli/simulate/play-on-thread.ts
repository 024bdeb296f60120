import { extname } from 'node:path'
import { DureError } from '../../foundation/errors.ts'
import type { StoryRequest } from '../../proof/simulation/agreement/stories/catalogue.ts'
import { runOnThreads } from '../../proof/threads/run-on-threads.ts'
import type { Story } from '../../protocols/story/story.ts'

/**
 * The timeout for simulating one story (a short, narrated protocol run). That takes about 100 ms; the rest is margin
 * for a busy machine.
 */
const TIMEOUT_MS = 30_000

/** The worker is a `.ts` file in the repository, and a `.js` file in the published package. */
const worker = new URL(`./story-worker${extname(import.meta.url)}`, import.meta.url)

/** Simulates one story (a short, narrated protocol run) on a worker thread, so that the dashboard stays responsive. */
export async function playOnThread(request: StoryRequest): Promise<Story> {
  const waiting = [request]
  let story: Story | undefined
  await runOnThreads<StoryRequest, Story>(worker, {
    threads: 1,
    next: () => waiting.pop(),
    onAnswer(answer) {
      story = answer
      return false
    },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
  if (story !== undefined) return story
  throw new DureError('timeout', `the simulation took more than ${TIMEOUT_MS / 1_000} s: try again`)
}
