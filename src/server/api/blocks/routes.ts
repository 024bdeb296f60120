import { activityRoutes } from './activity-routes.ts'
import { blobRoutes } from './blob-routes.ts'
import { commitRoutes } from './commit-routes.ts'
import { consumerRoutes } from './consumer-routes.ts'
import { controlRoutes } from './control-routes.ts'
import { eraseRoute } from './erase-route.ts'
import { jobRoutes } from './job-routes.ts'
import { limiterRoutes } from './limiter-routes.ts'
import { lockRoutes } from './lock-routes.ts'
import { projectionRoutes } from './projection-routes.ts'
import { queueRoutes } from './queue-routes.ts'
import type { Route } from './route.ts'
import { sagaAskRoute } from './saga-ask-route.ts'
import { sagaOperatorRoutes } from './saga-operator-routes.ts'
import { sagaRoutes } from './saga-routes.ts'
import { scheduleRoutes } from './schedule-routes.ts'
import { topicRoutes } from './topic-routes.ts'
import { workerRoutes } from './worker-routes.ts'

/** All routes of the HTTP API for queues, topics and the other building blocks. */
export const apiRoutes: readonly Route[] = [
  ...queueRoutes,
  ...activityRoutes,
  ...jobRoutes,
  ...workerRoutes,
  ...sagaRoutes,
  sagaAskRoute,
  ...sagaOperatorRoutes,
  ...controlRoutes,
  eraseRoute,
  ...consumerRoutes,
  ...lockRoutes,
  ...topicRoutes,
  ...projectionRoutes,
  ...scheduleRoutes,
  ...limiterRoutes,
  ...commitRoutes,
  ...blobRoutes,
]
