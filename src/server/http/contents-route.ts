import { hash } from 'node:crypto'
import { Hono } from 'hono'
import * as z from 'zod'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { ContentsKind } from '../contents/contents-json.ts'
import { readContents } from '../contents/read-contents.ts'
import type { NodeEnv } from './environment.ts'
import { respondMethodNotAllowed } from './error-responses.ts'
import { parse } from './parameters.ts'
import { ResponseCache } from './response-cache.ts'
import { moment } from './timeline-route.ts'

const PATH = '/v1/contents'

const kinds = [
  'keyspaces',
  'locks',
  'elections',
  'queues',
  'topics',
  'schedules',
  'sagas',
  'placements',
  'services',
  'databases',
  'verdicts',
  'users',
  'audit',
  'steps',
  'letters',
] as const
/** `mails`, or `trip/o-17`. */
const NAME = /^[a-z][a-z0-9-]{0,62}(\/.{1,200})?$/s

export const contentsQuery = z.strictObject({
  kind: z.enum(kinds, `use one of ${kinds.join(', ')}`) satisfies z.ZodType<ContentsKind>,
  name: z
    .string()
    .regex(NAME, 'use the name of a queue or of a group of readers, or that of a saga with its id')
    .optional()
    .meta({
      description:
        'Of letters: the queue or the group of readers that has them. Of steps: the saga with its id, as in `trip/o-17`.',
    }),
  after: z.string().optional().meta({ description: 'The name of the last one that is known.' }),
  to: moment('For the audit: only notes up to this moment, in milliseconds since 1970.'),
})

/** Who sees how nodes are sees what is in them, and not who may do what: that is asked of the store of the user. */
const ownKinds: readonly ContentsKind[] = ['users', 'audit']

/** Less than a page waits between two looks. */
const SHARED_MS = 2_000

/**
 * `/v1/contents`: what is in the store besides keys, for people. However many pages look, it is read once for all, and sent to those that
 * do not have it yet.
 */
export function contentsRoute({
  store,
  overview = store,
}: {
  readonly store: KeyValueStore
  readonly overview?: KeyValueStore | undefined
}): Hono<NodeEnv> {
  const routes = new Hono<NodeEnv>()
  const responses = new ResponseCache(SHARED_MS)
  routes.get(PATH, async (c) => {
    const query = parse(contentsQuery, c.req.query(), 'the query')
    // Whoever has just changed something asks for what is there now.
    const isFresh = c.req.header('cache-control') === 'no-cache'
    c.header('cache-control', 'no-cache')
    const askedAtMs = performance.now()
    const read = async () => {
      const body = JSON.stringify(await readContents(ownKinds.includes(query.kind) ? store : overview, query))
      return { body, tag: `"${hash('sha1', body)}"`, readAtMs: askedAtMs }
    }
    const { body, tag, readAtMs } = await responses.get(JSON.stringify(query), read, { isFresh })
    c.header('etag', tag)
    // A page stops asking once it has an answer from after the last write.
    c.header('age', String(Math.ceil((askedAtMs - readAtMs) / 1_000)))
    if (c.req.header('if-none-match')?.includes(tag)) return c.body(null, 304)
    return c.body(body, 200, { 'content-type': 'application/json' })
  })
  routes.all(PATH, (c) => respondMethodNotAllowed(c, 'GET, HEAD'))
  return routes
}
