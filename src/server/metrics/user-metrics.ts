import type { UserStatistics } from '../../cluster/node/access/usage-tracker.ts'
import type { Metric } from '../../metrics/metric.ts'

const counters = [
  ['requests', 'dure_user_requests_total', 'counter', 'Requests of each user that has made any.'],
  [
    'bytes',
    'dure_user_bytes_total',
    'counter',
    'Approximate bytes of keys and values that the user sent and received.',
  ],
  ['refused', 'dure_user_slowed_total', 'counter', 'Requests of the user that were refused by its limits.'],
  ['connections', 'dure_user_connections', 'gauge', 'Open connections of the user.'],
  ['watches', 'dure_user_watches', 'gauge', 'Open watches of the user.'],
] as const

/** The resources that each user consumes on this node. Administrators are not counted. */
export const userMetrics = (users: readonly UserStatistics[]): Metric[] =>
  counters.flatMap(([figure, name, kind, help]) =>
    users.map((user): Metric => ({ name, help, kind, value: user[figure], labels: { user: user.name } })),
  )
