import { Hono } from 'hono'
import * as z from 'zod'
import { protocolNames } from '../../protocols/story/protocol-names.ts'
import { faultsOf, type Story, storyFaults } from '../../protocols/story/story.ts'
import type { NodeEnv } from '../../server/http/environment.ts'
import { respondMethodNotAllowed } from '../../server/http/error-responses.ts'
import { parse } from '../../server/http/parameters.ts'

const PATH = '/v1/dashboard/story'

const storyQuery = z
  .strictObject({ protocol: z.enum(protocolNames), fault: z.enum(storyFaults) })
  .refine(({ protocol, fault }) => faultsOf(protocol).includes(fault), 'this protocol has no such story')

type StoryQuery = z.infer<typeof storyQuery>

/** Runs one simulation. The caller provides it, so that the dashboard does not depend on the simulator. */
export type PlayStory = (query: StoryQuery) => Promise<Story>

/**
 * Serves the protocol simulations ("stories") that the dashboard's guided tour shows. They run one at a time. Results
 * are cached, because there are only a few dozen simulations and they are deterministic.
 */
export function storyRoutes(play: PlayStory): Hono<NodeEnv> {
  const played = new Map<string, Promise<Story>>()
  let last: Promise<unknown> = Promise.resolve()
  const storyOf = (request: StoryQuery): Promise<Story> => {
    const key = `${request.protocol} ${request.fault}`
    const known = played.get(key)
    if (known !== undefined) return known
    const story = last.then(() => play(request))
    last = story.catch(() => played.delete(key))
    played.set(key, story)
    return story
  }
  const routes = new Hono<NodeEnv>()
  routes.get(PATH, async (c) => c.json(await storyOf(parse(storyQuery, c.req.query(), 'the query'))))
  routes.all(PATH, (c) => respondMethodNotAllowed(c, 'GET, HEAD'))
  return routes
}
