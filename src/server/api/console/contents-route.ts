import { hash } from 'node:crypto'
import * as z from 'zod'
import { WIDE_NAME_PATTERN } from '../../../foundation/resource-name.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { ListPage } from '../../timeline/timeline-json.ts'
import { ResponseCache } from '../../transport/response-cache.ts'
import { routeWith } from '../definition.ts'
import type { ReaderCheck } from '../require-reader.ts'
import { moment } from '../schemas.ts'
import { type ContentsKind, lists, readIfAllowed } from './lists.ts'

export interface ContentsDependencies extends ReaderCheck {
  readonly store: KeyValueStore
  /** An unrestricted store, if `store` is restricted to a user. */
  readonly overview?: KeyValueStore | undefined
  /** The store in which services register, if that is another one. */
  readonly registry?: KeyValueStore | undefined
  /** It holds restricted lists too, so the users of a node must not share it. */
  readonly listCache: ResponseCache
  /** Throws while the rows of the blocks have another format. Omit it if `store` does that itself. */
  readonly requireMigrated?: () => Promise<void>
}

/** How long a response is cached and shared between viewers. It is shorter than the dashboard's polling interval. */
const SHARED_MS = 2_000

export const createListCache = (): ResponseCache => new ResponseCache(SHARED_MS)

const kinds = Object.keys(lists) as ContentsKind[]

/** The lists that read no rows of a block, so that an operator has them before a migration. */
const operatorKinds: readonly ContentsKind[] = [
  'keyspaces',
  'placements',
  'links',
  'verdicts',
  'users',
  'audit',
]

export const listOwner = z
  .string()
  .regex(
    new RegExp(`^${WIDE_NAME_PATTERN}(/.{1,200})?$`, 's'),
    'use the name of a queue or consumer group, or the name and id of a saga',
  )
  .optional()
  .meta({
    description:
      'For `letters`, the queue or consumer group. For `steps`, the name and id of the saga, such as `trip/o-17`.',
  })

export const listPage = z.object({
  items: z.array(z.record(z.string(), z.unknown())),
  hasMore: z.boolean(),
})

/** The access of a request that is not yet validated. An unknown kind is refused later. */
export const contentsAccess = (kind = ''): 'view' | 'read' =>
  Object.hasOwn(lists, kind) && lists[kind as ContentsKind].sourcesOf !== undefined ? 'read' : 'view'

/** Serves `lists`. Concurrent viewers share one read, and an ETag avoids resending an unchanged response. */
export const contentsRoute = routeWith<ContentsDependencies>()({
  operationId: 'getContents',
  method: 'GET',
  path: '/v1/contents',
  tag: 'cluster',
  summary: 'Lists up to 100 keyspaces, locks, queues, topics, schedules or sagas.',
  description:
    'For the dashboard only: its fields may change. Scripts should use commands such as `dure queue list --json`.',
  access: 'read',
  permission: 'view',
  takesFirstValue: true,
  query: z.strictObject({
    kind: z.enum(kinds, `use one of ${kinds.join(', ')}`),
    name: listOwner,
    after: z.string().optional().meta({ description: 'Returns the items after the one with this name.' }),
    to: moment('For `audit`: only records up to this time, in Unix milliseconds.'),
  }),
  response: listPage,
  async handle({ c, query }, dependencies) {
    const { store, overview = store, registry = overview, listCache, requireMigrated } = dependencies
    if (!operatorKinds.includes(query.kind)) await requireMigrated?.()
    // A client that has just changed something bypasses the cache.
    const isFresh = c.req.header('cache-control') === 'no-cache'
    c.header('cache-control', 'no-cache')
    const askedAtMs = performance.now()
    const read = async () => {
      const source = query.kind === 'services' ? registry : overview
      const readPage = (): Promise<ListPage> => lists[query.kind].readPage(source, query)
      const body = JSON.stringify(await readIfAllowed(dependencies, query, readPage))
      return { body, tag: `"${hash('sha1', body)}"`, readAtMs: askedAtMs }
    }
    const { body, tag, readAtMs } = await listCache.get(JSON.stringify(query), read, { isFresh })
    c.header('etag', tag)
    // Report how old the cached response is. After a write, the dashboard keeps polling until it gets a response that
    // was computed after that write.
    c.header('age', String(Math.ceil((askedAtMs - readAtMs) / 1_000)))
    if (c.req.header('if-none-match')?.includes(tag)) return c.body(null, 304)
    return c.body(body, 200, { 'content-type': 'application/json' })
  },
})
