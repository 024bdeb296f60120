// A data directory has exactly one kind of owner: an application that embeds Dure in a single process, one cluster
// node, or a local cluster run by `dure up`. These helpers tell the kinds apart.

/** The cluster ID prefix that marks a data directory as belonging to an embedded, single-process store. */
export const EMBEDDED = 'embedded'

export const isSingleProcessDirectory = (clusterId: string): boolean => clusterId.split('-')[0] === EMBEDDED

/** Whether a directory with these entries belongs to `dure up`. */
export const holdsLocalCluster = (names: readonly string[]): boolean =>
  names.includes('cluster.json') && names.some((name) => /^node-\d+$/.test(name))

export const migrateDataAdvice = (directory: string): string =>
  `To move its data into a cluster, stop that process and run: dure copy --from ${directory} --to NEW, then dure up --directory NEW`

export const CLUSTER_DIRECTORY =
  'this data directory holds a cluster of dure up (cluster.json): connect to that cluster, or use another directory. To move its data into a single process, run dure copy --from DIRECTORY --to NEW --embedded while it is up'

export const bothKinds = (directory: string): string =>
  `${directory} holds two separate stores, that of a single process (identity, log, tables) and a cluster of dure up (cluster.json, node-*): stop the cluster, and move cluster.json and node-* to a directory of their own`

const NODE_PATHS = String.raw`identity|lock|clock|different-copy|log(/\d{16}\.log)?|tables(/(data|lock)\.mdb)?`

/** Matches the relative paths of what Dure keeps in the directory of a node or of a single process. */
export const NODE_ENTRIES = new RegExp(`^(${NODE_PATHS})$`)

/** The same for `dure up`. It includes the directories of removed nodes, which no node opens again. */
export const LOCAL_CLUSTER_ENTRIES = new RegExp(
  String.raw`^(cluster\.json|lock|node-\d+(\.log|/(${NODE_PATHS}))?)$`,
)
