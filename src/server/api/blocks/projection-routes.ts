import * as z from 'zod'
import { listProjections } from '../../../blocks/projection/inspect.ts'
import { internal } from '../../../foundation/internal.ts'
import { errorDetails, nameCursor, pageOf, pageQuery } from '../schemas.ts'
import { errorBodyOf } from './conversions.ts'
import { type Route, route } from './route.ts'

const projectionSummary = z.object({
  name: z.string(),
  version: z.int(),
  state: z.enum(['live', 'building', 'replaced', 'stuck']),
  is_live: z.boolean().meta({ description: 'Whether readers see this version, even if it is stuck.' }),
  is_sql: z.boolean().meta({ description: 'Whether its rows are in SQL tables.' }),
  topic: z.string().meta({ description: 'The topic or event store from which it is built.' }),
  processes: z.int().meta({ description: 'The processes that run it, including those on standby.' }),
  lag: z.int().nullable().meta({
    description:
      'Events that it has not applied. Null if they are in Kafka, which this server is not connected to, or if a partition has no leader.',
  }),
  oldest_at_ms: z.number().optional().meta({ description: 'When the oldest of them was published.' }),
  error: z.string().optional().meta({ description: 'Why it is stuck, and how to repair it.' }),
  error_details: errorDetails.optional(),
})

export type ProjectionSummary = z.output<typeof projectionSummary>

export const projectionRoutes: readonly Route[] = [
  route({
    operationId: 'listProjections',
    method: 'GET',
    path: '/v1/projections',
    tag: 'topics',
    summary: 'Lists each version of each projection, with its state and its lag.',
    description: 'The versions of a projection are on one page, which can therefore exceed `limit`.',
    access: 'read',
    query: pageQuery.extend({ cursor: nameCursor }),
    response: pageOf(projectionSummary),
    async handle({ dure, query, call }) {
      const items: ProjectionSummary[] = []
      for await (const found of listProjections(
        dure[internal].context.store,
        dure[internal].log,
        call,
        query.cursor,
      )) {
        const { name, version, state, topic, processes } = found
        const last = items.at(-1)?.name
        if (items.length >= query.limit && name !== last) return { items, next: last! }
        items.push({
          name,
          version,
          state,
          is_live: found.isLive,
          is_sql: found.isSql,
          topic,
          processes,
          lag: found.isExternal || found.unavailablePartitions ? null : found.behind,
          oldest_at_ms: found.oldestAtMs,
          error: found.error,
          error_details: errorBodyOf(found.errorDetails),
        })
      }
      return { items, next: null }
    },
  }),
]
