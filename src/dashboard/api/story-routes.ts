import { extname } from 'node:path'
import { Hono } from 'hono'
import * as z from 'zod'
import { DureError } from '../../foundation/errors.ts'
import type { StoryRequest } from '../../proof/simulation/agreement/stories/catalogue.ts'
import { runOnThreads } from '../../proof/threads/run-on-threads.ts'
import { protocolNames } from '../../protocols/story/protocol-names.ts'
import { faultsOf, type Story, storyFaults } from '../../protocols/story/story.ts'
import type { OnNode } from '../../server/http/environment.ts'
import { parse } from '../../server/http/parameters.ts'
import { answerMethodNotAllowed } from '../../server/http/refusals.ts'

const PATH = '/v1/dashboard/story'
/** A story takes a tenth of a second; the rest is for a busy machine. */
const PLAYED_WITHIN_MS = 30_000

const storyQuery = z
  .strictObject({ protocol: z.enum(protocolNames), fault: z.enum(storyFaults) })
  .refine(({ protocol, fault }) => faultsOf(protocol).includes(fault), 'this protocol has no such story')

/** TypeScript in the checkout, JavaScript in the package. */
const worker = new URL(`../../cli/simulate/story-worker${extname(import.meta.url)}`, import.meta.url)

/** Simulated runs for the tour. There are a few dozen, always the same, so each is played once, and one at a time. */
export function storyRoutes(): Hono<OnNode> {
  const played = new Map<string, Promise<Story>>()
  let last: Promise<unknown> = Promise.resolve()
  const storyOf = (request: StoryRequest): Promise<Story> => {
    const key = `${request.protocol} ${request.fault}`
    const known = played.get(key)
    if (known !== undefined) return known
    const story = last.then(() => play(request))
    last = story.catch(() => played.delete(key))
    played.set(key, story)
    return story
  }
  const routes = new Hono<OnNode>()
  routes.get(PATH, async (c) => c.json(await storyOf(parse(storyQuery, c.req.query(), 'the query'))))
  routes.all(PATH, (c) => answerMethodNotAllowed(c, 'GET, HEAD'))
  return routes
}

async function play(request: StoryRequest): Promise<Story> {
  const waiting = [request]
  let story: Story | undefined
  await runOnThreads<StoryRequest, Story>(worker, {
    threads: 1,
    next: () => waiting.pop(),
    onAnswer(answer) {
      story = answer
      return false
    },
    signal: AbortSignal.timeout(PLAYED_WITHIN_MS),
  })
  if (story !== undefined) return story
  throw new DureError('timeout', `the simulation took more than ${PLAYED_WITHIN_MS / 1_000} s: try again`)
}
