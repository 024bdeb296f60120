import type { RouteDefinition } from '../definition.ts'
import type { RouteDependencies } from '../dependencies.ts'
import { requireMigrated } from '../require-migrated.ts'
import { type CapabilitiesDependencies, capabilitiesRoute } from './capabilities-route.ts'
import { type ClusterDependencies, clusterRoutes, createPlacementCache } from './cluster-routes.ts'
import { type ContentsDependencies, contentsRoute, createListCache } from './contents-route.ts'
import { membersObserver } from './members-observer.ts'

type ConsoleDependencies = CapabilitiesDependencies & ContentsDependencies & ClusterDependencies

/** The routes that the console needs besides those of keys and building blocks. */
export const consoleRoutes: readonly RouteDefinition<ConsoleDependencies>[] = [
  capabilitiesRoute,
  contentsRoute,
  ...clusterRoutes,
]

/** The dependencies of the console's routes on a node, for one user. */
export const consoleDependenciesOf = (node: RouteDependencies): ConsoleDependencies => ({
  ...node,
  capabilities: () => ({
    engine: node.store.guarantees.engine,
    read_only: false,
    has_cluster: true,
    has_traces: true,
  }),
  listCache: createListCache(),
  requireMigrated: () => requireMigrated(node),
  observer: membersObserver(node),
  keyspace: (request, timeoutMs) => node.members.keyspace(request, timeoutMs),
  placementCache: createPlacementCache(),
})
