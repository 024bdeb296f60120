import type { ContenderClient, LeaseHandle } from '../contenders/contender.ts'
import type { KeepAliveLoad, RateResult } from './load.ts'
import { measureCalls } from './measure-calls.ts'

/** Longer than any run, so that no lease expires while the renewal rate is measured. */
const TTL_MS = 300_000
const GRANTS_IN_FLIGHT = 64

export async function grantLeases(client: ContenderClient, count: number): Promise<LeaseHandle[]> {
  const leases: LeaseHandle[] = []
  let asked = 0
  const grant = async (): Promise<void> => {
    while (asked++ < count) leases.push(await client.grantLease(TTL_MS))
  }
  await Promise.all(Array.from({ length: GRANTS_IN_FLIGHT }, grant))
  return leases
}

/** Each caller renews the next lease once its previous renewal is acknowledged. */
export function keepAlive(
  client: ContenderClient,
  leases: readonly LeaseHandle[],
  load: KeepAliveLoad,
  serverPids: readonly number[],
): Promise<RateResult> {
  let next = 0
  return measureCalls(() => client.keepAlive(leases[next++ % leases.length]!), load, serverPids)
}
