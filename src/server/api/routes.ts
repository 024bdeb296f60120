import { activityRoutes } from './activity-routes.ts'
import { consumerRoutes } from './consumer-routes.ts'
import { jobRoutes } from './job-routes.ts'
import { lockRoutes } from './lock-routes.ts'
import { queueRoutes } from './queue-routes.ts'
import type { Route } from './route.ts'
import { sagaRoutes } from './saga-routes.ts'

/** Every operation of the API of the blocks. */
export const apiRoutes: readonly Route[] = [
  ...queueRoutes,
  ...activityRoutes,
  ...jobRoutes,
  ...sagaRoutes,
  ...consumerRoutes,
  ...lockRoutes,
]
