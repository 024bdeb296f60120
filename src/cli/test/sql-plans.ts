import { DureError } from '../../foundation/errors.ts'
import type { FaultKind } from '../../proof/chaos/nemesis/cluster-under-test.ts'
import type { EngineName } from '../../proof/clusters/engines/tested-engine.ts'

interface SqlPlan {
  readonly workload: string
  readonly nodes: number
  readonly usualFaults: readonly FaultKind[]
}

/** The default plan of `dure test` on SQL servers; undefined for other engines. */
export function sqlPlanOf(
  engine: EngineName,
  workload: string,
  givenNodes: number | undefined,
): SqlPlan | undefined {
  const isPool = engine === 'postgres-replicas' || engine === 'mariadb-replicas'
  if (!isPool && engine !== 'postgres') return undefined
  if (isPool && !['session', 'sql-session', 'all'].includes(workload)) {
    throw new DureError(
      'invalid',
      `${engine} is a pool for your own tables, and cannot run ${workload}: use --workload session`,
    )
  }
  const nodes = givenNodes ?? (isPool ? 3 : 1)
  const usualFaults: FaultKind[] = nodes === 1 ? ['kill', 'pause'] : ['kill', 'pause', 'partition', 'member']
  return { workload: isPool ? 'sql-session' : workload, nodes, usualFaults }
}
