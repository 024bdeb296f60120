import type { SpaceReport } from '../../../ports/key-value/store-space.ts'
import type { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { QUEUE_USAGE_MAX } from '../schema/notifications.ts'

/** A healthy queue is nearly empty. The shipped alert has the same threshold. */
const WARNING_USAGE = 0.25
const ADVICE =
  'A session that has run LISTEN is staying in a transaction, or is not reading its notifications. Find it in pg_stat_activity, in any database of the server, and end it with pg_terminate_backend'

/** The share of the server's notification queue that is in use, from 0 to 1. */
export async function readQueueUsage(connections: Connections, call: Call): Promise<number> {
  const [row] = await connections.query(call, { text: 'select pg_notification_queue_usage() as usage' })
  return Number(row!.usage)
}

export function reportQueueUsage(usage: number): SpaceReport {
  if (usage < WARNING_USAGE) return { notificationQueueUsage: usage }
  const effect =
    usage < QUEUE_USAGE_MAX
      ? `At ${100 * QUEUE_USAGE_MAX}%, workers and watches begin to poll instead`
      : 'Workers and watches poll instead, so they react later'
  const warning = `PostgreSQL's notification queue is ${Math.floor(100 * usage)}% full. ${effect}. ${ADVICE}`
  return { notificationQueueUsage: usage, warning }
}
