import { queueRoutes } from './queue-routes.ts'
import type { Route } from './route.ts'

/** Every operation of the API of the blocks. */
export const apiRoutes: readonly Route[] = [...queueRoutes]
