import type { Coordinator } from '../contenders/coordinator.ts'
import type { CoordinationLoad, RateResult } from './load.ts'
import { measureCalls } from './measure-calls.ts'

/** Runs locks or transactions in a loop, with one name per caller or one name for all. */
export function coordinate(
  coordinators: readonly Coordinator[],
  load: CoordinationLoad,
  serverPids: readonly number[],
): Promise<RateResult> {
  const { work, isContended } = load
  return measureCalls(
    (caller) => {
      const call = coordinators[isContended ? caller : 0]?.calls[work]
      if (call === undefined) throw new Error(`no connected client supports ${work}`)
      return call(isContended ? 'wanted-by-all' : `wanted-by-${caller}`)
    },
    load,
    serverPids,
  )
}
