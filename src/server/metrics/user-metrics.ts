import type { UserStatistics } from '../../cluster/node/access/usage-tracker.ts'
import type { Metric } from './metric.ts'

const counters = [
  ['requests', 'dure_user_requests_total', 'counter', 'Requests of a user, of those that have asked.'],
  ['bytes', 'dure_user_bytes_total', 'counter', 'Bytes of keys and values that it sent and was sent, about.'],
  ['refused', 'dure_user_slowed_total', 'counter', 'How often it was refused because of its limits.'],
  ['connections', 'dure_user_connections', 'gauge', 'Connections that it has open.'],
  ['watches', 'dure_user_watches', 'gauge', 'Watches that it has open.'],
] as const

/** What each user takes of a node; administrators are not counted. */
export const userMetrics = (users: readonly UserStatistics[]): Metric[] =>
  counters.flatMap(([figure, name, kind, help]) =>
    users.map((user): Metric => ({ name, help, kind, value: user[figure], labels: { user: user.name } })),
  )
