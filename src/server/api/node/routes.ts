import { takingFirstValue } from '../definition.ts'
import { keyRoutes } from '../keys/key-routes.ts'
import { leaseRoutes } from '../keys/lease-routes.ts'
import { rangeRoute } from '../keys/range-route.ts'
import { watchRoute } from '../keys/watch-route.ts'
import type { NodeRoute } from '../node-route.ts'
import { backupRoute, backupVerifiedRoute } from './backup-route.ts'
import { faultRoutes } from './fault-routes.ts'
import { memberRoutes } from './member-routes.ts'
import { documentRoute, statusRoutes } from './node-routes.ts'
import { timelineRoute } from './timeline-route.ts'
import { traceIntakeRoute } from './trace-intake-route.ts'
import { traceRoutes } from './trace-routes.ts'

/** The routes that a node serves besides those of the building blocks. */
export const nodeRoutes: readonly NodeRoute[] = [
  ...statusRoutes,
  takingFirstValue(timelineRoute),
  documentRoute,
  ...memberRoutes.map(takingFirstValue),
  ...keyRoutes,
  rangeRoute,
  watchRoute,
  ...leaseRoutes.map(takingFirstValue),
  takingFirstValue(backupRoute),
  backupVerifiedRoute,
  ...faultRoutes,
  ...traceRoutes.map(takingFirstValue),
  traceIntakeRoute,
]
