import { DureError } from '../../../foundation/errors.ts'
import type { ClusterUnderTest, FaultKind } from '../../chaos/nemesis/cluster-under-test.ts'

/** An existing cluster, which is loaded and checked but receives no faults. */
export function withoutFaults(nodes: readonly string[]): ClusterUnderTest {
  const refuse = async (): Promise<never> => {
    throw new DureError('unsupported', 'nothing is done to a cluster that was there before')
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
  const advice = 'it is not ours to break: use --nemesis none, or leave --endpoints out and one is started'
  throw new DureError(
    'invalid',
    `asked for faults (${kinds.join(', ')}) on ${cluster} that runs already: ${advice}`,
  )
}
