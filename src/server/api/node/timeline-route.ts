import * as z from 'zod'
import type { TimelineJson } from '../../timeline/timeline-json.ts'
import { blockStatistics, momentMs, secondStatistics, stateChange } from '../../timeline/timeline-schemas.ts'
import { jsonEvents, wantsEvents } from '../../transport/json-events.ts'
import { nodeRoute } from '../node-route.ts'
import { moment } from '../schemas.ts'
import { nodeNumber, nodeStatus } from './status-schemas.ts'

const timeline = z.object({
  node_id: nodeNumber,
  now_ms: momentMs,
  states: z
    .array(stateChange)
    .meta({ description: 'The first entry is the state at the start of the range.' }),
  seconds: z.array(secondStatistics),
  blocks: z.array(blockStatistics).meta({
    description: 'Totals over all queues, topics and locks, recorded while this node was the leader.',
  }),
  lists: z.array(z.object({ at_ms: momentMs, changed: z.record(z.string(), z.string().nullable()) })).meta({
    description:
      'The lists of blocks, packed. For other nodes only: the format may change, and a user gets none.',
  }),
  status: nodeStatus,
}) satisfies z.ZodType<TimelineJson>

export const timelineRoute = nodeRoute({
  operationId: 'getTimeline',
  method: 'GET',
  path: '/v1/timeline',
  tag: 'cluster',
  summary: 'Returns the state changes and statistics of this node for the last 15 minutes.',
  description:
    'With `Accept: text/event-stream` and without `to`, the response is a stream. It sends the new data in the same format at least once per second.',
  access: 'view',
  permission: 'view',
  isLocal: true,
  query: z.strictObject({
    from: moment('Only data after this time, in Unix milliseconds by the clock of the node.'),
    to: moment('Only data up to this time.'),
  }),
  response: timeline,
  handle({ c, query: { from, to } }, dependencies) {
    const { node } = dependencies
    // The packed lists hold dead letters and errors. `/v1/dashboard/list` serves them to the users who may read those.
    const withheld = dependencies.refusalToRead === undefined ? {} : { lists: [] }
    const read = (fromMs?: number) => ({
      ...node.timeline({ fromMs, toMs: to }),
      ...withheld,
      status: node.status(),
    })
    async function* follow(fromMs: number | undefined, news: () => Promise<void>) {
      while (true) {
        const more = news()
        const response = read(fromMs)
        fromMs = response.now_ms
        yield response
        await more
      }
    }
    const update = to === undefined && wantsEvents(c) ? node.timelineChanged?.bind(node) : undefined
    return update === undefined ? read(from) : jsonEvents(c, follow(from, update), dependencies)
  },
})
