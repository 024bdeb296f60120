import { DureError } from '../../../foundation/errors.ts'
import type { ClusterUnderTest, FaultKind } from '../../chaos/nemesis/cluster-under-test.ts'

/** Represents an existing cluster, on which the test runs its workload and checks but injects no faults. */
export function withoutFaults(nodes: readonly string[]): ClusterUnderTest {
  const refuse = async (): Promise<never> => {
    throw new DureError('unsupported', 'faults are not injected into an existing cluster')
  }
  return {
    nodes,
    abilities: new Set(),
    leader: async () => undefined,
    kill: refuse,
    start: refuse,
    pause: refuse,
    resume: refuse,
    cut: refuse,
  }
}

export function refuseFaults(kinds: readonly FaultKind[], cluster: string): void {
  if (kinds.length === 0) return
  const advice = 'use --nemesis none, or omit --endpoints so that the test starts its own cluster'
  throw new DureError(
    'invalid',
    `cannot inject faults (${kinds.join(', ')}) into ${cluster} that is already running: ${advice}`,
  )
}
